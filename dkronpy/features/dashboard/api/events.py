"""The stream of events."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Annotated, Final, NamedTuple
from urllib.parse import unquote

from aiohttp import web
from msgspec.structs import asdict

from dkronpy.api.base.access import Visibility
from dkronpy.api.base.context import Context
from dkronpy.api.base.describe import MediaTypes, enum_of, schema_ref
from dkronpy.api.base.query import JobNames, comma_separated, parse_choice
from dkronpy.api.base.responses import encode
from dkronpy.api.base.routing import ContextResource, route
from dkronpy.api.base.shapes import execution_shape, triggered, without_output
from dkronpy.api.base.streams import Stream, sent_event
from dkronpy.api.jobs.activity import act_shape, sees_act, sees_values
from dkronpy.core.model.auth.roles import Need
from dkronpy.features.alerts.api.notifications import seen_part
from dkronpy.features.alerts.api.surroundings import AlertSurroundings
from dkronpy.features.dashboard.api.overview import OverviewShape
from dkronpy.storage.catalog.chains import jobs_below
from dkronpy.storage.catalog.job_names import is_of_deleted_job, job_name
from dkronpy.storage.catalog.mirror import Change
from dkronpy.storage.history.contract import HistoryError

log = logging.getLogger(__name__)

# ---- The JSON of events about changes, as their readers may see them.

EVENTS: Final = {
    "jobs": "job",
    "states": "job",
    "runs": "execution",
    "triggers": "trigger",
    "backfills": "backfill",
    "drains": "drain",
    "groups": "group",
    "calendars": "calendar",
    "channels": "channel",
    "notifications": "notification",
    "silences": "silence",
    "leader": "leader",
    "pause": "pause",
    "activity": "activity",
}
"""The name of the event for each kind of change."""


class Version(NamedTuple):
    """In what the events about one change differ between readers."""

    change: str
    """Whether something was created, changed or deleted. A job that a reader no longer sees was deleted to them."""
    hidden: frozenset[str] = frozenset()
    """The other jobs that the JSON of a job leaves out."""
    output: bool = True
    """Whether the JSON of an execution tells what the run returned."""
    values: bool = True
    """Whether the JSON of an act has its old and new values."""


class EventJson:
    """Writes events. Readers with the same version of a change get the same JSON."""

    def __init__(self, context: Context) -> None:
        self._mirror = context.services.mirror
        self._job_json = context.job_json
        self._surroundings = partial(AlertSurroundings, context)

    def version(self, change: Change, visibility: Visibility) -> Version | None:
        """Return what somebody may know of a change; None if nothing."""
        name, old, new = change.name, change.old, change.new
        match change.kind:
            case "jobs":
                old, new = (job if job is not None and visibility.sees_version(job) else None for job in (old, new))
                seen = old is not None or new is not None
                return Version(_change(old, new), visibility.hidden_relatives(name)) if seen else None
            case "states":
                return Version("changed", visibility.hidden_relatives(name)) if visibility.sees(name) else None
            case "runs":
                return (
                    Version(_change(old, new), output=visibility.allows(Need.OUTPUT, name))
                    if visibility.sees(name)
                    else None
                )
            case "triggers" | "backfills":
                seen = visibility.sees(name)
            case "notifications":
                seen = seen_part(new or old, visibility) is not None
            case "silences":
                seen = self._surroundings(visibility).sees_silence(new or old)
            case "channels":
                seen = self._surroundings(visibility).sees_channel(name)
            case "groups":
                seen = self._surroundings(visibility).sees_group(unquote(name))
            case "drains":
                seen = self._surroundings(visibility).sees_node(unquote(name))
            case "activity":
                version = Version(_change(old, new), values=sees_values(visibility, new or old))
                return version if sees_act(visibility, new or old) else None
            case _:
                seen = True
        return Version(_change(old, new)) if seen else None

    def body(self, change: Change, version: Version) -> bytes | None:
        """Return the JSON of the event; None if the change is not sent."""
        what, new = version.change, change.new
        match change.kind:
            case "jobs" if what == "deleted":
                return encode({"change": what, "name": change.name, "job": None})
            case "jobs" | "states":
                stored = self._mirror.jobs.get(change.name)
                if stored is None:
                    return None
                job = self._job_json.body(stored, version.hidden)
                return b'{"change":"%b","name":%b,"job":%b}' % (what.encode(), encode(change.name), job)
            case "runs" if new is not None and not is_of_deleted_job(self._mirror, new):
                shape = execution_shape(new, None, with_output=False)
                return encode(shape if version.output else without_output(shape))
            case "triggers":
                return encode({"change": what, "job_name": change.name, **asdict(triggered(int(change.key)))})
            case "backfills":
                return encode({"change": what, "job_name": change.name})
            case "drains":
                return encode({"node": unquote(change.name), "drained": new is not None})
            case "groups" | "channels":
                return encode({"change": what, "name": unquote(change.name)})
            case "calendars":
                before, after = (None if record is None else record.calendar for record in (change.old, new))
                return encode({"change": "deleted" if after is None else _change(before, after), "name": change.name})
            case "notifications" | "silences":
                return encode({"change": what, "id": change.name})
            case "leader" if new is not None:
                return encode({"leader": new.node, "epoch": new.epoch})
            case "pause" if new is not None:
                return encode({"paused": not new.until, "reason": new.reason})
            case "activity" if new is not None:
                return encode(act_shape(change.name, new, values=version.values))
            case _:
                return None


def _change(old: object, new: object) -> str:
    return "deleted" if new is None else "created" if old is None else "changed"


# ---- GET /v1/events: a stream of changes to jobs, executions, triggers and the cluster, and of the overview.

NAMES: Final = (
    *("job", "execution", "trigger", "backfill", "drain", "group", "calendar", "channel", "notification"),
    *("silence", "leader", "pause", "overview", "activity"),
)
"""The names of all events."""
_OF_JOBS: Final = frozenset({"job", "execution", "trigger", "backfill"})
_UNASKED: Final = frozenset(NAMES) - {"overview", "activity"}
_OVERVIEW_EVERY: Final = 1.0
"""Seconds between two checks of the overview."""


def _join_repeated(request: web.Request, name: str) -> str:
    return ",".join(request.query.getall(name, ()))


_EventNames = Annotated[frozenset[str], comma_separated(enum_of(*NAMES), partial(parse_choice, NAMES), _join_repeated)]
_EventStream = Annotated[web.StreamResponse, MediaTypes({"text/event-stream": schema_ref("Event")})]


@dataclass(frozen=True)
class Choice:
    """The events that a client has chosen: those with these names. If `jobs` is not empty, events about other jobs are
    left out. `visibility` is what the client may see."""

    names: frozenset[str]
    jobs: frozenset[str]
    visibility: Visibility

    def takes(self, event: str, job: str) -> bool:
        return event in self.names and (not self.jobs or not job or job in self.jobs)


class Events(ContextResource, tag="cluster"):
    """Sends changes to all connected clients that may know of them, and encodes each change only once, unless it looks
    different to some clients.

    Past events are not sent again. An event's id is the store's revision. The first event of every connection is
    `ready`: a client that was disconnected must then read the current state."""

    def __init__(self, context: Context, overview: Callable[[Visibility], Awaitable[OverviewShape]]) -> None:
        super().__init__(context)
        self._json = EventJson(context)
        self._overview = overview
        self._readers: dict[Stream, Choice] = {}
        self._sending: asyncio.Task[None] | None = None
        self._mirror.subscribe(self._changed)

    @route("GET /v1/events", Need.VIEW, errors=[503], allow_head=False)
    async def events(self, request: web.Request, only: _EventNames, job: JobNames) -> _EventStream:
        """Server-sent events, as they happen and without replay.

        `ready` comes first, then `job` {change, name, job}, `execution` (without output), `trigger` {change, job_name,
        group, run_id}, `backfill` {change, job_name}, `drain` {node, drained}, `group` and `channel` {change, name},
        `notification` and `silence` {change, id}, `leader` {leader, epoch} and `pause` {paused, reason}; and, if asked
        for, `overview`, as of `/v1/overview`, at most once a second, and `activity`, as in `/v1/activity`. `change` is
        `created`, `changed` or `deleted`; a trigger that is deleted has begun, or was cancelled. A reader that does not
        keep up is dropped. The stream also ends when its reader's roles change. If a job changes so that they no longer
        cover it, the reader learns that it was deleted.

        only: The events to send, separated by commas. Default: all except `overview` and `activity`.
        job: Only send events about these jobs. Events that do not concern a job are always sent."""
        jobs = frozenset(job_name(self._mirror, name) for name in job)
        choice = Choice(only or _UNASKED, jobs, self._context.visibility(request))
        return await self._context.streams.serve(request, lambda stream: self._write(stream, choice))

    async def _write(self, stream: Stream, choice: Choice) -> None:
        self._readers[stream] = choice
        try:
            revision = self._mirror.revision
            stream.put(sent_event("ready", encode({"revision": revision}), str(revision)))
            if "overview" in choice.names:
                if self._sending is not None:
                    self._sending.cancel()  # restart it, so that the new client gets the overview at once
                self._sending = asyncio.create_task(self._send_overview())
                self._sending.add_done_callback(_log_failure)
            await stream.run()
        finally:
            del self._readers[stream]
            if self._sending is not None and not self._overview_readers():
                self._sending.cancel()
                self._sending = None

    def _takers(self, event: str, job: str = "") -> dict[Visibility, list[Stream]]:
        """Return the clients that take an event, by what they may see."""
        streams: dict[Visibility, list[Stream]] = {}
        for stream, choice in self._readers.items():
            if choice.takes(event, job):
                streams.setdefault(choice.visibility, []).append(stream)
        return streams

    def _overview_readers(self) -> dict[Visibility, list[Stream]]:
        """Return the clients that get the overview, by what they may see. Those who see everything get the same one."""
        everything: Visibility | None = None
        readers: dict[Visibility, list[Stream]] = {}
        for visibility, streams in self._takers("overview").items():
            if visibility.unlimited:
                everything = visibility = everything or visibility
            readers.setdefault(visibility, []).extend(streams)
        return readers

    async def _send_overview(self) -> None:
        """Send the overview whenever it changes. Runs until it is cancelled."""
        last: dict[Visibility, OverviewShape] = {}
        while True:
            for visibility, readers in self._overview_readers().items():
                try:
                    body = await self._overview(visibility)
                except HistoryError as error:
                    log.warning("can't send the overview: %s", error)
                    continue
                if body != last.get(visibility):
                    last[visibility] = body
                    event = sent_event("overview", encode(body), str(self._mirror.revision))
                    for reader in readers:
                        reader.put(event)
            await asyncio.sleep(_OVERVIEW_EVERY)

    def _changed(self, changes: Sequence[Change]) -> None:
        if not self._readers:
            return
        below = dict.fromkeys(job for change in changes for job in jobs_below(self._mirror, change))
        for change in (*changes, *(Change("states", job, "", None, None) for job in below)):
            name = EVENTS.get(change.kind)
            if name is None:
                continue
            encoded: dict[Version, bytes | None] = {}
            for visibility, streams in self._takers(name, change.name if name in _OF_JOBS else "").items():
                version = self._json.version(change, visibility)
                if version is None:
                    continue
                if version not in encoded:
                    encoded[version] = self._event(name, change, version)
                if (event := encoded[version]) is not None:
                    for stream in streams:
                        stream.put(event)

    def _event(self, name: str, change: Change, version: Version) -> bytes | None:
        body = self._json.body(change, version)
        return None if body is None else sent_event(name, body, str(self._mirror.revision))


def _log_failure(sending: asyncio.Task[None]) -> None:
    if not sending.cancelled() and (error := sending.exception()) is not None:
        log.error("sending the overview has failed", exc_info=error)
