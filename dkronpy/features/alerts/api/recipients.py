"""The routes that say who is notified about a job. They use the same rules as the leader does to pick channels."""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Annotated, Final, Literal, NamedTuple

import msgspec
from aiohttp.web import Request
from msgspec.structs import replace

from dkronpy.api.base.describe import NULLABLE_STRING, JsonObject, schema_ref
from dkronpy.api.base.parameters import ExistingJob, InBody
from dkronpy.api.base.query import JobNames
from dkronpy.api.base.routing import ContextResource, route
from dkronpy.api.base.schemas import one_of
from dkronpy.api.jobs.validation import name_in
from dkronpy.cluster.config import Settings
from dkronpy.core.model.auth.roles import Permission
from dkronpy.core.model.job import Job
from dkronpy.core.model.outage import OWNER_CHANNEL, NotifyEvent, NotifySettings, Urgency
from dkronpy.core.schedule.wording import format_span
from dkronpy.core.values.fields import parse_document
from dkronpy.features.alerts.api.channels import channel_fault
from dkronpy.features.alerts.api.scope import AlertScope
from dkronpy.features.alerts.kinds import CHANNELS
from dkronpy.features.alerts.messages.http import DeliveryError
from dkronpy.features.alerts.messages.owners import open_channel
from dkronpy.features.alerts.model.channel import Channel, ChannelRecord
from dkronpy.features.alerts.model.channel_kinds import CHANNEL_KINDS
from dkronpy.features.alerts.state import recipients as routing
from dkronpy.features.alerts.state.chains import as_routed
from dkronpy.features.alerts.store.channels import ChannelWriter
from dkronpy.storage.catalog.job_names import find_job
from dkronpy.util.plain_text import join_with_and

_ROUTING_FIELDS: Final = ("notify", "tags", "metadata", "concurrency_groups", "owner", "owner_email")
"""The fields that decide who is notified about a job, besides its name."""
_DRAFT_EXTRAS: Final = {"name": NULLABLE_STRING, "notify": schema_ref("NotifyFields")}
_DraftBody = Annotated[JsonObject, InBody(Job, required=True, only=_ROUTING_FIELDS, adjust=_DRAFT_EXTRAS)]
_EVENT_WORDS: Final = {
    NotifyEvent.FAILURE: "when it fails",
    NotifyEvent.RECOVERY: "when it works again",
    NotifyEvent.UNUSUAL: "when a run looks unusual",
}
_REPORT_WORDS: Final = {"mail": "the owner by mail", "webhook": "a webhook", "cronitor": "Cronitor"}
_Chooser = Literal["job", "rule", "default", "receives"]


class RecipientSchema(msgspec.Struct, frozen=True):
    """A channel that is notified about a job, or its owner."""

    channel: str
    """The name of a channel, or `owner`."""
    type: Annotated[str, one_of(*CHANNEL_KINDS)]
    target: str
    """Empty if your roles don't show the channel."""
    fault: str
    """Why the channel can't be used; else empty."""


class RecipientsSchema(msgspec.Struct, frozen=True):
    """Who is notified about a job."""

    description: str
    """In words, such as `ops and the owner, when it fails and when it works again`."""
    chosen_by: _Chooser
    """What chose the channels: the job's `notify.to`, a rule of a channel, or `default`. With `receives`, it only has
    those that receive all jobs of its level."""
    recipients: list[RecipientSchema]
    reports: list[Annotated[str, one_of(*_REPORT_WORDS)]]
    """What the servers' settings send after every run."""


class _VisibleChannels(NamedTuple):
    """The channels by name, and each channel as responses show it."""

    channels: dict[str, Channel]
    recipients: dict[str, RecipientSchema]


@dataclass(eq=False, repr=False)
class RecipientRoutes(ContextResource, tag="notifications"):
    _writer: ChannelWriter
    _reports: Callable[[Settings, Job], Iterable[str]]
    """Names the receivers of the report that is sent after every run of a job."""

    @route("GET /v1/jobs/{job}/recipients", Permission.VIEW)
    async def recipients(self, request: Request, stored: ExistingJob) -> RecipientsSchema:
        """Who is notified about a job, and of what. Returns the channels that the server would choose now."""
        return self._describe(stored.value, self._find_channels(request))

    @route("GET /v1/recipients", Permission.VIEW)
    async def recipients_of_jobs(self, request: Request, names: JobNames) -> dict[str, RecipientsSchema]:
        """Who is notified about each of several jobs, by job."""
        jobs = {name: find_job(self._mirror, name) for name in names}
        channels = self._find_channels(request)
        sees = self._visibility_of(request).sees
        return {name: self._describe(job.value, channels) for name, job in jobs.items() if job and sees(job.value.name)}

    @route("POST /v1/notifications/preview", Permission.VIEW)
    async def preview_recipients(self, request: Request, body: _DraftBody) -> RecipientsSchema:
        """Who would be notified about a job, without creating it.

        body: The fields of a job that decide who is notified. Others are ignored.
        200: The channels that the server would choose now."""
        draft = {field: body[field] for field in _ROUTING_FIELDS if field in body}
        job = parse_document(Job, {**draft, "name": "preview"})
        job = replace(job, name=name_in(body) or "")
        return self._describe(job, self._find_channels(request, draft=job))

    def _find_channels(self, request: Request, draft: Job | None = None) -> _VisibleChannels:
        """Return the channels that may be notified. A caller may only learn of a hidden channel that it is notified
        about their job. So for an unsaved `draft`, a hidden channel only counts if it is a default, receives all jobs
        of a level, or is notified about the stored job."""
        visibility = self._visibility_of(request)
        scope = AlertScope(self._context, visibility)
        records = dict(sorted((name, stored.value) for name, stored in self._mirror.table(CHANNELS).items()))
        channels = {name: scope.redact_channel(record.channel) for name, record in records.items()}
        if draft is not None:
            stored = visibility.get_job(draft.name)
            notified = () if stored is None else routing.job_recipients(stored.value, channels)
            channels = {
                name: channel
                for name, channel in channels.items()
                if scope.sees_channel(name) or channel.default or channel.receives or name in notified
            }
        receivers = {name: self._recipient(name, records[name], seen=scope.sees_channel(name)) for name in channels}
        return _VisibleChannels(channels, receivers)

    def _recipient(self, name: str, record: ChannelRecord, *, seen: bool) -> RecipientSchema:
        if not seen:
            return RecipientSchema(name, record.channel.kind, "", "")
        fault = channel_fault(name, record, self._writer, self._settings())
        return RecipientSchema(name, record.channel.kind, record.channel.target, fault)

    def _describe(self, job: Job, known: _VisibleChannels) -> RecipientsSchema:
        channels = known.channels
        job = as_routed(job, self._mirror.definitions.get)
        names = routing.job_recipients(job, channels) if job.notify.on or job.notify.output else []
        notified = [self._describe_owner(job) if name == OWNER_CHANNEL else known.recipients[name] for name in names]
        reports = list(self._reports(self._settings(), job))
        summary = _summarize(job, channels, notified, reports)
        return RecipientsSchema(summary, _chosen_by(job, channels), notified, reports)

    def _describe_owner(self, job: Job) -> RecipientSchema:
        channels = self._mirror.table(CHANNELS)
        try:
            open_channel((OWNER_CHANNEL, job.owner_email), channels, self._writer.decrypt_channel, self._settings())
        except DeliveryError as error:
            return RecipientSchema(OWNER_CHANNEL, "mail", job.owner_email, fault=str(error))
        return RecipientSchema(OWNER_CHANNEL, "mail", job.owner_email, fault="")


def _chosen_by(job: Job, channels: Mapping[str, Channel]) -> _Chooser:
    if job.notify.to is not None:
        return "job"
    if any(routing.rule_matches(rule, job) for channel in channels.values() for rule in channel.rules):
        return "rule"
    return "receives" if not routing.default_channels(channels) and routing.job_recipients(job, channels) else "default"


def _summarize(job: Job, channels: Mapping[str, Channel], receivers: list[RecipientSchema], reports: list[str]) -> str:
    """Say in one line who is notified, and of which events."""
    notified = [receiver.channel for receiver in receivers]
    parts: list[str] = []
    if notified and job.notify.on:
        events = _EVENT_WORDS | {NotifyEvent.FAILURE: _describe_threshold(job.notify)}
        urgently = " urgently" if job.notify.level is Urgency.URGENT else ""
        when = join_with_and([words for event, words in events.items() if event in job.notify.on])
        parts.append(f"{_list_receivers(notified)}{urgently}, {when}")
    if notified and NotifyEvent.FAILURE in job.notify.on:
        escalations = (job.notify.escalate, *(channels[name].escalate for name in notified if name != OWNER_CHANNEL))
        parts += (
            f"{_list_receivers(others)}, if nobody acknowledges the failure within {format_span(escalation.after)}"
            for escalation in sorted(dict.fromkeys(filter(None, escalations)), key=lambda one: one.after)
            if (others := routing.resolve_channels(job, escalation.to, channels))
        )
    if notified and job.notify.output:
        mailed = [receiver.channel for receiver in receivers if receiver.type == "mail"]
        nobody = "nobody gets its output, because that only goes by mail"
        parts.append(f"{_list_receivers(mailed)}, when it prints something" if mailed else nobody)
    if notified:
        parts += _describe_fallbacks(job, channels, [receiver.channel for receiver in receivers if receiver.fault])
    if reports:
        parts.append(f"{join_with_and([_REPORT_WORDS[report] for report in reports])}, after every run")
    return "; ".join(parts) or f"nobody: {join_with_and(list(_explain_no_recipients(job, channels)))}"


def _describe_threshold(notify: NotifySettings) -> str:
    if notify.min_failures > 1:
        return f"when it fails {notify.min_failures} times in a row"
    if notify.min_outage_duration:
        return f"when it has been broken for {format_span(notify.min_outage_duration)}"
    return _EVENT_WORDS[NotifyEvent.FAILURE]


def _describe_fallbacks(job: Job, channels: Mapping[str, Channel], faulty: Sequence[str]) -> Iterator[str]:
    """Say which of the job's receivers can't be notified, and who is notified in their place."""
    reasons = [*routing.find_invalid_channels(job, job.notify.channels, channels).values()]
    others = [name for name in routing.default_channels(channels) if name not in faulty]
    if faulty and others:
        reasons.append(f"{_list_receivers(faulty)} can't be reached")
    if reasons:
        instead = f", so {_list_receivers(others)} {'stands' if len(others) == 1 else 'stand'} in" if others else ""
        yield join_with_and(reasons) + instead


def _list_receivers(channels: Sequence[str]) -> str:
    return join_with_and(["the owner" if name == OWNER_CHANNEL else name for name in channels])


def _explain_no_recipients(job: Job, channels: Mapping[str, Channel]) -> Iterator[str]:
    names = job.notify.to
    if not (job.notify.on or job.notify.output):
        yield "the job has no events to report"
    elif names is None:
        yield "no channel is a default or has a rule for this job" if channels else "there is no channel"
    elif not names:
        yield "notifications are off for this job"
    else:
        yield from routing.find_invalid_channels(job, names, channels).values()
