"""The old and new values in audit events about jobs. They come from the job's stored versions (its edits), and are only
written into the events when the job is deleted."""

from bisect import bisect_right
from collections.abc import Mapping, Sequence
from typing import Any, Final

import msgspec

from dkronpy.core.model.auth import audit
from dkronpy.core.model.job import Edit, Job
from dkronpy.core.values.differences import MASK, Concealed, FieldValues, conceal_values, diff_for_audit, flatten_fields
from dkronpy.core.values.environment import parse_environment
from dkronpy.core.values.passwords import contains_password, is_password
from dkronpy.core.values.units import SECOND

_WRITE_ACTIONS: Final = {
    audit.AuditAction.CREATED,
    audit.AuditAction.CHANGED,
    audit.AuditAction.ENABLED,
    audit.AuditAction.DISABLED,
    audit.AuditAction.RESTORED,
    audit.AuditAction.DELETED,
}


def is_job_write(event: audit.AuditEvent) -> bool:
    return event.kind == audit.ObjectKind.JOB and event.action in _WRITE_ACTIONS


def with_job_values(event: audit.AuditEvent, edits: Sequence[Edit]) -> audit.AuditEvent:
    """Add the changed values to an event about a job's write, if the job's `edits` (oldest first) still have them."""
    index = bisect_right(edits, event.version or event.at, key=lambda edit: edit.since) - 1
    if index < 0:
        return event
    edit = edits[index]
    old = edits[index - 1].job if index else None
    if not _belongs_to_edit(event, old, edit):
        return event
    if old is None or edit.job is None:
        before, after = (None if job is None else flatten_without_defaults(job) for job in (old, edit.job))
    else:
        before, after = (_flatten(job, _document_of(job)) for job in (old, edit.job))
    changes, cut = diff_for_audit(before, after)
    return msgspec.structs.replace(event, changes=changes, cut=cut)


def _belongs_to_edit(event: audit.AuditEvent, old: Job | None, edit: Edit) -> bool:
    """Whether an audit event was recorded together with this edit. Events of release 0.2.0 name no version."""
    if (edit.job is None) != (event.action == audit.AuditAction.DELETED):
        return False
    if event.version:
        return event.version == edit.since
    fields = ", ".join(audit.changed_fields(old, edit.job))[: audit.MAX_DETAIL_CHARS]
    return event.by == edit.by and event.at - edit.since < SECOND and event.detail in ("", fields)


def _document_of(job: Job) -> dict[str, Any]:
    document = job.to_document()
    document["every_node"] = job.every_node  # Its shown value also changes with the tags.
    return document


def _flatten(job: Job, document: Mapping[str, Any]) -> FieldValues:
    """Return fields of a job's document by their paths, with its secrets and the values of its variables concealed."""
    stored = dict(flatten_fields({"executor_config": job.executor_config, "processors": job.processors}))
    values = {path: _conceal_secret(path, stored.get(path, shown), shown) for path, shown in flatten_fields(document)}
    if schedules := document.get("schedules"):
        values["schedules"] = Concealed(schedules, [{**e, "env": dict.fromkeys(e["env"], MASK)} for e in schedules])
    if parameters := document.get("parameters"):
        values["parameters"] = Concealed(parameters, [{**p, "default": p["default"] and MASK} for p in parameters])
    return values


def _conceal_secret(path: str, value: Any, shown: Any) -> Any:
    """Conceal hidden options, variables, headers, and texts that seem to contain a password."""
    if not (value and isinstance(value, str)):
        return value
    if path == "executor_config.env":
        try:
            return conceal_values(parse_environment(value))
        except ValueError:  # An executor of a package may read the variables in another way.
            return Concealed(value)
    secret = value != shown or path == "executor_config.headers" or is_password(path, value) or contains_password(value)
    return Concealed(value) if secret else value


_DEFAULT_DOCUMENT: Final = _document_of(Job(""))
_DEFAULT_VALUES: Final = _flatten(Job(""), _DEFAULT_DOCUMENT)


def flatten_without_defaults(job: Job) -> FieldValues:
    """Return what the audit log says about a whole job. Most fields are unset, and are not searched for passwords."""
    document = _document_of(job)
    given = {name: value for name, value in document.items() if name != "name" and value != _DEFAULT_DOCUMENT.get(name)}
    return {path: value for path, value in _flatten(job, given).items() if value != _DEFAULT_VALUES.get(path)}
