"""Parses the command line of `dkron record` without argparse, whose import would delay the recorded command."""

from collections.abc import Sequence

from dkronpy.console.tls_options import TLS_FILE_VARIABLES

VALUE_OPTIONS = ("--api", *TLS_FILE_VARIABLES, "--schedule", "--timezone", "--grace")
_JOB_NAME_CHARACTERS = frozenset("abcdefghijklmnopqrstuvwxyz0123456789_-")
_MAX_JOB_NAME_CHARS = 64


class RecordArguments:
    """A command to run, and the job that it belongs to. The keys of `options` lack the dashes."""

    def __init__(self, job: str, options: dict[str, str], command: list[str]) -> None:
        self.job = job
        self.options = options
        self.command = command


def parse_record_arguments(arguments: Sequence[str]) -> RecordArguments | None:
    """Parse `record [OPTIONS] JOB [--] COMMAND…`. Return None for anything else, which argparse then handles."""
    options: dict[str, str] = {}
    words: list[str] = []
    remaining = [*arguments]
    while remaining:
        word = remaining.pop(0)
        option, equals, value = word.partition("=")
        # The first two words are `record` and the job's name.
        if len(words) == 2 and (word == "--" or not word.startswith("-")):
            command = remaining if word == "--" else [word, *remaining]
            valid = command and len(words[1]) <= _MAX_JOB_NAME_CHARS and _JOB_NAME_CHARACTERS.issuperset(words[1])
            return RecordArguments(words[1], options, command) if valid else None
        is_global = option == "--api" or option in TLS_FILE_VARIABLES
        if not word.startswith("-"):
            words.append(word)
        elif option in VALUE_OPTIONS and (equals or remaining) and (words or is_global):
            # Before the word `record`, only the global options are allowed.
            options[option[2:]] = value if equals else remaining.pop(0)
        else:
            return None
        if words and words[0] != "record":
            return None
    return None
