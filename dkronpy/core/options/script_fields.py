"""Moves the options that users write at a job's top level, such as `command` or `script`, to `executor_config`."""

import re
from collections.abc import Iterable, Iterator, Mapping
from typing import Any, Final

from dkronpy.client.short_form import ALL_OPTIONS, OPTIONS, ShortFormError, expand_job, is_long_form
from dkronpy.core.values.fields import SpecError

_SCRIPT_FIELDS: Final = ("script", "script_file")
_FILE_NAME_PATTERN: Final = re.compile(r"[\w@~.-]*/[\w./+@-]+|[\w@.-]+\.(?:sh|bash|zsh|py|pl|rb|js|php)")
_SEND_TEXT_FIX: Final = (
    "write the script's text into script, or let `dkron apply` or --script FILE read the file; "
    "for a file on the node, write its path into executor_config.command"
)


def is_file_name(script: object) -> bool:
    """Whether a job's `script` names a file instead of holding its text. Text that ends with a newline never does."""
    return isinstance(script, str) and _FILE_NAME_PATTERN.fullmatch(script) is not None


def to_long_form(job: dict[str, Any]) -> dict[str, Any]:
    """Return a job's JSON object as it is stored, with all options in `executor_config`. Raises SpecError."""
    if not is_long_form(job):
        try:
            job = expand_job(job)
        except ShortFormError as error:
            raise SpecError([(str(error.path[-1]), error.problem)]) from None
    return expand_script(job)


def to_long_patch(patch: dict[str, Any], executor: str) -> dict[str, Any]:
    """Return a merge patch for a job of this executor, with all options in `executor_config`. Raises SpecError."""
    config = patch.get("executor_config") or {}
    if isinstance(config, dict) and (twice := next((name for name in OPTIONS if name in patch and name in config), "")):
        raise SpecError([(twice, f"is also set as executor_config.{twice}: keep one of them")])
    command = patch.get("command")
    if patch.get("executor", executor) == "shell" and command and isinstance(config, dict):
        patch = {**patch, "executor_config": {"shell": isinstance(command, str) or None, **config}}
    return _nest(patch, ALL_OPTIONS)


def _nest(job: dict[str, Any], fields: Iterable[str]) -> dict[str, Any]:
    for field in fields:
        if field in job and isinstance(config := job.get("executor_config") or {}, dict):
            job = {**job, "executor_config": {**config, field: job[field]}}
            del job[field]
    return job


def expand_script(job: dict[str, Any]) -> dict[str, Any]:
    """Return a job's JSON object with its script in the stored place. A script's default executor is `shell`."""
    if job.get("script", "") is None:
        job = {field: value for field, value in job.items() if field != "script"}
    job = _nest(job, _SCRIPT_FIELDS)
    has_script = isinstance(config := job.get("executor_config"), dict) and _script_option(config)
    return {**job, "executor": "shell"} if has_script and not job.get("executor") else job


def _script_option(config: Mapping[str, object]) -> str:
    return next((field for field in _SCRIPT_FIELDS if field in config), "")


def find_script_mistakes(executor: str, config: Mapping[str, str]) -> Iterator[tuple[str, str]]:
    """Yield (field, message with the fix) for a script that would not run as its author expects."""
    if executor == "shell":
        if "script_file" in config:
            yield "executor_config.script_file", f"the server can't read your files: {_SEND_TEXT_FIX}"
        elif is_file_name(config.get("script")):
            yield "executor_config.script", f"is only the name of a file: {_SEND_TEXT_FIX}"
        elif config.get("script") and config.get("command", "").strip():
            yield "executor_config.script", "would be ignored, because the job also has a command: remove one of them"
    elif executor in ("docker", "kubernetes", "ssh") and (option := _script_option(config)):
        fix = f"for {executor}, write the lines into executor_config.command, and set executor_config.shell to true"
        yield f"executor_config.{option}", f"only the executor shell runs scripts: {fix}"
