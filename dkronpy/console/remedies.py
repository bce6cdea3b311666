"""Adds the command line's remedy to messages that say what is missing."""

import re
import shlex
from typing import Final

from dkronpy.util.missing import MISSING_PATTERN

_CREATING_COMMANDS: Final = {
    "calendar": "dkron calendar set {}",
    "channel": "dkron channel set {}",
    "concurrency group": "dkron group set {} --max 1",
    "role": "dkron role create {}",
    "secret": "dkron secret set {}",
}


def with_remedies(text: str) -> str:
    def add_command(missing: re.Match[str]) -> str:
        command = _CREATING_COMMANDS.get(missing["kind"])
        return f"{missing[0]}, with {command.format(shlex.quote(missing['name']))}" if command else missing[0]

    return MISSING_PATTERN.sub(add_command, text)
