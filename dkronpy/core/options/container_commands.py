"""The commands of containers: `docker`, `kubernetes` and `ecs` run them without a shell, unless `shell` is true."""

from __future__ import annotations

import re
import shlex
from typing import TYPE_CHECKING, Final

import msgspec

from dkronpy.core.options.options import GO_TRUE
from dkronpy.core.options.shell import SHELL_FIX, needs_shell, shell_syntax

if TYPE_CHECKING:
    from collections.abc import Mapping

_COMMAND: Final = {"docker": "command", "kubernetes": "command", "ecs": "overrides"}
"""The option that has the command, by executor."""
_OPERATOR: Final = re.compile(r"\|\|?|&&?|;|<|[0-9&]?>\S*|\{\}")
"""Items of a list that are probably meant for a shell, and find's `{}`, after which `;` is not."""
_SCRIPT: Final = re.compile(r",\s*-[a-z]*[ce]\s*,.*", re.DOTALL)
"""What an interpreter gets among words between commas, as in `sh, -c, a && b`."""
_AS_TEXT: Final = "write the command as one text, as in a shell, and set executor_config.shell to true"
_AS_COMMAND: Final = "write it as command instead, and set executor_config.shell to true"


def with_script(executor: str, config: Mapping[str, str]) -> Mapping[str, str]:
    """Return a config in which a command for a shell is a list of one item, so that it is not split into words."""
    option = _COMMAND.get(executor)
    if option is None or config.get("shell") not in GO_TRUE or not config.get(option, "").strip():
        return config
    words = _listed(config[option]) or [config[option]]
    return {**config, option: msgspec.json.encode([shlex.join(words)] if words[1:] else words).decode()}


def command_warnings(executor: str, config: Mapping[str, str]) -> list[tuple[str, str]]:
    """Return what needs a shell but gets none, as (field, message with the fix)."""
    if (option := _COMMAND.get(executor)) is None:
        return []
    text = config.get(option, "")
    words = _listed(text)
    if config.get("shell") in GO_TRUE and len(words) < 2:
        return []
    in_commas = not words and (option == "overrides" or "," in "".join(text.split()[:1]))
    fix = _AS_TEXT if words or in_commas else SHELL_FIX
    warnings = [(option, _syntax(text), fix), ("entrypoint", _syntax(config.get("entrypoint", "")), _AS_COMMAND)]
    return [(f"executor_config.{name}", needs_shell(syntax, fix)) for name, syntax, fix in warnings if syntax]


def _syntax(text: str) -> tuple[str, ...]:
    """Return the shell syntax in a command. The arguments in a list are plain text, unless they are only an
    operator."""
    if words := _listed(text):
        return shell_syntax(" ".join([words[0], *(word if _OPERATOR.fullmatch(word) else "x" for word in words[1:])]))
    return shell_syntax(_SCRIPT.sub("", text))


def _listed(text: str) -> list[str]:
    """Return the items of a JSON list; none for any other text, such as `[ -f a ] && b`."""
    try:
        return msgspec.json.decode(text, type=list[str])
    except (msgspec.DecodeError, RecursionError):
        return []
