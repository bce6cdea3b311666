"""Hides the options of a job's executor and processors that are secrets, such as passwords.

A job may store them in plain text, but the API shows a marker instead. Writing the marker back keeps the value."""

import functools
from collections.abc import Mapping
from typing import Any, Final, Protocol

from dkronpy.core.options import executors
from dkronpy.core.options.http import SIGNING_OPTION
from dkronpy.core.options.options import OptionType, PluginDescription
from dkronpy.core.options.processors import BUILT_IN_PROCESSORS, PROCESSORS
from dkronpy.core.values.passwords import has_private_key, is_secret_name
from dkronpy.core.values.placeholders import placeholder, without_placeholders
from dkronpy.core.values.scalars import as_choice, object_or_empty

HIDDEN_MARKER: Final = placeholder("secret", "(hidden)")
"""The marker names a secret that can't exist, so servers of earlier releases refuse to store it as the value."""
CHANGED_MARKER: Final = placeholder("secret", "(changed)")
"""The marker for a hidden value that differs from the previous version of the job."""
NOTHING_HIDDEN_MESSAGE: Final = (
    "stands for a hidden value, but no job of this name and executor has one here: write the value again, or store it "
    "with dkron secret set NAME and write {{secret: NAME}}"
)
_MARKERS: Final = (HIDDEN_MARKER, CHANGED_MARKER)
_MAX_PATH_CHARS: Final = 255

# ---- Which options are hidden.


def hidden_executor_options(executor: str, config: Mapping[str, str]) -> list[str]:
    if executor in executors.BUILT_IN_EXECUTORS and SIGNING_OPTION not in config:
        return []  # This is the case for nearly all jobs.
    return _find_hidden(executors.find_executor(executor), config)


def hidden_processor_options(processor: str, options: Mapping[str, str]) -> list[str]:
    return [] if processor in BUILT_IN_PROCESSORS else _find_hidden(PROCESSORS.known.get(processor), options)


def _find_hidden(plugin: PluginDescription | None, options: Mapping[str, str]) -> list[str]:
    """Return the options that hold secrets in plain text. For an unknown plug-in, guess by names and values."""
    if plugin is None:
        names = [name for name, text in options.items() if is_secret_name(name) or has_private_key(text)]
    else:
        declared = _declared_secrets(plugin)
        names = [name for name, type in declared if name in options and not _is_key_path(type, options[name])]
    return [name for name in names if without_placeholders(options[name]).strip()]


@functools.lru_cache(200)
def _declared_secrets(plugin: PluginDescription) -> tuple[tuple[str, OptionType], ...]:
    return tuple((option.name, option.type) for option in plugin.options if option.type.is_secret)


def _is_key_path(type: OptionType, text: str) -> bool:
    one_line = len(text) <= _MAX_PATH_CHARS and "\n" not in text.strip()
    return type is OptionType.KEY and one_line and "PRIVATE KEY" not in text


# ---- Showing a job.


class JobOptions(Protocol):
    """The part of a job that has options. `Job` itself is not available here, because it imports this module."""

    @property
    def executor(self) -> str: ...
    @property
    def executor_config(self) -> Mapping[str, str]: ...
    @property
    def processors(self) -> Mapping[str, Mapping[str, str]]: ...


def mask_hidden_options(job: JobOptions, before: JobOptions) -> dict[str, Any]:
    """Return the job's fields that have hidden values, with markers in their place. A value gets `CHANGED_MARKER` if
    the version `before` has a different one."""
    fields: dict[str, Any] = {}
    if names := hidden_executor_options(job.executor, job.executor_config):
        old = before.executor_config
        old_names = names if before is job else hidden_executor_options(before.executor, old)
        fields["executor_config"] = _mask(job.executor_config, names, {name: old[name] for name in old_names})
    for processor, options in job.processors.items():
        if names := hidden_processor_options(processor, options):
            masked = _mask(options, names, before.processors.get(processor, {}))
            fields["processors"] = {**fields.get("processors", job.processors), processor: masked}
    return fields


def _mask(options: Mapping[str, str], names: list[str], old: Mapping[str, str]) -> dict[str, str]:
    changed = {name for name in names if name in old and old[name] != options[name]}
    return {**options, **{name: CHANGED_MARKER if name in changed else HIDDEN_MARKER for name in names}}


# ---- Writing a job back.


def find_marker_fields(data: Mapping[str, Any]) -> list[str]:
    """Return the paths of the fields in a job's JSON object that hold a marker."""
    config = object_or_empty(data.get("executor_config"))
    if not data.get("processors") and HIDDEN_MARKER not in config.values() and CHANGED_MARKER not in config.values():
        return []  # This is the case for nearly all jobs.
    fields = [f"executor_config.{name}" for name, text in config.items() if text in _MARKERS]
    for processor, options in object_or_empty(data.get("processors")).items():
        given = object_or_empty(options)
        fields += [f"processors.{processor}.{name}" for name, text in given.items() if text in _MARKERS]
    return fields


def restore_hidden_options(data: dict[str, Any], old: JobOptions) -> dict[str, Any]:
    """Return a job's JSON object with its markers replaced by the values of the `old` job. A value is never moved to
    another option or executor, where it might be shown."""
    data = {**data}
    if "executor_config" in data and old.executor in (data.get("executor"), as_choice(data.get("executor"))):
        data["executor_config"] = _restore(data["executor_config"], old.executor_config)
    if processors := object_or_empty(data.get("processors")):
        data["processors"] = {name: _restore(each, old.processors.get(name, {})) for name, each in processors.items()}
    return data


def _restore(options: object, old: Mapping[str, str]) -> object:
    given = object_or_empty(options)
    restored = {name: old[name] for name, text in given.items() if text in _MARKERS and old.get(name)}
    return {**given, **restored} if restored else options
