"""The options of executors and processors that are secrets by their nature. A job may have them in plain text, but
nobody can read them back: they are shown as `HIDDEN`, and whoever writes that keeps them."""

from __future__ import annotations

import functools
from collections.abc import Mapping
from typing import Any, Final, Protocol

from dkronpy.core.options import executors
from dkronpy.core.options.options import Description, OptionType
from dkronpy.core.options.processors import PROCESSORS, READERS
from dkronpy.core.values.environment import placeholder, without_placeholders
from dkronpy.core.values.passwords import has_private_key, is_secret_name
from dkronpy.core.values.scalars import as_choice

HIDDEN: Final = placeholder("(hidden)")
"""It names a secret that can't exist, so servers of earlier releases refuse to store it in place of the value."""
CHANGED: Final = placeholder("(changed)")
"""In a comparison: the hidden value is another one than before."""
NOTHING_HIDDEN: Final = (
    "stands for a hidden value, but no job of this name and executor has one here: write the value again, or store it "
    "with dkron secret set NAME and write {{secret: NAME}}"
)
_STAND_INS: Final = (HIDDEN, CHANGED)
_LONGEST_PATH: Final = 255

# ---- Which options are hidden.


def of_executor(executor: str, config: Mapping[str, str]) -> list[str]:
    """Return the names of the options in an `executor_config` whose values are hidden."""
    return [] if executor in executors.BUILT_IN else _hidden(executors.find(executor), config)


def of_processor(processor: str, options: Mapping[str, str]) -> list[str]:
    """Return the names of a processor's options whose values are hidden."""
    return [] if processor in READERS else _hidden(PROCESSORS.known.get(processor), options)


def _hidden(plugin: Description | None, options: Mapping[str, str]) -> list[str]:
    """If the plug-in is not known here, go by what the options look like."""
    if plugin is None:
        names = [name for name, text in options.items() if is_secret_name(name) or has_private_key(text)]
    else:
        names = [name for name, type in _declared(plugin) if name in options and not _is_file(type, options[name])]
    return [name for name in names if without_placeholders(options[name]).strip()]


@functools.lru_cache(200)
def _declared(plugin: Description) -> tuple[tuple[str, OptionType], ...]:
    return tuple((option.name, option.type) for option in plugin.options if option.type.is_secret)


def _is_file(type: OptionType, text: str) -> bool:
    one_line = len(text) <= _LONGEST_PATH and "\n" not in text.strip()
    return type is OptionType.KEY and one_line and "PRIVATE KEY" not in text


# ---- Showing a job.


class Configured(Protocol):
    """The part of a job that has options."""

    @property
    def executor(self) -> str: ...
    @property
    def executor_config(self) -> Mapping[str, str]: ...
    @property
    def processors(self) -> Mapping[str, Mapping[str, str]]: ...


def shown_options(job: Configured, before: Configured) -> dict[str, Any]:
    """Return those fields of a job that have hidden values, without them. A value is `CHANGED` if the version `before`
    has another hidden one."""
    fields: dict[str, Any] = {}
    if names := of_executor(job.executor, job.executor_config):
        old = before.executor_config
        were = names if before is job else of_executor(before.executor, old)
        fields["executor_config"] = _shown(job.executor_config, names, {name: old[name] for name in were})
    for processor, options in job.processors.items():
        if names := of_processor(processor, options):
            shown = _shown(options, names, before.processors.get(processor, {}))
            fields["processors"] = {**fields.get("processors", job.processors), processor: shown}
    return fields


def _shown(options: Mapping[str, str], names: list[str], old: Mapping[str, str]) -> dict[str, str]:
    return {**options, **{name: HIDDEN if old.get(name, options[name]) == options[name] else CHANGED for name in names}}


# ---- Writing it back.


def stand_ins(data: Mapping[str, Any]) -> list[str]:
    """Return the fields of a job's JSON object that stand for hidden values."""
    config = _object(data.get("executor_config"))
    if not data.get("processors") and HIDDEN not in config.values() and CHANGED not in config.values():
        return []  # true for nearly all jobs
    fields = [f"executor_config.{name}" for name, text in config.items() if text in _STAND_INS]
    for processor, options in _object(data.get("processors")).items():
        fields += [f"processors.{processor}.{name}" for name, text in _object(options).items() if text in _STAND_INS]
    return fields


def with_hidden(data: dict[str, Any], old: Configured) -> dict[str, Any]:
    """Return a job's JSON object with the values of `old` that it stands for. A value never gets into another option or
    to another executor, where it might be shown."""
    data = {**data}
    if "executor_config" in data and old.executor in (data.get("executor"), as_choice(data.get("executor"))):
        data["executor_config"] = _restored(data["executor_config"], old.executor_config)
    if processors := _object(data.get("processors")):
        data["processors"] = {name: _restored(each, old.processors.get(name, {})) for name, each in processors.items()}
    return data


def _restored(options: object, old: Mapping[str, str]) -> object:
    given = _object(options)
    kept = {name: old[name] for name, text in given.items() if text in _STAND_INS and old.get(name)}
    return {**given, **kept} if kept else options


def _object(value: object) -> dict[str, object]:
    return value if isinstance(value, dict) else {}
