"""Who is told about a job, about several jobs, or about one that is being written.

The answers follow the rules by which the leader picks channels."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Annotated, Final, Literal, NamedTuple

import msgspec
from aiohttp import web
from msgspec.structs import replace

from dkronpy.api.base.describe import NULLABLE_STRING, JsonObject, schema_ref
from dkronpy.api.base.parameters import ExistingJob, InBody
from dkronpy.api.base.query import JobNames, Named
from dkronpy.api.base.routing import ContextResource, route
from dkronpy.api.base.shapes import one_of
from dkronpy.api.jobs.validation import name_in
from dkronpy.cluster.config import Settings
from dkronpy.core.model.auth.roles import Need
from dkronpy.core.model.job import Job
from dkronpy.core.model.outage import OWNER, Event, Notify, Urgency
from dkronpy.core.schedule.wording import span
from dkronpy.core.values.fields import validated
from dkronpy.features.alerts.api.channels import channel_fault
from dkronpy.features.alerts.api.surroundings import AlertSurroundings
from dkronpy.features.alerts.kinds import CHANNELS
from dkronpy.features.alerts.messages.http import NotSent
from dkronpy.features.alerts.messages.owners import owner_channel
from dkronpy.features.alerts.model.channel import Channel, ChannelRecord
from dkronpy.features.alerts.model.channel_kinds import KINDS
from dkronpy.features.alerts.state.recipients import defaults, missing, reachable, recipients, selects
from dkronpy.features.alerts.store.channels import Channels
from dkronpy.storage.catalog.job_names import find_job
from dkronpy.storage.catalog.writers.secrets import Unusable

_FIELDS: Final = ("notify", "tags", "metadata", "concurrency_groups", "owner", "owner_email")
"""The fields that decide who is told about a job. Its name does, too."""
_DRAFT_EXTRAS: Final = {"name": NULLABLE_STRING, "notify": schema_ref("NotifyFields")}
_DraftBody = Annotated[JsonObject, InBody(Job, required=True, only=_FIELDS, adjust=_DRAFT_EXTRAS)]
_EVENTS: Final = {
    Event.FAILURE: "when it fails",
    Event.RECOVERY: "when it works again",
    Event.UNUSUAL: "when a run looks unusual",
}
_REPORTS: Final = {"mail": "the owner by mail", "webhook": "a web hook", "cronitor": "Cronitor"}
_Chooser = Literal["job", "rule", "default", "receives"]


class RecipientShape(msgspec.Struct, frozen=True):
    """A channel that is told about a job, or its owner."""

    channel: str
    """The name of a channel, or `owner`."""
    type: Annotated[str, one_of(*KINDS)]
    target: str
    """Empty if your roles don't show the channel."""
    fault: str
    """Why the channel can't be used; else empty."""


class RecipientsShape(msgspec.Struct, frozen=True):
    """Who is told about a job."""

    description: str
    """In words, such as `ops and the owner, when it fails and when it works again`."""
    chosen_by: _Chooser
    """What chose the channels: the job's `notify.to`, a rule of a channel, or `default`. With `receives`, it only has
    those that receive all jobs of its level."""
    recipients: list[RecipientShape]
    reports: list[Annotated[str, one_of(*_REPORTS)]]
    """What the servers' settings send after every run."""


class _Channels(NamedTuple):
    """The channels by name, and what the answers show of each."""

    channels: dict[str, Channel]
    recipients: dict[str, RecipientShape]


@dataclass
class RecipientRoutes(ContextResource, tag="notifications"):
    _writer: Channels
    _reports: Callable[[Settings, Job], Iterable[str]]
    """Names the receivers of the report that is sent after every run of a job."""

    @route("GET /v1/jobs/{job}/recipients", Need.VIEW)
    async def recipients(self, request: web.Request, stored: ExistingJob) -> RecipientsShape:
        """Who is told about a job, and of what. Returns the channels that the server would choose now."""
        return self._shape(stored.value, self._channels(request))

    @route("GET /v1/recipients", Need.VIEW)
    async def recipients_of_jobs(
        self, request: web.Request, names: Annotated[JobNames, Named("job")]
    ) -> dict[str, RecipientsShape]:
        """Who is told about each of several jobs.

        200: By job."""
        jobs = {name: find_job(self._mirror, name) for name in names}
        channels, visibility = self._channels(request), self._context.visibility(request)
        return {
            name: self._shape(job.value, channels)
            for name, job in jobs.items()
            if job and visibility.sees(job.value.name)
        }

    @route("POST /v1/notifications/preview", Need.VIEW)
    async def preview_recipients(self, request: web.Request, body: _DraftBody) -> RecipientsShape:
        """Who would be told about a job, without creating it.

        body: The fields of a job that decide who is told. Others are ignored.
        200: The channels that the server would choose now."""
        draft = {field: body[field] for field in _FIELDS if field in body}
        job = validated(Job, {**draft, "name": "preview"})
        job = replace(job, name=name_in(body) or "")
        return self._shape(job, self._channels(request, draft=job))

    def _channels(self, request: web.Request, draft: Job | None = None) -> _Channels:
        """Of a hidden channel, the caller only learns that it hears of their job. So a `draft` only reaches one that is
        a default channel, that receives all jobs of a level, or that hears of the stored job."""
        visibility = self._context.visibility(request)
        surroundings = AlertSurroundings(self._context, visibility)
        records = dict(sorted((name, stored.value) for name, stored in self._mirror.table(CHANNELS).items()))
        channels = {name: surroundings.seen_channel(record.channel) for name, record in records.items()}
        if draft is not None:
            stored = visibility.jobs.get(draft.name)
            told = () if stored is None else recipients(stored.value, channels)
            channels = {
                name: channel
                for name, channel in channels.items()
                if surroundings.sees_channel(name) or channel.default or channel.receives or name in told
            }
        shapes = {name: self._recipient(name, records[name], seen=surroundings.sees_channel(name)) for name in channels}
        return _Channels(channels, shapes)

    def _recipient(self, name: str, record: ChannelRecord, *, seen: bool) -> RecipientShape:
        if not seen:
            return RecipientShape(name, record.channel.kind, "", "")
        fault = channel_fault(name, record, self._writer, self._settings())
        return RecipientShape(name, record.channel.kind, record.channel.target, fault)

    def _shape(self, job: Job, known: _Channels) -> RecipientsShape:
        channels = known.channels
        names = recipients(job, channels) if job.notify.on else []
        told = [
            RecipientShape(name, "mail", job.owner_email, self._owner_fault(job))
            if name == OWNER
            else known.recipients[name]
            for name in names
        ]
        reports = list(self._reports(self._settings(), job))
        return RecipientsShape(_description(job, channels, told, reports), _chosen_by(job, channels), told, reports)

    def _owner_fault(self, job: Job) -> str:
        """Return why the job's owner can't get mail; an empty text if nothing speaks against it."""
        services = self._services
        try:
            owner_channel(job.owner_email, services.mirror.table(CHANNELS), self._writer.opened, services.settings())
        except (NotSent, Unusable) as error:
            return str(error)
        return ""


def _chosen_by(job: Job, channels: Mapping[str, Channel]) -> _Chooser:
    if job.notify.to is not None:
        return "job"
    if any(selects(rule, job) for channel in channels.values() for rule in channel.rules):
        return "rule"
    return "receives" if not defaults(channels) and recipients(job, channels) else "default"


def _description(
    job: Job, channels: Mapping[str, Channel], shapes: Sequence[RecipientShape], reports: Sequence[str]
) -> str:
    """Say in one line who is told, and of what."""
    told = [shape.channel for shape in shapes]
    parts: list[str] = []
    if told:
        events = _EVENTS | {Event.FAILURE: _failure(job.notify)}
        urgently = " urgently" if job.notify.level is Urgency.URGENT else ""
        when = _listed([words for event, words in events.items() if event in job.notify.on])
        parts.append(f"{_people(told)}{urgently}, {when}")
    if told and Event.FAILURE in job.notify.on:
        escalations = (job.notify.escalate, *(channels[name].escalate for name in told if name != OWNER))
        parts += (
            f"{_people(others)}, if nobody takes the failure within {span(escalation.after)}"
            for escalation in sorted(dict.fromkeys(filter(None, escalations)), key=lambda one: one.after)
            if (others := reachable(job, escalation.to, channels))
        )
    if told:
        parts += _stand_ins(job, channels, [shape.channel for shape in shapes if shape.fault])
    if reports:
        parts.append(f"{_listed([_REPORTS[report] for report in reports])}, after every run")
    return "; ".join(parts) or f"nobody: {_listed(list(_reasons(job, channels)))}"


def _failure(notify: Notify) -> str:
    if notify.failures > 1:
        return f"when it fails {notify.failures} times in a row"
    return f"when it has been broken for {span(notify.patience)}" if notify.patience else _EVENTS[Event.FAILURE]


def _stand_ins(job: Job, channels: Mapping[str, Channel], faulty: Sequence[str]) -> Iterator[str]:
    """Say which of the job's receivers can't be told, and who is told in their place."""
    reasons = [*missing(job, job.notify.channels, channels).values()]
    others = [name for name in defaults(channels) if name not in faulty]
    if faulty and others:
        reasons.append(f"{_people(faulty)} can't be reached")
    if reasons:
        instead = f", so {_people(others)} {'stands' if len(others) == 1 else 'stand'} in" if others else ""
        yield _listed(reasons) + instead


def _people(channels: Sequence[str]) -> str:
    return _listed(["the owner" if name == OWNER else name for name in channels])


def _reasons(job: Job, channels: Mapping[str, Channel]) -> Iterator[str]:
    """Say why nobody is told about the job."""
    names = job.notify.to
    if not job.notify.on:
        yield "the job has no events to report"
    elif names is None:
        yield "no channel is a default or has a rule for this job" if channels else "there is no channel"
    elif not names:
        yield "notifications are off for this job"
    else:
        yield from missing(job, names, channels).values()


def _listed(words: Sequence[str]) -> str:
    """Join words with commas, and the last two with `and`."""
    return " and ".join(filter(None, (", ".join(words[:-1]), words[-1])))
