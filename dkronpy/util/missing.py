"""The message for a name that doesn't exist. Every interface shows it, so it names no command or route: the command
line and the dashboard recognise it, and add their own way to create the thing."""

import re
from typing import Final, Literal

type MissingKind = Literal["calendar", "channel", "concurrency group", "role", "secret"]

MISSING_PATTERN: Final = re.compile(r"there is no (?P<kind>[a-z ]+) '(?P<name>[^']*)': create it first")


def missing_message(kind: MissingKind, name: str) -> str:
    return f"there is no {kind} {name[:80]!r}: create it first"
