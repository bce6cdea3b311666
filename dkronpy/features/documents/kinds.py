"""Plans and writes the objects other than jobs for `dkron apply`: groups, calendars, channels, roles and settings."""

import functools
import time
from collections.abc import Callable, Collection, Iterable, Mapping
from contextlib import suppress
from dataclasses import dataclass, field, replace
from typing import Annotated, Any, Final, cast

import msgspec
from pydantic import Field

from dkronpy.client import Client, NotFound, Refused
from dkronpy.core.model.auth.roles import Role
from dkronpy.core.model.calendar import Calendar
from dkronpy.core.model.outage import OWNER_CHANNEL, Escalation
from dkronpy.core.model.records import MAX_SLOTS, ClusterSettingsSpec
from dkronpy.core.model.unknown_fields import find_unknown_fields
from dkronpy.core.planner.timing.calendars import prepare_calendar, summarize_events
from dkronpy.core.schedule import ScheduleError
from dkronpy.core.schedule.zones import add_time_offsets
from dkronpy.core.values.document import Document as Record
from dkronpy.core.values.document import diff_documents, writable_fields
from dkronpy.core.values.fields import SpecError, Text, check_group_name, check_name, parse_document
from dkronpy.features.alerts.model.channel import Channel, field_record_type
from dkronpy.features.alerts.model.channel_kinds import CHANNEL_KINDS
from dkronpy.features.alerts.model.channel_secrets import without_secrets
from dkronpy.util.files.documents import FileDocument, floats_to_text

Json = dict[str, Any]
SETTINGS_NAME: Final = "cluster"
"""The name under which the cluster's settings are reported, since they have no name of their own."""


class _GroupDocument(Record, frozen=True, gc=False):
    max: Annotated[int, Field(ge=1, le=MAX_SLOTS)]
    """How many runs may be in flight at once."""
    per_node: bool = False
    """Whether `max` applies on each node, instead of in the whole cluster."""
    description: Text = ""


@dataclass(frozen=True)
class _KindHandler:
    """Reads and writes one kind of object. `read` returns the server's version and its entity tag, or raises NotFound.
    `write` also takes `etag` and `create`. `read_only_fields` are added by the server, and ignored in files."""

    record: type[Record]
    read: Callable[[Client, str], tuple[Mapping[str, object], str]]
    write: Callable[..., object]
    read_only_fields: frozenset[str]


@dataclass
class PlannedChange:
    """The change to one object. `old` and `new` hold the fields that users can write, with all defaults filled in.
    `document` holds the fields as the file gives them, and is sent to the server. `conditions` are the arguments
    with which the write fails if somebody has changed the object since it was read."""

    kind: str
    name: str
    document: Json
    new: Json
    old: Json | None
    defaults: Json
    conditions: Json = field(default_factory=dict[str, Any])
    warnings: list[Json] = field(default_factory=list[Json])
    problem: str = ""
    location: str = ""

    def without(self, field: str) -> PlannedChange:
        """Return a plan that leaves out a field."""
        return replace(self, document={key: value for key, value in self.document.items() if key != field})

    def to_row(self) -> Json:
        """Return a report on the change, in the form in which the server reports on applied jobs."""
        action = "changed" if self.old != self.new else "unchanged"
        if self.old is None:
            action = "created"
        return {
            "kind": self.kind,
            "name": self.name,
            "action": "refused" if self.problem else action,
            "changes": diff_documents(self.old, self.new, self.defaults),
            **({"problem": self.problem} if self.problem else {}),
            **({"warnings": self.warnings} if self.warnings else {}),
        }


def plan_change(client: Client | None, document: FileDocument, channels: Collection[str] = ()) -> PlannedChange:
    """Validate a document, and compare it with the server's version. `channels` names all channels that the applied
    files define. Without a `client`, every object counts as new. Raises ValueError with a line for each problem."""
    data: Json = floats_to_text(document.value)
    kind = str(data.pop("kind"))
    handler = HANDLERS_BY_KIND[kind]
    name = data.pop("name", SETTINGS_NAME if kind == "settings" else None)
    if not isinstance(name, str):
        raise ValueError(f"{kind}: name: must be a string")
    errors = find_unknown_fields(handler.record, data, handler.read_only_fields)
    if kind == "settings" and name != SETTINGS_NAME:
        errors.append(("name", "settings have no name: remove it"))
    written = _keep_writable(data, handler.record)
    try:
        if errors:
            raise SpecError(errors)
        (check_group_name if kind == "group" else check_name)(name)
        if kind == "channel":
            if client is None:
                return PlannedChange(kind, name, written, {}, None, {})  # `check.py` validates it
            return _plan_channel_change(client, name, written, {*channels} - {name})
        record = _validate(handler.record, {**written, "name": name})
        existing, conditions = (None, Json()) if client is None else _fetch_stored(client, kind, name)
        old = None
        if existing is not None:
            old = _to_document(_validate(handler.record, _keep_writable(existing, handler.record)))
    except SpecError as error:
        problems = [f"{kind}/{name}: {f'{where}: ' if where else ''}{what}" for where, what in error.errors]
        raise ValueError("\n".join(problems)) from error
    except ValueError as error:
        raise ValueError(f"{kind}/{name}: {error}") from error
    plan = PlannedChange(kind, name, written, _to_document(record), old, get_defaults(handler.record), conditions)
    if isinstance(record, ClusterSettingsSpec) and old is not None:
        plan.new = {"env": old["env"] | record.env, "timezone": record.timezone or old["timezone"]}
    if isinstance(record, Calendar) and record.icalendar:
        plan.document["icalendar"] = record.icalendar  # validation has shortened a long text
        _, warnings = summarize_events(record, time.time_ns())
        plan.warnings = [{"field": "icalendar", "message": text} for text in warnings]
    return plan


def write_change(client: Client, plan: PlannedChange) -> None:
    """Write the planned change. Raises Conflict if the object has changed since it was planned."""
    HANDLERS_BY_KIND[plan.kind].write(client, plan.name, plan.document, **plan.conditions)
    plan.conditions.clear()  # A channel may be written in two steps, whose plans share this dictionary.


def _keep_writable(data: Mapping[str, Any], record: type[Record]) -> Json:
    return {key: value for key, value in data.items() if key in record.__struct_fields__}


def _to_document(record: Record) -> Json:
    """Return a record's fields without its name, which not all kinds have."""
    return {field: value for field, value in record.to_document().items() if field != "name"}


@functools.cache
def get_defaults(record: type[Record]) -> Json:
    """Return the defaults of the fields that users can leave out."""
    required: Json = {field.name: msgspec.UNSET for field in writable_fields(record) if field.required}
    defaults = {field: value for field, value in record(**required).to_document().items() if field not in required}
    # Only stored jobs and those from Dkron run on every node by default.
    return {**defaults, "every_node": False} if "every_node" in defaults else defaults


def _validate(record: type[Record], data: Json) -> Record:
    """Return the object that a document describes. Raises SpecError."""
    if record is not Calendar:
        return parse_document(record, data)
    try:
        return prepare_calendar(parse_document(Calendar, add_time_offsets(data)), time.time_ns())
    except ScheduleError as error:
        raise SpecError([(error.field, str(error))]) from error


def _fetch_stored(client: Client, kind: str, name: str) -> tuple[Json | None, Json]:
    """Return the server's version of an object, or None if there is none, and the conditions for replacing it."""
    with suppress(NotFound):
        existing, etag = HANDLERS_BY_KIND[kind].read(client, name)
        if existing.get("defined", True):  # a group can be in use but undefined
            return {**existing}, {"etag": etag}
    return None, {"create": True}


def _plan_channel_change(client: Client, name: str, written: Json, pending_channels: Collection[str]) -> PlannedChange:
    """Plan the change of a channel by a dry run on the server, which alone can compare its secrets."""
    escalation = _get_escalation(written)
    # The server would reject an escalation to a channel that doesn't exist yet. In the dry run, the built-in channel
    # `owner` stands in for such channels.
    targets = [OWNER_CHANNEL if other in pending_channels else other for other in escalation["to"]]
    request = written | {"escalate": escalation | {"to": targets}} if targets else written
    try:
        response: Json = {**client.put_channel(name, request, dry_run=True)}
    except Refused as error:
        if error.status != 400:
            raise
        raise SpecError([(problem.field, problem.message) for problem in error.errors] or [("", str(error))]) from error
    if response.get("escalate"):
        response["escalate"]["to"] = escalation["to"]
    stored, conditions = _fetch_stored(client, "channel", name)
    changed = response["changed_secrets"]
    new = _mark_changed_secrets(_keep_writable(response, Channel), changed, response["secrets"], "(new secret)")
    old = stored and _mark_changed_secrets(_keep_writable(stored, Channel), changed, stored["secrets"], "(secret)")
    defaults = {key: value for key, value in get_defaults(Channel).items() if new.get(key) is not None}
    # The settings of each kind of channel, such as `mail`, have defaults of their own.
    for kind in defaults.keys() & CHANNEL_KINDS.keys():
        if record := field_record_type(kind):
            defaults[kind] = get_defaults(record)
    return PlannedChange("channel", name, written, new, old, without_secrets(defaults), conditions)


def _get_escalation(channel: Json) -> Json:
    """Return the `escalate` field of a channel's document. If that is missing or malformed, its list `to` is empty."""
    match Escalation.expand_shorthand(channel.get("escalate")):
        case {"to": list(names), **rest}:
            return {**rest, "to": [str(name) for name in cast("list[object]", names)]}
        case _:
            return {"to": []}


def _mark_changed_secrets(document: Json, changed: Iterable[str], present: Iterable[str], mark: str) -> Json:
    """Put the text `mark` in place of each secret that is present and changes, so that the diff shows the change."""
    for path in set(changed) & set(present):
        kind, _, field = path.partition(".")
        document[kind] = {**document[kind], field: mark} if field else mark
    return document


def _write_group(client: Client, name: str, new: Json, *, etag: str = "", create: bool = False) -> None:
    description = new.get("description") or ""
    client.define_group(name, new["max"], description, per_node=bool(new.get("per_node")), etag=etag, create=create)


def _write_settings(client: Client, _name: str, new: Json, **_conditions: object) -> None:
    """Other files may set other variables. They are read again, because one may have been written since the plan."""
    spec = parse_document(ClusterSettingsSpec, new)
    client.put_settings(client.settings()["env"] | spec.env, timezone=spec.timezone)


HANDLERS_BY_KIND: Final[dict[str, _KindHandler]] = {
    "group": _KindHandler(
        _GroupDocument,
        Client.read_group,
        _write_group,
        frozenset({"defined", "updated_at", "updated_by", "source", "running", "waiting"}),
    ),
    "calendar": _KindHandler(
        Calendar,
        Client.read_calendar,
        Client.put_calendar,
        frozenset({"holiday_days", "events", "warnings"}),
    ),
    "channel": _KindHandler(
        Channel,
        Client.read_channel,
        Client.put_channel,
        frozenset({"type", "target", "secrets", "changed_secrets", "fault", "unused", "updated_at", "updated_by"}),
    ),
    "role": _KindHandler(
        Role,
        Client.read_role,
        Client.put_role,
        frozenset({"built_in", "updated_at", "updated_by"}),
    ),
    "settings": _KindHandler(
        ClusterSettingsSpec,
        lambda client, _name: (client.settings(), ""),
        _write_settings,
        frozenset({"former_timezones", "updated_at", "updated_by"}),
    ),
}
