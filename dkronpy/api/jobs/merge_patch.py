"""Merges a patch into a job, as RFC 7396 says."""

from collections.abc import Mapping
from typing import Any, Final, cast

import msgspec

from dkronpy.api.jobs.kept_fields import KEPT_FIELDS, KEPT_OPTIONS, MEMBERSHIP_FIELDS
from dkronpy.core.options.executors import find_executor
from dkronpy.core.options.option_texts import options_as_text
from dkronpy.core.options.options import OptionType, option_types
from dkronpy.core.options.script_fields import to_long_patch
from dkronpy.core.values.environment import parse_environment
from dkronpy.core.values.fields import SpecError
from dkronpy.core.values.placeholders import as_placeholder
from dkronpy.core.values.scalars import object_or_empty

_EXACT_DECODER: Final = msgspec.json.Decoder(float_hook=msgspec.Raw)


def apply_job_patch(job: Mapping[str, Any], patch: dict[str, Any]) -> dict[str, Any]:
    """Return a job's JSON object with the patch merged into it. An object also changes single entries of an option such
    as `env` or `headers`, although the job shows these as text. Raises SpecError."""
    executor = job.get("executor", "")
    patch = to_long_patch(patch, executor)
    if patch.get("chain", True) in ("", None):
        patch = dict.fromkeys(MEMBERSHIP_FIELDS) | patch
    # What the patch removes stays as null, because a write would keep it otherwise.
    merged = dict.fromkeys(filter(job.get, KEPT_FIELDS)) | merge_patch(job, patch)
    stored = object_or_empty(job.get("executor_config"))
    for option, change in object_or_empty(patch.get("executor_config")).items():
        if change is None and any(option == each.name for each in KEPT_OPTIONS):
            merged["executor_config"][option] = None
        elif isinstance(change, dict) and isinstance(text := stored.get(option), str) and text:
            try:
                merged["executor_config"][option] = _merge_option(executor, option, text, change)
            except (ValueError, RecursionError) as error:
                problem = f"the stored text can't be changed in parts ({error}): write all of it, as a text"
                raise SpecError([(f"executor_config.{option}", problem)]) from None
    return merged


def _merge_option(executor: str, option: str, text: str, patch: dict[str, Any]) -> object:
    if option == "headers" and text.lstrip()[:1] == "[":
        return _merge_headers(msgspec.json.decode(text, type=list[str]), patch)
    described = find_executor(executor)
    if option_types(described).get(option) is OptionType.MAP if described else option == "env":
        return merge_patch(parse_environment(text), patch)
    is_object = text.lstrip()[:1] == "{" and text.lstrip()[:2] != "{{"
    return merge_patch(_EXACT_DECODER.decode(text) if is_object and as_placeholder(patch) is patch else None, patch)


def _merge_headers(lines: list[str], patch: dict[str, Any]) -> list[str]:
    """Headers are a list, because a name may be repeated. Its case doesn't matter."""
    given = {"executor": "http", "executor_config": {"headers": merge_patch({}, patch)}}
    converted, errors = options_as_text(given)
    if errors:
        raise SpecError(errors)
    new = msgspec.json.decode(cast("dict[str, Any]", converted)["executor_config"]["headers"], type=list[str])
    names = {name.lower() for name in patch}
    kept = [line for line in lines if line in new or line.partition(":")[0].strip().lower() not in names]
    return kept + [line for line in new if line not in kept]


def merge_patch(target: Any, patch: Any) -> Any:
    """Apply an RFC 7396 merge patch: merge objects, remove keys set to null, replace anything else. The recursion is
    safe, because decoding JSON limits the depth."""
    if not isinstance(patch, dict):
        return patch
    result = {**target} if isinstance(target, dict) else dict[str, Any]()
    for key, value in cast("dict[str, Any]", patch).items():
        if value is None:
            result.pop(key, None)
        else:
            result[key] = merge_patch(result.get(key), value)
    return result
