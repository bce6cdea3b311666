"""/v1/notifications: what was sent to the channels, and what is still on its way."""

from dataclasses import dataclass
from typing import Annotated, Literal

import msgspec
from aiohttp.web import Request
from msgspec.structs import replace

from dkronpy.api.base.query import OptionalText, QueryTime, integer, with_default
from dkronpy.api.base.routing import ContextResource, route
from dkronpy.api.base.schemas import Int64, Timestamp, one_of, time_or_null
from dkronpy.api.base.visibility import Visibility
from dkronpy.core.model.auth.roles import Permission
from dkronpy.core.model.faults import HealthChecks
from dkronpy.core.model.outage import NotificationReason, OutageKind
from dkronpy.core.values.times import format_rfc3339
from dkronpy.core.values.units import TimeNs
from dkronpy.features.alerts.kinds import NOTIFICATIONS
from dkronpy.features.alerts.messages.current_state import SubjectRefresher
from dkronpy.features.alerts.messages.facts import MessageFacts, SubjectFacts
from dkronpy.features.alerts.messages.writing import write_title
from dkronpy.features.alerts.model.notification import Notification, NotificationSubject
from dkronpy.features.alerts.state.outbox import MAX_KEPT_NOTIFICATIONS
from dkronpy.features.alerts.store.caches import SilenceCache
from dkronpy.storage.catalog.job_names import resolve_job_name
from dkronpy.util.time_slices import cooperatively

_ReportedProblem = Annotated[str, one_of(*(kind for kind in OutageKind if kind is not OutageKind.TEST), "approval")]
_Delivery = Literal["waiting", "held", "sent", "failed"]
_Limit = Annotated[int, with_default(integer(1, MAX_KEPT_NOTIFICATIONS), 100)]


class SubjectSchema(msgspec.Struct, frozen=True):
    """What a notification says about one job, or about an alarm."""

    name: str
    """A job, or an alarm if the problem is `fault`."""
    problem: _ReportedProblem
    since: Timestamp
    ended_at: Timestamp | None
    count: int
    """The number of runs that failed."""
    group: Int64
    """The run that failed first."""
    run_id: str
    """The same as text; empty for an alarm and for a blocked job."""
    last_group: Int64
    """The run that failed last."""
    last_run_id: str
    """The same as text; empty for an alarm and for a blocked job."""
    node: str
    """The node that is away, if that is the reason."""
    detail: str
    cause: str
    """A cause that jobs may share, such as `db9 can't be reached`. Empty if the caller may not see the output."""
    occasion: NotificationReason
    """Why it is mentioned. `taken` and `closed` only go to services that keep incidents."""
    urgent: bool
    flapping: bool
    """Whether it is about a job that fails now and then, or has stopped that."""
    instead_of: str
    """The channel that should have been notified, or `owner`, if this default channel is notified instead."""
    undelivered: str
    """Why that channel was not notified."""


class NotificationSchema(msgspec.Struct, frozen=True):
    """A message to one channel."""

    id: str
    """The same in each attempt to send it."""
    channel: str
    address: str
    """The receiver, if the channel is `owner`."""
    made_at: Timestamp
    state: _Delivery
    """`held`: the channel is quiet or has reached its limit, or the message collects jobs with a common cause.
    `failed`: it was given up."""
    ended_at: Timestamp | None
    """When it was sent or given up."""
    attempts: int
    next_attempt_at: Timestamp | None
    error: str
    """Why the last attempt failed."""
    title: str
    """For a notification that waits: what it would say now."""
    reminder: bool
    """Whether its problems have been reported before."""
    digest: bool
    """Whether it collects what happens while its channel is quiet."""
    subjects: list[SubjectSchema]
    more: int
    """How many further jobs it is about."""


@dataclass(eq=False, repr=False)
class NotificationRoutes(ContextResource, tag="notifications"):
    _active: SilenceCache
    _checks: HealthChecks

    @route("GET /v1/notifications", Permission.VIEW)
    async def notifications(
        self,
        request: Request,
        limit: _Limit,
        job: OptionalText,
        channel: OptionalText,
        since: QueryTime,
        until: QueryTime,
    ) -> list[NotificationSchema]:
        """The latest notifications, newest first.

        They are kept for 30 days, but at most 500.

        job: Only about this job.
        channel: Only to this channel.
        since: Only those made at this time or later.
        until: Only those made at this time or earlier."""
        job = job and resolve_job_name(self._mirror, job)
        visibility = self._visibility_of(request)
        items: list[NotificationSchema] = []
        members = self._cluster.members()
        refresher = SubjectRefresher(self._mirror, members, self._active.get(), self._services.closed_ports)
        async for id, stored in cooperatively(sorted(self._mirror.table(NOTIFICATIONS).items(), reverse=True)):
            if len(items) == limit:
                break
            notification = redact_notification(stored.value, visibility)
            if notification is None:
                continue
            jobs = (subject.name for subject in notification.subjects if subject.outage.concerns_job)
            is_in_period = (since or 0) <= notification.made and (until is None or notification.made <= until)
            if (job is None or job in jobs) and is_in_period and channel in (None, notification.channel):
                items.append(_describe_notification(id, self._gather_facts(notification, visibility, refresher)))
        return items

    def _gather_facts(
        self, notification: Notification, visibility: Visibility, refresher: SubjectRefresher
    ) -> MessageFacts:
        """Return the facts for a notification's title, without reading the history: the jobs' current state if the
        notification waits, or else the state that it has recorded."""
        now = notification.ended or self._now()
        jobs: list[SubjectFacts] = []
        for subject in notification.subjects:
            if notification.ended:
                definition = self._mirror.definitions.get(subject.name) if subject.outage.concerns_job else None
                job = SubjectFacts(subject, definition)
            else:
                job = refresher.current_facts(subject)
            job = job.with_check(self._checks)
            outage = visibility.redact_outage(subject.name, job.subject.outage)
            if outage.cause and visibility.with_hidden_output([subject.name]):
                outage = replace(outage, cause="")
            jobs.append(replace(job, subject=replace(job.subject, outage=outage)))
        return MessageFacts(notification, tuple(jobs), now)


def redact_notification(notification: Notification, visibility: Visibility) -> Notification | None:
    """Return the notification with only the jobs that the caller may see; None if no job is left."""
    if visibility.unlimited:
        return notification
    subjects = tuple(one for one in notification.subjects if one.outage.concerns_job and visibility.sees(one.name))
    return replace(notification, subjects=subjects, more=0) if subjects else None


def _describe_notification(id: str, facts: MessageFacts) -> NotificationSchema:
    notification = facts.notification
    return NotificationSchema(
        id=id,
        channel=notification.channel,
        address=notification.address,
        made_at=format_rfc3339(notification.made),
        state=_delivery_state(notification, facts.now),
        ended_at=time_or_null(notification.ended),
        attempts=notification.attempts,
        next_attempt_at=None if notification.ended else time_or_null(notification.not_before or notification.made),
        error=notification.error,
        title=write_title(facts),
        reminder=notification.reminder,
        digest=notification.digest,
        subjects=[_describe_subject(job.subject, facts.occasion(job)) for job in facts.subjects],
        more=notification.more,
    )


def _delivery_state(notification: Notification, now: TimeNs) -> _Delivery:
    if notification.ended:
        return "sent" if notification.sent else "failed"
    return "held" if not notification.attempts and notification.not_before > now else "waiting"


def _describe_subject(subject: NotificationSubject, occasion: NotificationReason) -> SubjectSchema:
    outage = subject.outage
    return SubjectSchema(
        name=subject.name,
        problem=subject.problem,
        since=format_rfc3339(outage.since),
        ended_at=time_or_null(outage.ended),
        count=outage.count,
        group=outage.run_id,
        run_id=str(outage.run_id or ""),
        last_group=outage.last,
        last_run_id=str(outage.last or ""),
        node=outage.node,
        detail=outage.detail,
        cause=outage.cause,
        occasion=occasion,
        urgent=subject.urgent,
        flapping=subject.flapping is not None,
        instead_of=subject.instead_of,
        undelivered=subject.undelivered,
    )
