"""Defines the options of jobs that run a command over SSH, and parses their `host`."""

import re
from typing import Annotated, Final, NamedTuple

from dkronpy.core.options.strict import STRICT_DESCRIPTION
from dkronpy.core.values.placeholders import has_placeholders
from dkronpy.executors.contract import ExecutorOptions
from dkronpy.plugins.options import PrivateKey, Secret

_HOST_PATTERN: Final = re.compile(r"(?!-)[\w.:%-]+")


class SshOptions(ExecutorOptions, frozen=True):
    host: Annotated[str, "The host, as in user@host:port. Names from the agent user's ~/.ssh/config work, too."]
    command: Annotated[str, "What to run there."]
    env: Annotated[dict[str, str], "Environment variables."] = {}  # noqa: RUF012
    input: Annotated[str, "The command's standard input."] = ""
    key: Annotated[
        PrivateKey,
        "The private key: a file on the node, or a secret. Default: the agent user's own keys.",
    ] = ""
    passphrase: Annotated[Secret, "The passphrase of the private key, as a secret."] = ""
    password: Annotated[Secret, "The password of the user there, as a secret."] = ""
    known_hosts: Annotated[
        str, "The host's public key, or a file on the node that has it. Default: the agent user's ~/.ssh/known_hosts."
    ] = ""
    shell: Annotated[
        bool,
        "Runs the command with the host's /bin/sh. Turn it off for devices that have none, and for keys that allow "
        "only one command.",
    ] = True
    strict: Annotated[bool, STRICT_DESCRIPTION] = False

    def __post_init__(self) -> None:
        if not has_placeholders(self.host):
            parse_address(self.host)


class SshAddress(NamedTuple):
    """The host to log in to. A missing port or user comes from the SSH configuration."""

    host: str
    port: int | None = None
    user: str = ""

    def __str__(self) -> str:
        return f"{self.user}@{self.host}" if self.user else self.host


def parse_address(text: str) -> SshAddress:
    """Read `user@host:port`. An IPv6 address needs brackets if a port follows."""
    user, _, rest = text.strip().rpartition("@")
    host = rest
    port = ""
    if rest.startswith("["):
        host, _, port = rest[1:].partition("]")
        port = port.removeprefix(":")
    elif rest.count(":") == 1:
        host, port = rest.split(":")
    if not _HOST_PATTERN.fullmatch(host) or (port and not (port.isdecimal() and int(port) < 1 << 16)):
        raise ValueError(f"host: {text[:80]!r} is not a host: write one such as backup@db1.example.com:22")
    return SshAddress(host, int(port) if port else None, user)
