"""Says which places the options of each executor have for values (see `core/values/places.py`), both when a job is
saved and when it runs. Hosted executors are all but `shell` and `http`."""

import re
from collections.abc import Callable, Iterator, Mapping
from typing import Final, cast

from dkronpy.core.options import executors
from dkronpy.core.options.command_words import is_read_by_shell
from dkronpy.core.options.container_commands import keep_shell_command_whole
from dkronpy.core.options.http import HttpConfig
from dkronpy.core.options.options import OptionType, PluginDescription, option_types
from dkronpy.core.options.shell import ShellConfig
from dkronpy.core.values import layouts
from dkronpy.core.values.filling import Values
from dkronpy.core.values.layouts import Layout
from dkronpy.core.values.placeholders import BODY_OPTIONS, is_url_with_placeholders
from dkronpy.core.values.places import Place

_CONTENT_OPTIONS: Final = BODY_OPTIONS | {"headers", "key", "message.base64Body", "message.messageId", "orderingKey"}
"""The options that carry any text. In all others, such as an image or a topic, punctuation has a meaning."""
_ADDRESS_PATTERN: Final = re.compile(r"(?:hosts?|address|endpoint|server|file)$", re.IGNORECASE)
_NAME: Final = Layout(Place.NAME)


def fill_option(executor: PluginDescription, config: Mapping[str, str], option: str, text: str, values: Values) -> str:
    """Return a hosted executor's option, or one of its items, with its values. Raises ValueError."""
    layout = _find_layout(executor, config, option, text)
    if layout.rest is Place.SQL:
        return text  # The executor knows the database, and how it takes each value.
    filled = values.fill(text, layout)
    # A manifest is JSON, but its fields are names, too.
    return values.fill(text, layouts.of_body(text, otherwise=_NAME)) if layout is _NAME else filled


def _find_layout(executor: PluginDescription, config: Mapping[str, str], option: str, text: str) -> Layout:
    type = option_types(executor).get(option)
    if (executor.name, option) == ("sql", "statement"):
        return Layout(Place.SQL)
    if is_read_by_shell(executor, config, option, text):
        return Layout(Place.SHELL_CODE)
    if type is OptionType.KEY or _ADDRESS_PATTERN.search(option):
        return layouts.ADDRESS
    if type is OptionType.COMMAND or option in ("env", "overrides"):
        return layouts.of_word(text)
    if (executor.name, option) == ("grpc", "headers"):
        return Layout(Place.HEADER)
    if type in (OptionType.MAP, OptionType.SECRET) or option in _CONTENT_OPTIONS:
        return layouts.of_body(text)
    return layouts.SERVICE_URL if option == "url" and not text.startswith("sqlite:") else _NAME


def map_texts(value: object, change: Callable[[str], str]) -> object:
    """Return an option's parsed value, which may be a list or a map, with each of its texts changed."""
    match value:
        case str():
            return change(value)
        case tuple():
            return tuple(map_texts(item, change) for item in cast("tuple[object, ...]", value))
        case dict():
            return {name: map_texts(item, change) for name, item in cast("dict[str, object]", value).items()}
        case _:
            return value


def find_places(executor: str, config: Mapping[str, str]) -> Iterator[tuple[str, re.Match[str], Place]]:
    """Yield (option, placeholder, place) for each placeholder that a run would fill in, if the options are valid."""
    description = executors.find_executor(executor)
    if description is not None and not executors.check_executor_config(executor, config):
        for option, text, layout in _list_texts(description, config):
            yield from ((option, *found) for found in layout.find_places(text))


def _list_texts(executor: PluginDescription, config: Mapping[str, str]) -> Iterator[tuple[str, str, Layout]]:
    parsed = executors.parse_executor_config(executor.name, config)
    if isinstance(parsed, ShellConfig):
        yield from (("env", text, layouts.of_variable(text)) for text in parsed.env.values())
    elif isinstance(parsed, HttpConfig):
        if is_url_with_placeholders(parsed.url):
            yield "url", parsed.url, layouts.CALL_URL
        yield from (("headers", text, layouts.of_header(name)) for name, text in parsed.headers)
        yield "body", parsed.body, layouts.of_body(parsed.body, parsed.content_type)
    else:
        for option, value in executor.parse_options("", keep_shell_command_whole(executor.name, config))[0].items():
            texts: list[str] = []
            map_texts(value, lambda text, texts=texts: texts.append(text) or text)
            yield from ((option, text, _find_layout(executor, config, option, text)) for text in texts)
