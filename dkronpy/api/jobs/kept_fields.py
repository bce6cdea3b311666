"""What a write keeps of the stored job if it doesn't name it. Everything else that it leaves out gets its default."""

from collections.abc import Callable, Iterable, Mapping
from typing import Any, Final, NamedTuple

from msgspec.structs import replace

from dkronpy.api.jobs.dialects import Dialect
from dkronpy.core.model.job import Job
from dkronpy.core.options.hidden_options import find_marker_fields, restore_hidden_options
from dkronpy.core.options.strict import STRICT, has_shell_text, with_old_way
from dkronpy.core.values.scalars import object_or_empty

MEMBERSHIP_FIELDS: Final = ("chain", "first_step", "on", "undoes")
KEPT_FIELDS: Final = ("shadow", "approval", "rollout", "steps", *MEMBERSHIP_FIELDS)
"""Losing one of these by accident would start unwanted runs. null removes them, but only `false` ends a shadow."""


class KeptOption(NamedTuple):
    """An executor's option whose `default` is written into new jobs, so that stored jobs go on without it. Jobs that
    were written for another scheduler don't get it."""

    name: str
    default: str
    applies: Callable[[str, Mapping[str, str]], bool]
    """Whether the option means anything for an executor with these options."""


KEPT_OPTIONS: Final = (KeptOption(STRICT, "true", has_shell_text),)


def find_kept_fields(
    data: Mapping[str, Any], stored: Mapping[str, Any], suggested: Iterable[str] = ()
) -> dict[str, Any]:
    """Return the fields of the `stored` JSON object that stay when `data` replaces it. The `suggested` fields of `data`
    are only meant for a new job."""
    leaves_chain = data.get("chain", stored.get("chain")) != stored.get("chain")
    left_out = [
        field for field in KEPT_FIELDS if field not in data and not (leaves_chain and field in MEMBERSHIP_FIELDS)
    ]
    if data.get("shadow") is None:
        left_out.append("shadow")
    return {field: stored[field] for field in (*left_out, *suggested) if field in stored}


def with_kept_fields(data: dict[str, Any], old: Job | None) -> dict[str, Any]:
    """Return a job's JSON object with what it keeps of the `old` job: `KEPT_FIELDS`, and the values for the markers of
    hidden options."""
    if old is None:
        return data
    if old.steps and old.hash_id:  # The times of a chain of 0.6.0 derive from the name of its first step.
        data = {"hash_id": old.hash_id, **data}
    if old.shadow or old.approval or old.rollout or old.chain_name:
        data = data | find_kept_fields(data, old.to_document())
    return restore_hidden_options(data, old) if find_marker_fields(data) else data


def without_removed_options(data: dict[str, Any]) -> dict[str, Any]:
    """Return a job's JSON object without the `KEPT_OPTIONS` that it sets to null, which no other option may be."""
    config = object_or_empty(data.get("executor_config"))
    if not (removed := [option.name for option in KEPT_OPTIONS if config.get(option.name, "") is None]):
        return data
    return data | {"executor_config": {name: value for name, value in config.items() if name not in removed}}


def with_kept_values(job: Job, data: Mapping[str, Any], old: Job | None, dialect: Dialect) -> Job:
    """Return the job that was read from `data` with what no field of that says: its set, and `KEPT_OPTIONS`."""
    if old is not None and old.applied_set:  # Without its set, it could never be pruned.
        job = replace(job, applied_set=old.applied_set, pruned=old.pruned and job.disabled)
    for name, default, applies in () if dialect is Dialect.BACKUP else KEPT_OPTIONS:
        if name not in object_or_empty(data.get("executor_config")) and applies(job.executor, job.executor_config):
            if old is not None and applies(old.executor, old.executor_config):
                value = old.executor_config.get(name)
            else:
                value = None if dialect.is_foreign else default
            job = job if value is None else replace(job, executor_config={**job.executor_config, name: value})
    if old is not None and not dialect.is_foreign:
        config = with_old_way(job.executor, job.executor_config, old.executor, old.executor_config)
        job = replace(job, executor_config=config)
    return job
