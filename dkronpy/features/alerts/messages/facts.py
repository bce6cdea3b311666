"""Defines the input from which an alert message is written. `gathering.py` collects it just before sending.

A notification has one *subject* for each job or cluster alarm that it is about."""

from __future__ import annotations

from collections.abc import Sequence
from enum import Enum, auto

import msgspec

from dkronpy.core.model.faults import HealthCheck, HealthChecks
from dkronpy.core.model.job import Edit, Job
from dkronpy.core.model.outage import Occasion, Problem
from dkronpy.core.model.runs.execution import Execution, State
from dkronpy.core.values.units import DurationNs, TimeNs
from dkronpy.features.alerts.model.notification import Notification, Subject


class Success(msgspec.Struct, frozen=True):
    """The newest execution that succeeded before an outage. `decided` is when the leader decided to start it."""

    decided: TimeNs
    node: str
    started: TimeNs
    finished: TimeNs


class JobChange(msgspec.Struct, frozen=True):
    """An edit of the job and the fields that it changed."""

    edit: Edit
    fields: tuple[str, ...]


class Presence(Enum):
    """The current status of a node whose absence caused an outage."""

    AWAY = auto()
    DRAINED = auto()
    BACK = auto()
    UNKNOWN = auto()


class JobFacts(msgspec.Struct, frozen=True):
    """The data about one job or alarm in a message. Every field but `subject` may be missing."""

    subject: Subject
    job: Job | None = None
    run: tuple[Execution, ...] = ()
    """The newest attempt on each node of the run that failed last, or the record of the fire that did not run."""
    output: str = ""
    """The last lines that the first failed execution wrote."""
    success: Success | None = None
    changes: tuple[JobChange, ...] | None = None
    """The job's edits since its last success, oldest first. None means that they are unknown."""
    next: TimeNs | None = None
    detailed: bool = False
    """Whether the output and the changes were gathered."""
    interval: DurationNs = 0
    """The time between the job's next two scheduled runs."""
    presence: Presence = Presence.UNKNOWN
    relapsed: bool = False
    """Whether the notification reports a recovery, but the job has failed again since."""
    blocked: tuple[str, ...] = ()
    """The dependent jobs that wait for this job, direct children first."""
    taken_by: str | None = None
    take_url: str = ""
    error_line: str = ""
    """The line of the first failed execution's output that says why it failed."""
    retry_cancelled: bool = False
    """Whether a retry never started or was replaced by a newer run. `run` then holds the attempt before it."""
    check: HealthCheck | None = None
    """The health check behind an alarm. It provides the text for the alarm's end."""

    def with_check(self, checks: HealthChecks) -> JobFacts:
        if self.subject.outage.of_job:
            return self
        return msgspec.structs.replace(self, check=checks.get(self.subject.name.partition("/")[0]))

    @property
    def failed(self) -> tuple[Execution, ...]:
        """The executions that did not succeed. Lost and missed executions come last."""
        failures = (execution for execution in self.run if not execution.success)
        return tuple(sorted(failures, key=lambda execution: execution.state in (State.LOST, State.MISSED)))

    @property
    def broken(self) -> bool:
        """Whether the subject is a job that does not work or that keeps failing and recovering."""
        subject = self.subject
        return subject.outage.of_job and subject.outage.problem is not Problem.UNUSUAL and not subject.ended

    @property
    def urgent(self) -> bool:
        """Whether the subject is an urgent job that is broken, and the message isn't just an acknowledgement."""
        return self.subject.urgent and self.broken and self.subject.occasion is not Occasion.TAKEN

    @property
    def may_be_taken(self) -> bool:
        return self.broken and self.job is not None and self.taken_by is None


class Facts(msgspec.Struct, frozen=True):
    """The data for one whole message: the stored notification, and the current state of its subjects."""

    notification: Notification
    jobs: tuple[JobFacts, ...]
    now: TimeNs
    public_url: str = ""
    complete: bool = True
    """Whether the history and the store answered."""

    @property
    def alone(self) -> JobFacts | None:
        """The message's only subject, or None if it has several."""
        return self.jobs[0] if len(self.jobs) == 1 and not self.notification.more else None

    @property
    def reassures(self) -> bool:
        """Whether the message only reports recoveries, and no failure that is new to the receiver."""
        return not self.notification.more and all(map(self._is_plain_recovery, self.jobs))

    def _is_plain_recovery(self, job: JobFacts) -> bool:
        subject = job.subject
        if not subject.ended or job.relapsed or subject.instead_of or subject.occasion is Occasion.CLOSED:
            return False
        if not subject.outage.of_job:
            return job.presence is not Presence.AWAY
        return self.is_known(job) or subject.flapping is not None

    def occasion(self, job: JobFacts) -> Occasion:
        """Return why the message mentions a subject. Releases up to 0.2.0 only mark a whole notification."""
        occasion = job.subject.occasion
        return Occasion.REMINDER if self.notification.reminder and occasion is Occasion.NEWS else occasion

    def is_known(self, job: JobFacts) -> bool:
        """Return whether the outage has ended, and an earlier message has notified the receiver of it."""
        outage = job.subject.outage
        return outage.ended > 0 and (outage.recovery_due > 0 or not self.occasion(job).is_first)


def topic(notification: Notification) -> str:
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
