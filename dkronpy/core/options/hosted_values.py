"""Fills values into the options of hosted executors, which are all but `shell` and `http`. An *input* is a value that a
run brings along (see `core/values/filling.py`)."""

import re
from collections.abc import Mapping
from typing import Final

from dkronpy.core.options.container_commands import find_shell_option
from dkronpy.core.options.options import OptionType, PluginDescription, option_types
from dkronpy.core.values.filling import Values, fill_body, fill_secrets, fill_url, refuse_as_address, require_word

_CONTENT_TYPES: Final = frozenset({OptionType.MAP, OptionType.COMMAND, OptionType.SECRET})
_CONTENT_OPTIONS: Final = frozenset((
    "body", "data", "headers", "input", "key", "message", "message.base64Body", "message.body", "message.messageId",
    "orderingKey", "overrides", "text",
))  # fmt: skip
"""The options that carry any text. In all others, such as an image or a topic, punctuation has a meaning."""
_ADDRESS_PATTERN: Final = re.compile(r"(?:hosts?|address|endpoint|server|file)$", re.IGNORECASE)
_INLINE_SHELL_PATTERN: Final = re.compile(r"\b(?:ba|da|a|z|k)?sh\W+-[a-z]*c\b")


def fill_option(executor: PluginDescription, config: Mapping[str, str], option: str, text: str, values: Values) -> str:
    """Return an option's text, or one of its items, with its values. Raises ValueError."""
    type = option_types(executor).get(option)
    if (executor.name, option) == ("sql", "statement"):
        return fill_secrets(text, values.secrets)  # The executor binds the variables.
    if is_read_by_shell(executor, config, option):
        return values.fill(text, escape_input=_refuse_as_code)
    if type is OptionType.KEY or _ADDRESS_PATTERN.search(option):
        return values.fill(text, escape_input=refuse_as_address)
    if type in _CONTENT_TYPES or option in _CONTENT_OPTIONS:
        return fill_body(text, values)
    # The drivers read their addresses in different ways, so a secret stays as it is, and no input needs escapes.
    if option == "url" and not text.startswith("sqlite:"):
        fill_url(text, values, require_word)
    values.fill(text, escape_input=require_word)
    return fill_body(text, values)


def is_read_by_shell(executor: PluginDescription, config: Mapping[str, str], option: str) -> bool:
    """Whether a shell reads the option, and expands `$NAME` in it."""
    if (executor.name, option) == ("ssh", "command") or option == find_shell_option(executor.name, config):
        return True
    is_command = option_types(executor).get(option) is OptionType.COMMAND or option == "overrides"
    words = f"{config.get('entrypoint', '')} {config.get(option, '')}"
    return is_command and _INLINE_SHELL_PATTERN.search(words) is not None


def _refuse_as_code(_value: str) -> str:
    raise ValueError('would become a part of a shell\'s code: the shell gets the variable, so write "$NAME"')
