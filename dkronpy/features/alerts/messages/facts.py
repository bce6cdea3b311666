"""Defines the input from which an alert message is written. `gathering.py` collects it just before sending.

A notification has one *subject* for each job or cluster alarm that it is about."""

from collections.abc import Sequence
from enum import Enum, auto

import msgspec

from dkronpy.core.model.faults import HealthCheck, HealthChecks
from dkronpy.core.model.job import Edit, Job
from dkronpy.core.model.outage import NotificationReason, Outage, OutageKind
from dkronpy.core.model.runs.execution import Execution, ExecutionState, Reason
from dkronpy.core.values.units import DurationNs, TimeNs
from dkronpy.features.alerts.model.notification import Notification, NotificationSubject

_ROLLOUT_REASONS = (Reason.ROLLOUT, Reason.ROLLOUT_STOPPED, Reason.NODE_GONE)


class LastSuccess(msgspec.Struct, frozen=True):
    """The newest execution that succeeded before an outage. `decided` is when the leader decided to start it."""

    decided: TimeNs
    node: str
    started: TimeNs
    finished: TimeNs


class JobChange(msgspec.Struct, frozen=True):
    edit: Edit
    fields: tuple[str, ...]


class NodePresence(Enum):
    """The current status of a node whose absence caused an outage."""

    AWAY = auto()
    UNREACHABLE = auto()
    """The node is running, but gets no runs because its ports are closed."""
    DRAINED = auto()
    DRAINED_AND_AWAY = auto()
    BACK = auto()
    UNKNOWN = auto()


class SubjectFacts(msgspec.Struct, frozen=True):
    """The data about one job or alarm in a message. Every field but `subject` may be missing."""

    subject: NotificationSubject
    job: Job | None = None
    run: tuple[Execution, ...] = ()
    """The newest attempt on each node of the run that failed last, or the record of the fire that did not run."""
    output: str = ""
    """The last lines that the first failed execution wrote."""
    last_success: LastSuccess | None = None
    changes: tuple[JobChange, ...] | None = None
    """The job's edits since its last success, oldest first. None means that they are unknown."""
    next_fire: TimeNs | None = None
    has_details: bool = False
    """Whether the output and the changes were gathered."""
    interval: DurationNs = 0
    """The time between the job's next two scheduled runs."""
    presence: NodePresence = NodePresence.UNKNOWN
    is_broken_again: bool = False
    """Whether the notification reports a recovery, but the job has failed again since."""
    blocked_jobs: tuple[str, ...] = ()
    """The dependent jobs that wait for this job, direct children first."""
    acknowledged_by: str | None = None
    acknowledge_url: str = ""
    error_line: str = ""
    """The line of the first failed execution's output that says why it failed."""
    retry_cancelled: bool = False
    """Whether a retry never started or was replaced by a newer run. `run` then holds the attempt before it."""
    retry: Execution | None = None
    """A retry that has not ended, although the failure is reported. `run` then holds the attempt before it."""
    check: HealthCheck | None = None
    """The health check behind an alarm. It provides the text for the alarm's end."""

    @property
    def outage(self) -> Outage:
        return self.subject.outage

    def with_check(self, checks: HealthChecks) -> SubjectFacts:
        if self.outage.concerns_job:
            return self
        return msgspec.structs.replace(self, check=checks.get(self.subject.name.partition("/")[0]))

    @property
    def failed_executions(self) -> tuple[Execution, ...]:
        """The executions that did not succeed. Lost and missed executions come last. A rollout's nodes that have not
        had their turn are left out."""
        failures = (each for each in self.run if not (each.success or each.reason in _ROLLOUT_REASONS))
        if self.retry is not None:  # Other nodes may still be working.
            failures = (each for each in failures if each.state.is_final)
        return tuple(
            sorted(failures, key=lambda execution: execution.state in (ExecutionState.LOST, ExecutionState.MISSED))
        )

    @property
    def has_late_success(self) -> bool:
        """Whether the run was lost and has since reported success, which doesn't end the outage."""
        return self.is_broken and not self.failed_executions and any(execution.replaced for execution in self.run)

    @property
    def has_failed_for_past(self) -> bool:
        """Whether the failed run was for a past time, whose work is missing even if the job's newer runs succeed."""
        return not self.outage.mended_for and any(execution.is_for_past for execution in self.failed_executions)

    @property
    def is_broken(self) -> bool:
        """Whether the subject is a job that does not work or that keeps failing and recovering."""
        return self.outage.concerns_job and self.outage.problem is not OutageKind.UNUSUAL and not self.subject.ended

    @property
    def is_urgent(self) -> bool:
        """Whether the subject is an urgent job that is broken, and the message isn't just an acknowledgement."""
        return self.subject.urgent and self.is_broken and self.subject.occasion is not NotificationReason.TAKEN

    @property
    def can_be_acknowledged(self) -> bool:
        return self.is_broken and self.job is not None and self.acknowledged_by is None


class MessageFacts(msgspec.Struct, frozen=True):
    """The data for one whole message: the stored notification, and the current state of its subjects."""

    notification: Notification
    subjects: tuple[SubjectFacts, ...]
    now: TimeNs
    public_url: str = ""
    is_complete: bool = True
    """Whether the history and the store answered."""

    @property
    def only_subject(self) -> SubjectFacts | None:
        return self.subjects[0] if len(self.subjects) == 1 and not self.notification.more else None

    @property
    def is_all_clear(self) -> bool:
        """Whether the message only reports recoveries, and no failure that is new to the receiver."""
        return not self.notification.more and all(map(self._is_plain_recovery, self.subjects))

    def _is_plain_recovery(self, job: SubjectFacts) -> bool:
        subject = job.subject
        has_recovered = subject.ended and subject.occasion is not NotificationReason.CLOSED
        if not has_recovered or job.is_broken_again or subject.instead_of:
            return False
        if not subject.outage.concerns_job:
            return job.presence is not NodePresence.AWAY
        return self.was_outage_notified(job) or subject.flapping is not None

    def occasion(self, job: SubjectFacts) -> NotificationReason:
        """Return why the message mentions a subject. Releases up to 0.2.0 only mark a whole notification."""
        if self.notification.reminder and job.subject.occasion is NotificationReason.NEWS:
            return NotificationReason.REMINDER
        return job.subject.occasion

    def was_outage_notified(self, job: SubjectFacts) -> bool:
        """Return whether the outage has ended, and an earlier message has notified the receiver of it."""
        return job.outage.ended > 0 and (job.outage.recovery_due > 0 or not self.occasion(job).is_first)


def common_topic(notification: Notification) -> str:
    """Return the job, alarm, node or cause that all subjects share, or "". Mails are threaded by this topic."""
    subjects = notification.subjects
    if len(subjects) == 1 and not notification.more:
        return subjects[0].key
    if node := _shared_value([subject.outage.node for subject in subjects]):
        return f"node {node}"
    cause = _shared_value([subject.outage.cause for subject in subjects])
    return cause and f"cause {cause}"


def _shared_value(texts: Sequence[str]) -> str:
    """Return the text if all `texts` are equal, and "" otherwise."""
    return texts[0] if len(set(texts)) == 1 else ""
