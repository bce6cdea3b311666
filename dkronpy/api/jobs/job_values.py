"""The old and new values for acts on jobs. They come from the job's versions, so that no act has to keep them."""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Sequence
from typing import Any, Final

import msgspec

from dkronpy.core.model.auth.activity import MAX_DETAIL, Action, AuditEntry, ObjectKind, changed_fields
from dkronpy.core.model.job import Edit, Job
from dkronpy.core.values.differences import MASK, Concealed, FieldValues, by_path, concealed, differences
from dkronpy.core.values.environment import parse_environment
from dkronpy.core.values.passwords import contains_password, is_password
from dkronpy.core.values.units import SECOND

_WRITES: Final = frozenset(
    {Action.CREATED, Action.CHANGED, Action.ENABLED, Action.DISABLED, Action.RESTORED, Action.DELETED}
)


def writes_job(act: AuditEntry) -> bool:
    return act.kind == ObjectKind.JOB and act.action in _WRITES


def with_job_values(act: AuditEntry, edits: Sequence[Edit]) -> AuditEntry:
    """Return an act that `writes_job` with the values that it changed, if the job's `edits` (oldest first) still have
    them."""
    index = bisect_right(edits, act.version or act.at, key=lambda edit: edit.since) - 1
    if index < 0:
        return act
    edit, old = edits[index], edits[index - 1].job if index else None
    if not _is_about(act, old, edit):
        return act
    before, after = (None if job is None else _values(job) for job in (old, edit.job))
    if before is None or after is None:
        before, after = (values and _without_defaults(values) for values in (before, after))
    changes, cut = differences(before, after)
    return msgspec.structs.replace(act, changes=changes, cut=cut)


def _is_about(act: AuditEntry, old: Job | None, edit: Edit) -> bool:
    """Whether an act was recorded together with this edit. Acts of 0.2.0 name no version."""
    if (edit.job is None) != (act.action == Action.DELETED):
        return False
    if act.version:
        return act.version == edit.since
    fields = ", ".join(changed_fields(old, edit.job))[:MAX_DETAIL]
    return act.by == edit.by and act.at - edit.since < SECOND and act.detail in ("", fields)


def _values(job: Job) -> FieldValues:
    """Return a job's fields by their paths, with its secrets and the values of its variables concealed."""
    document = job.document()
    stored = dict(by_path({"executor_config": job.executor_config, "processors": job.processors}))
    values = {path: _guarded(path, stored.get(path, shown), shown) for path, shown in by_path(document)}
    schedules, parameters = document["schedules"], document["parameters"]
    if schedules:
        values["schedules"] = Concealed(schedules, [{**e, "env": dict.fromkeys(e["env"], MASK)} for e in schedules])
    if parameters:
        values["parameters"] = Concealed(parameters, [{**p, "default": p["default"] and MASK} for p in parameters])
    return values


def _guarded(path: str, value: Any, shown: Any) -> Any:
    """Conceal what answers don't show, variables, headers, and texts that seem to contain a password."""
    if not (value and isinstance(value, str)):
        return value
    if path == "executor_config.env":
        return _variables(value)
    secret = value != shown or path == "executor_config.headers" or is_password(path, value) or contains_password(value)
    return Concealed(value) if secret else value


def _variables(text: str) -> Any:
    try:
        return concealed(parse_environment(text))
    except ValueError:  # an executor of a package may read it in another way
        return Concealed(text)


_DEFAULTS: Final = _values(Job(""))


def _without_defaults(values: FieldValues) -> FieldValues:
    return {path: value for path, value in values.items() if path != "name" and value != _DEFAULTS.get(path)}
