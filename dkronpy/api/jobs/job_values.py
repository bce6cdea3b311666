"""Adds the old and new values to audit events about jobs. They come from the job's stored versions (its edits), so that
the events need not keep them."""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Sequence
from typing import Any, Final

import msgspec

from dkronpy.core.model.auth.audit import MAX_DETAIL_CHARS, AuditAction, AuditEvent, ObjectKind, changed_fields
from dkronpy.core.model.job import Edit, Job
from dkronpy.core.values.differences import MASK, Concealed, FieldValues, conceal_values, diff_for_audit, flatten_fields
from dkronpy.core.values.environment import parse_environment
from dkronpy.core.values.passwords import contains_password, is_password
from dkronpy.core.values.units import SECOND

_WRITE_ACTIONS: Final = frozenset(
    {
        AuditAction.CREATED,
        AuditAction.CHANGED,
        AuditAction.ENABLED,
        AuditAction.DISABLED,
        AuditAction.RESTORED,
        AuditAction.DELETED,
    }
)


def is_job_write(event: AuditEvent) -> bool:
    return event.kind == ObjectKind.JOB and event.action in _WRITE_ACTIONS


def with_job_values(event: AuditEvent, edits: Sequence[Edit]) -> AuditEvent:
    """Return an event about a job's write with the changed values, if the job's `edits` (oldest first) still have
    them."""
    index = bisect_right(edits, event.version or event.at, key=lambda edit: edit.since) - 1
    if index < 0:
        return event
    edit = edits[index]
    old = edits[index - 1].job if index else None
    if not _belongs_to_edit(event, old, edit):
        return event
    before, after = (None if job is None else _flatten_job(job) for job in (old, edit.job))
    if before is None or after is None:
        before, after = (values and _without_defaults(values) for values in (before, after))
    changes, cut = diff_for_audit(before, after)
    return msgspec.structs.replace(event, changes=changes, cut=cut)


def _belongs_to_edit(event: AuditEvent, old: Job | None, edit: Edit) -> bool:
    """Whether an audit event was recorded together with this edit. Events of release 0.2.0 name no version."""
    if (edit.job is None) != (event.action == AuditAction.DELETED):
        return False
    if event.version:
        return event.version == edit.since
    fields = ", ".join(changed_fields(old, edit.job))[:MAX_DETAIL_CHARS]
    return event.by == edit.by and event.at - edit.since < SECOND and event.detail in ("", fields)


def _flatten_job(job: Job) -> FieldValues:
    """Return a job's fields by their paths, with its secrets and the values of its variables concealed."""
    document = job.to_document()
    stored = dict(flatten_fields({"executor_config": job.executor_config, "processors": job.processors}))
    values = {
        path: _conceal_if_secret(path, stored.get(path, shown), shown) for path, shown in flatten_fields(document)
    }
    schedules = document["schedules"]
    parameters = document["parameters"]
    if schedules:
        values["schedules"] = Concealed(schedules, [{**e, "env": dict.fromkeys(e["env"], MASK)} for e in schedules])
    if parameters:
        values["parameters"] = Concealed(parameters, [{**p, "default": p["default"] and MASK} for p in parameters])
    return values


def _conceal_if_secret(path: str, value: Any, shown: Any) -> Any:
    """Conceal hidden options, variables, headers, and texts that seem to contain a password."""
    if not (value and isinstance(value, str)):
        return value
    if path == "executor_config.env":
        return _conceal_variables(value)
    secret = value != shown or path == "executor_config.headers" or is_password(path, value) or contains_password(value)
    return Concealed(value) if secret else value


def _conceal_variables(text: str) -> Any:
    try:
        return conceal_values(parse_environment(text))
    except ValueError:  # an executor of a package may read it in another way
        return Concealed(text)


_DEFAULT_VALUES: Final = _flatten_job(Job(""))


def _without_defaults(values: FieldValues) -> FieldValues:
    return {path: value for path, value in values.items() if path != "name" and value != _DEFAULT_VALUES.get(path)}
