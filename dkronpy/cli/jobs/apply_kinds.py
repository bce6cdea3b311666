"""The kinds of documents that `dkron apply` takes besides jobs: groups, calendars, channels, roles and
the cluster's settings."""

from __future__ import annotations

import time
from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import dataclass, field, replace
from typing import Annotated, Any, Final, cast

import msgspec
from pydantic import Field

from dkronpy.client import Client, NotFound, Refused
from dkronpy.core.model.auth.roles import Role
from dkronpy.core.model.calendar import Calendar
from dkronpy.core.model.outage import OWNER, Escalation
from dkronpy.core.model.records import WrittenSettings
from dkronpy.core.model.unknown_fields import unknown_fields
from dkronpy.core.planner.timing.calendars import coverage, prepared
from dkronpy.core.schedule import ScheduleError
from dkronpy.core.schedule.zones import with_offsets
from dkronpy.core.values.document import Document as Record
from dkronpy.core.values.document import differences, written_fields
from dkronpy.core.values.fields import SpecError, Text, check_group_name, check_name, validated
from dkronpy.features.alerts.model.channel import Channel, record_in
from dkronpy.features.alerts.model.channel_kinds import KINDS as CHANNEL_KINDS
from dkronpy.features.alerts.model.channel_secrets import without_secrets
from dkronpy.util.files.documents import Document, with_texts

Json = dict[str, Any]
SETTINGS: Final = "cluster"
"""The name of the only set of settings."""


class _Group(Record, frozen=True, gc=False):
    max: Annotated[int, Field(ge=1)]
    description: Text = ""


@dataclass(frozen=True)
class _Kind:
    """Handles one kind of document. `read` returns the server's version, or raises NotFound. `shown` are the fields
    that the server adds. They are ignored."""

    record: type[Record]
    read: Callable[[Client, str], Mapping[str, object]]
    write: Callable[[Client, str, Json], object]
    shown: frozenset[str]


@dataclass
class Plan:
    """The change to one object. `old` and `new` hold the fields that users can write, with all defaults filled in.
    `written` is what the file has."""

    kind: str
    name: str
    written: Json
    new: Json
    old: Json | None
    defaults: Json
    warnings: list[Json] = field(default_factory=list[Json])
    problem: str = ""

    def without(self, field: str) -> Plan:
        """Return a plan that leaves out a field."""
        return replace(self, written={key: value for key, value in self.written.items() if key != field})

    def row(self) -> Json:
        """Return the plan in the form in which the server returns those of jobs."""
        action = "created" if self.old is None else "changed" if self.old != self.new else "unchanged"
        return {
            "kind": self.kind,
            "name": self.name,
            "action": "refused" if self.problem else action,
            "changes": differences(self.old, self.new, self.defaults),
            **({"problem": self.problem} if self.problem else {}),
            **({"warnings": self.warnings} if self.warnings else {}),
        }


def planned(client: Client, document: Document, channels: Collection[str] = ()) -> Plan:
    """Plan the change of a document. `channels` are the names of those in the files. Raises ValueError with a line for
    each problem."""
    data: Json = with_texts(document.value)
    kind = str(data.pop("kind"))
    rules = KINDS[kind]
    name = data.pop("name", SETTINGS if kind == "settings" else None)
    if not isinstance(name, str):
        raise ValueError(f"{kind}: name: must be a string")
    errors = unknown_fields(rules.record, data, rules.shown)
    if kind == "settings" and name != SETTINGS:
        errors.append(("name", "settings have no name: remove it"))
    written = _only(data, rules.record)
    try:
        if errors:
            raise SpecError(errors)
        if kind == "channel":
            return _channel_plan(client, name, written, {*channels} - {name})
        record = _checked(rules.record, {**written, "name": name})
        existing = _stored(client, kind, name)
        old = None if existing is None else _document(_checked(rules.record, _only(existing, rules.record)))
    except SpecError as error:
        problems = [f"{kind}/{name}: {f'{where}: ' if where else ''}{what}" for where, what in error.errors]
        raise ValueError("\n".join(problems)) from error
    except ValueError as error:
        raise ValueError(f"{kind}/{name}: {error}") from error
    plan = Plan(kind, name, written, _document(record), old, _defaults(rules.record))
    if isinstance(record, WrittenSettings) and old is not None:
        plan.new["timezone"] = record.timezone or old["timezone"]
    if isinstance(record, Calendar) and record.icalendar:
        plan.written["icalendar"] = record.icalendar  # shorter, if the file's was long
        plan.warnings = [{"field": "icalendar", "message": text} for text in coverage(record, time.time_ns())[1]]
    return plan


def write(client: Client, plan: Plan) -> None:
    """Write the planned change. These kinds have no versions, so the last write wins."""
    KINDS[plan.kind].write(client, plan.name, plan.written)


def _only(data: Mapping[str, Any], record: type[Record]) -> Json:
    """Return the fields that can be in a file."""
    return {key: value for key, value in data.items() if key in record.__struct_fields__}


def _document(record: Record) -> Json:
    """Return what users write, without the name, which is not a field of all kinds."""
    return {field: value for field, value in record.document().items() if field != "name"}


def _defaults(record: type[Record]) -> Json:
    """Return the defaults of the fields that users can leave out."""
    required: Json = {field.name: msgspec.UNSET for field in written_fields(record) if field.required}
    return {field: value for field, value in record(**required).document().items() if field not in required}


def _checked(record: type[Record], data: Json) -> Record:
    """Return the object that a document describes. Raises SpecError."""
    if record is not Calendar:
        return validated(record, data)
    try:
        return prepared(validated(Calendar, with_offsets(data)), time.time_ns())
    except ScheduleError as error:
        raise SpecError([(error.field, str(error))]) from error


def _stored(client: Client, kind: str, name: str) -> Json | None:
    """Return the server's version of an object; None if there is none. Raises ValueError for an invalid name."""
    try:
        existing = KINDS[kind].read(client, name)
    except NotFound:
        return None
    return {**existing} if existing.get("defined", True) else None  # only groups have this field


def _channel_plan(client: Client, name: str, written: Json, coming: Collection[str]) -> Plan:
    """Plan the change of a channel. The server checks it and compares the secrets, because it doesn't return them. It
    may not know the `coming` channels yet, so `owner` stands in for them. Raises SpecError."""
    escalation = _escalation(written)
    known = [OWNER if other in coming else other for other in escalation["to"]]
    asked = written | {"escalate": escalation | {"to": known}} if known else written
    try:
        answer: Json = {**client.put_channel(name, asked, dry_run=True)}
    except Refused as error:
        if error.status != 400:
            raise
        raise SpecError([(found.field, found.message) for found in error.errors] or [("", str(error))]) from error
    if answer.get("escalate"):
        answer["escalate"]["to"] = escalation["to"]
    stored = _stored(client, "channel", name)
    changed = answer["changed_secrets"]
    new = _with_marks(_only(answer, Channel), changed, answer["secrets"], "(new secret)")
    old = stored and _with_marks(_only(stored, Channel), changed, stored["secrets"], "(secret)")
    defaults = {key: value for key, value in _defaults(Channel).items() if new.get(key) is not None}
    defaults |= {key: _defaults(record) for key in defaults.keys() & CHANNEL_KINDS.keys() if (record := record_in(key))}
    return Plan("channel", name, written, new, old, without_secrets(defaults))


def _escalation(channel: Json) -> Json:
    """Return the escalation in a channel's document. It names nobody if it is missing or malformed."""
    match Escalation.expanded(channel.get("escalate")):
        case {"to": list(names), **rest}:
            return {**rest, "to": [str(name) for name in cast("list[object]", names)]}
        case _:
            return {"to": []}


def _with_marks(document: Json, changed: Iterable[str], present: Iterable[str], mark: str) -> Json:
    """Return a channel with a mark in place of each secret that it has and that changes."""
    for path in set(changed) & set(present):
        kind, _, field = path.partition(".")
        document[kind] = {**document[kind], field: mark} if field else mark
    return document


KINDS: Final[dict[str, _Kind]] = {
    "group": _Kind(
        _Group,
        lambda client, name: client.group(check_group_name(name)),
        lambda client, name, new: client.define_group(name, new["max"], new.get("description") or ""),
        frozenset({"defined", "updated_at", "updated_by", "source", "running", "waiting"}),
    ),
    "calendar": _Kind(
        Calendar,
        lambda client, name: client.calendar(check_name(name)),
        Client.put_calendar,
        frozenset({"holiday_days", "events", "warnings"}),
    ),
    "channel": _Kind(
        Channel,
        Client.channel,
        Client.put_channel,
        frozenset({"type", "target", "secrets", "changed_secrets", "fault", "unused", "updated_at", "updated_by"}),
    ),
    "role": _Kind(
        Role,
        lambda client, name: client.role(check_name(name)),
        Client.put_role,
        frozenset({"built_in", "updated_at", "updated_by"}),
    ),
    "settings": _Kind(
        WrittenSettings,
        lambda client, _name: client.settings(),
        lambda client, _name, new: client.put_settings(new.get("env") or {}, timezone=new.get("timezone") or ""),
        frozenset({"former_timezones", "updated_at", "updated_by"}),
    ),
}
"""By the `kind` of a document."""
