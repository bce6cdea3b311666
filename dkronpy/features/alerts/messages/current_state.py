"""Brings the subjects of a notification up to date from the mirror, this server's in-memory copy of the store."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property

from msgspec.structs import replace

from dkronpy.cluster.node.reachability import PortReport
from dkronpy.core.model.job import Job
from dkronpy.core.model.job_state import JobState
from dkronpy.core.model.nodes.member import Member
from dkronpy.core.model.outage import NotificationReason, Outage, OutageKind
from dkronpy.core.values.units import TimeNs
from dkronpy.features.alerts.kinds import ALARMS, NOTIFICATIONS
from dkronpy.features.alerts.messages.facts import NodePresence, SubjectFacts
from dkronpy.features.alerts.model.notification import NotificationSubject
from dkronpy.features.alerts.store.caches import ActiveSilences
from dkronpy.storage.catalog.mirror import Mirror


@dataclass(eq=False, repr=False)
class SubjectRefresher:
    """Use a new instance for each message or response, because it caches the ended alarms."""

    _mirror: Mirror
    _members: Sequence[Member]
    _silences: ActiveSilences
    _closed_ports: Mapping[str, PortReport]

    def current_facts(self, subject: NotificationSubject) -> SubjectFacts:
        """Return the subject's state, with its job, its node's status, and who has acknowledged the failure."""
        mirror = self._mirror
        if not subject.outage.concerns_job:
            presence = _node_presence(subject.outage.node, None, mirror, self._members)
            return SubjectFacts(self._refresh_alarm(subject), presence=presence)
        state = mirror.states.get(subject.name)
        job = mirror.definitions.get(subject.name)
        if job is not None and _is_about_predecessor(subject, job, None if state is None else state.value.outage):
            return SubjectFacts(subject)
        relapsed = False
        if state is not None and (newest := state.value.outage) is not None and subject.has_outage:
            if not subject.ended:
                subject = _refresh_job(subject, newest, state.value)
            elif subject.occasion is not NotificationReason.CLOSED:
                relapsed = newest.is_broken()
        elif state is not None and subject.has_outage and not subject.ended:
            subject = _end_if_succeeded(subject, state.value)
        acknowledgement = self._silences.acknowledgement(subject.name, subject.stand_ins)
        acknowledged_by = None if acknowledgement is None else acknowledgement.by
        if subject.occasion is NotificationReason.TAKEN:
            acknowledged_by = subject.by
        presence = _node_presence(subject.outage.node, job, mirror, self._members)
        if (ports := self._closed_ports.get(subject.outage.node)) and ports.blocks_runs:
            presence = NodePresence.UNREACHABLE
        return SubjectFacts(subject, job, presence=presence, is_broken_again=relapsed, acknowledged_by=acknowledged_by)

    def _refresh_alarm(self, subject: NotificationSubject) -> NotificationSubject:
        outage = subject.outage
        if outage.ended or outage.problem is not OutageKind.FAULT:
            return subject
        stored = self._mirror.get(ALARMS, subject.name)
        if stored is not None and (alarm := stored.value).since == outage.since:
            return replace(subject, outage=replace(outage, ended=alarm.ended, detail=alarm.text, title=alarm.title))
        return replace(subject, outage=self._ended_alarms.get((subject.name, outage.since), outage))

    @cached_property
    def _ended_alarms(self) -> dict[tuple[str, TimeNs], Outage]:
        """The ended alarms by name and start time. Once an alarm is deleted, only notifications record its end."""
        return {
            (subject.name, subject.outage.since): subject.outage
            for notification in self._mirror.table(NOTIFICATIONS).values()
            for subject in notification.value.subjects
            if subject.outage.ended and subject.outage.problem is OutageKind.FAULT
        }


def _is_about_predecessor(subject: NotificationSubject, job: Job, newest: Outage | None) -> bool:
    """Return whether the subject is about a deleted job with the same name. The time alone doesn't show that, because a
    standby's copy of a job may have been created during its outage."""
    return subject.outage.due < job.created and (newest is None or newest.since != subject.outage.since)


def _end_if_succeeded(subject: NotificationSubject, state: JobState) -> NotificationSubject:
    """Mark the subject as ended if its job has succeeded since. The job's state has no outage that would show this,
    because disabling a job deletes its outage."""
    ended = state.last_success or 0
    if ended <= max(subject.outage.since, subject.outage.noticed):
        return subject
    flapping = subject.flapping and replace(subject.flapping, ended=ended)
    return replace(subject, outage=replace(subject.outage, ended=ended), flapping=flapping)


def _refresh_job(subject: NotificationSubject, newest: Outage, state: JobState) -> NotificationSubject:
    """Update a subject whose outage was open when the notification was created. `newest` is the latest outage."""
    outage = subject.outage
    flapping = subject.flapping
    if newest.since < outage.since:
        return subject
    if newest.problem is OutageKind.UNUSUAL and outage.problem is not OutageKind.UNUSUAL:  # unusual runs succeed
        newest = replace(outage, ended=outage.ended or newest.since)
    if flapping is not None and state.flapping is not None and state.flapping.since == flapping.since:
        flapping = state.flapping
    elif flapping is not None:
        flapping = replace(flapping, ended=newest.ended)
    # The subject keeps its own `recovery_due`, which says whether this particular receiver knew of the outage.
    return replace(subject, outage=replace(newest, recovery_due=outage.recovery_due), flapping=flapping)


def _node_presence(name: str, job: Job | None, mirror: Mirror, members: Iterable[Member]) -> NodePresence:
    member = next((member for member in members if member.name == name), None) if name else None
    if name in mirror.drains:
        return NodePresence.DRAINED if member is None or member.is_alive else NodePresence.DRAINED_AND_AWAY
    if member is None or (member.is_alive and job is not None and member.has_lost_executor(job.executor)):
        return NodePresence.UNKNOWN
    return NodePresence.BACK if member.is_alive else NodePresence.AWAY
