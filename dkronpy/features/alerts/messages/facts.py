"""The facts from which a message is written."""

from __future__ import annotations

from collections.abc import Sequence
from enum import Enum, auto

import msgspec

from dkronpy.core.model.faults import HealthCheck, HealthChecks
from dkronpy.core.model.job import Edit, Job
from dkronpy.core.model.outage import Occasion, Problem
from dkronpy.core.model.runs.execution import Execution, State
from dkronpy.features.alerts.model.notification import Notification, Subject


class Success(msgspec.Struct, frozen=True):
    """The newest execution that succeeded before an outage. Times in ns."""

    decided: int
    node: str
    started: int
    finished: int


class JobChange(msgspec.Struct, frozen=True):
    """An edit of the job and the fields that it changed."""

    edit: Edit
    fields: tuple[str, ...]


class Presence(Enum):
    """What has become of the node that was away."""

    AWAY = auto()
    DRAINED = auto()
    BACK = auto()
    UNKNOWN = auto()


class JobFacts(msgspec.Struct, frozen=True):
    """What is known about one subject. Everything but the subject may be missing."""

    subject: Subject
    job: Job | None = None
    run: tuple[Execution, ...] = ()
    """The newest attempt on each node of the run that failed last, or the record of the fire that did not run."""
    output: str = ""
    """The last lines that the first failed execution wrote."""
    success: Success | None = None
    changes: tuple[JobChange, ...] | None = None
    """The edits since that success, oldest first; None: unknown."""
    next: int | None = None
    """The next fire (ns)."""
    detailed: bool = False
    """Whether the output and the changes were gathered."""
    interval: int = 0
    """The time (ns) between the next two fires."""
    presence: Presence = Presence.UNKNOWN
    """Of the outage's node."""
    relapsed: bool = False
    """Whether the trouble had ended, but the job is broken again by now."""
    blocked: tuple[str, ...] = ()
    """The jobs that don't run because of this one, the nearest first."""
    taken_by: str | None = None
    """Who has taken the failure; None if nobody has."""
    take_url: str = ""
    """A signed link that takes the failure."""
    error_line: str = ""
    """The line of the first failed execution's output that says why it failed."""
    retry_cancelled: bool = False
    """Whether `run` has an attempt in place of its retry, which never started or was replaced by a newer run."""
    check: HealthCheck | None = None
    """For an alarm: the health check that has the words for its end."""

    def with_check(self, checks: HealthChecks) -> JobFacts:
        if self.subject.outage.of_job:
            return self
        return msgspec.structs.replace(self, check=checks.get(self.subject.name.partition("/")[0]))

    @property
    def failed(self) -> tuple[Execution, ...]:
        """The executions that did not succeed. Those that failed by themselves come before those that lost their
        node."""
        failures = (execution for execution in self.run if not execution.success)
        return tuple(sorted(failures, key=lambda execution: execution.state in (State.LOST, State.MISSED)))

    @property
    def broken(self) -> bool:
        """Whether it is about a job that does not work, or that flaps."""
        subject = self.subject
        return subject.outage.of_job and subject.outage.problem is not Problem.UNUSUAL and not subject.ended

    @property
    def urgent(self) -> bool:
        """Whether it is worth waking people."""
        return self.subject.urgent and self.broken and self.subject.occasion is not Occasion.TAKEN

    @property
    def may_be_taken(self) -> bool:
        """Whether the job needs somebody, and has nobody."""
        return self.broken and self.job is not None and self.taken_by is None


class Facts(msgspec.Struct, frozen=True):
    """`jobs` has one entry per subject."""

    notification: Notification
    jobs: tuple[JobFacts, ...]
    now: int
    public_url: str = ""
    complete: bool = True
    """Whether the history and the store answered."""

    @property
    def alone(self) -> JobFacts | None:
        """The only subject; None if there are several."""
        return self.jobs[0] if len(self.jobs) == 1 and not self.notification.more else None

    @property
    def reassures(self) -> bool:
        """Whether the message only says that trouble is over, and has no failure that is new to the receiver."""
        return not self.notification.more and all(map(self._is_settled, self.jobs))

    def _is_settled(self, job: JobFacts) -> bool:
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
        """Whether an earlier message has told the receiver of an outage that has ended."""
        outage = job.subject.outage
        return outage.ended > 0 and (outage.recovery_due > 0 or not self.occasion(job).is_first)


def topic(notification: Notification) -> str:
    """Return what all subjects have in common: the job, the fault, the node or the cause. Empty if there is nothing."""
    subjects = notification.subjects
    if len(subjects) == 1 and not notification.more:
        return subjects[0].key
    if node := _common([subject.outage.node for subject in subjects]):
        return f"node {node}"
    cause = _common([subject.outage.cause for subject in subjects])
    return cause and f"cause {cause}"


def _common(texts: Sequence[str]) -> str:
    """Return the text if all are the same; else an empty one."""
    return texts[0] if len(set(texts)) == 1 else ""
