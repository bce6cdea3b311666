"""Parses the command line of `dkron record` without argparse, which would delay the command."""

from __future__ import annotations

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

FILES = {
    "--ca-file": "DKRON_API_CA_FILE",
    "--cert-file": "DKRON_API_CERT_FILE",
    "--key-file": "DKRON_API_KEY_FILE",
}
"""The options for TLS with the server, with their environment variables."""
OPTIONS = ("--api", *FILES, "--schedule", "--timezone", "--grace")
"""All of them take a value."""
_NAME = frozenset("abcdefghijklmnopqrstuvwxyz0123456789_-")
_MAX_NAME = 64


class Wanted:
    """A command to run, and the job that it belongs to. The keys of `options` lack the dashes."""

    def __init__(self, job: str, options: dict[str, str], command: list[str]) -> None:
        self.job = job
        self.options = options
        self.command = command


def parse(arguments: Sequence[str]) -> Wanted | None:
    """Parse the arguments of `dkron`. Returns None for other commands, and for whatever argparse has to explain."""
    options: dict[str, str] = {}
    words: list[str] = []
    left = [*arguments]
    while left:
        word = left.pop(0)
        option, equals, value = word.partition("=")
        if len(words) == 2 and (word == "--" or not word.startswith("-")):
            command = left if word == "--" else [word, *left]
            valid = command and len(words[1]) <= _MAX_NAME and _NAME.issuperset(words[1])
            return Wanted(words[1], options, command) if valid else None
        if not word.startswith("-"):
            words.append(word)
        elif option in OPTIONS and (equals or left) and (words or option == "--api" or option in FILES):
            options[option[2:]] = value if equals else left.pop(0)
        else:
            return None
        if words and words[0] != "record":
            return None
    return None
