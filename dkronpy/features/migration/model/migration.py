"""Defines the record of a job's migration from another scheduler, and the messages to the driver of that scheduler.

A cutover moves the job from the old scheduler to this cluster, or back. One side runs the fires up to the cutover time,
and the other side runs the later ones."""

from collections.abc import Iterable
from enum import StrEnum
from typing import Annotated, Final

import msgspec
from msgspec.structs import replace
from pydantic import Field

from dkronpy.core.model.job import Job
from dkronpy.core.values.document import Document
from dkronpy.core.values.fields import CHOICE, MAX_MAP_ENTRIES, List, LongText, Text, TextMap
from dkronpy.core.values.units import TimeNs

# ---- The record of a migration.


class OldScheduler(StrEnum):
    """The kind of scheduler that a job comes from."""

    CRON = "cron"
    SYSTEMD = "systemd"
    KUBERNETES = "kubernetes"
    DKRON = "dkron"
    """Dkron, or another dkronpy cluster."""
    DSARI = "dsari"


class CronKind(StrEnum):
    """The kinds of cron, which read a crontab differently."""

    VIXIE = "vixie"
    """Debian's cron, cronie, and those of the BSDs."""
    BUSYBOX = "busybox"


Fingerprint = dict[str, str]
"""A checksum of each part of a job's definition in its old scheduler."""


class Counterpart(Document, frozen=True, gc=False, omit_defaults=True):
    """Identifies a migrated job in its old scheduler."""

    scheduler: Annotated[OldScheduler, CHOICE]
    name: Annotated[LongText, Field(min_length=1)]
    """The job's name in the old scheduler. For cron, this is the command as written in the crontab."""
    place: Text = ""
    """The crontab's path (empty: the crontab of `user`), the CronJob's namespace, Dkron's URL, or dsari's configuration
    directory."""
    user: Text = ""
    """For cron, the user who runs the command. For systemd, the user whose own timer it is."""
    schedule: LongText = ""
    """The schedule in the old scheduler's syntax."""
    nodes: Annotated[List[Text], Field(max_length=MAX_MAP_ENTRIES)] = ()
    """The nodes on whose machines the old scheduler runs. If empty, the job's tags select the nodes."""
    definition: TextMap = {}
    """Checksums of the parts of the old job's definition, as the import has read it. The cluster adds those that are
    missing when it first sees the old job."""

    @property
    def is_per_machine(self) -> bool:
        """Whether each machine has a scheduler of its own."""
        return self.scheduler not in (OldScheduler.DKRON, OldScheduler.KUBERNETES)


class Cutover(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """A pending cutover, which the user `by` requested at the time `asked`."""

    asked: TimeNs
    by: str = ""
    by_hand: bool = False
    """Whether the user stops or starts the old job manually, and then reports the cutover time."""
    nodes: tuple[str, ...] = ()
    """The nodes that must stop or resume the old job. The list is fixed when the job's fires begin to wait."""
    waiting: str = ""
    """The reason why the cutover has not ended yet."""
    resume_only: bool = False
    """Whether the job is a shadow already, and only its stopped counterpart has to be resumed. No fires wait."""


class Migration(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """Links a job to its counterpart from `since` on. While `Job.shadow` is true, the old scheduler runs the job."""

    counterpart: Counterpart
    since: TimeNs
    switch: Cutover | None = None
    cut: TimeNs = 0
    """The newest cutover time; 0 if the job was never cut over."""
    failure: str = ""
    """The reason why the newest cutover was cancelled."""
    user: str | None = None
    """The job's `su` when an administrator linked it to its counterpart; None if it ran no command, or if an earlier
    release has linked it. Later edits don't change whose job the counterpart is."""


# ---- What an old scheduler did.

OUTPUT_TAIL_CHARS: Final = 2000
"""How many characters of an old run's output are compared, from its end."""


class OldRun(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """A run that the old scheduler started on one machine, without its retries. Unknown fields are None."""

    started: TimeNs
    node: str = ""
    """The machine; "" if the scheduler doesn't name it."""
    fire: TimeNs | None = None
    """The time for which it was scheduled."""
    finished: TimeNs | None = None
    success: bool | None = None
    exit_code: int | None = None
    output: str | None = None
    running: bool = False
    """Whether it is known to be in flight."""


class StartCheck(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """Says whether the nodes here could start a job and its dependents."""

    obstacle: str = ""
    """Why one of them can't."""
    unchecked: str = ""
    """The nodes that have not checked it, as a list for users."""


class Observation(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """All runs of a job that its old scheduler started in (since, until], oldest first.

    `since` is later than was asked if the scheduler has no records from before. With a `problem`, nothing is known."""

    job: str
    since: TimeNs = 0
    until: TimeNs = 0
    runs: tuple[OldRun, ...] = ()
    node: str = ""
    """The machine, if each has a scheduler of its own."""
    timezone: str = ""
    """The time zone in which the old scheduler reads the schedule, if that is known."""
    absent: bool = False
    """Whether this scheduler doesn't have the job, neither active nor stopped."""
    problem: str = ""
    """Why the scheduler's records can't be read, and what helps."""
    stopped: bool = False
    """Whether this scheduler has the job, but doesn't run it any more."""
    changed: str = ""
    """What has changed in the job's definition there since its import, and what helps."""
    unrecorded: dict[str, Fingerprint] = {}
    """The fingerprints of the job and its dependents, if their counterparts lack parts of them."""
    start_check: StartCheck = StartCheck()
    """The leader adds this."""

    def on_node(self, node: str) -> Observation:
        """Return the observation and its runs under this name for their machine."""
        return replace(self, node=node, runs=tuple(replace(run, node=node) for run in self.runs))


# ---- Requests to the drivers of old schedulers, and their responses.


class DriverOperation(StrEnum):
    """An operation on jobs in an old scheduler."""

    OBSERVE = "observe"
    CHECK_STOP = "check_stop"
    """Say whether `stop` would work now."""
    STOP = "stop"
    CHECK_RESUME = "check_resume"
    RESUME = "resume"


class MigratingJob(msgspec.Struct, frozen=True):
    """A job in a request. `since` is the start of the period to observe, or in a cutover when fires began to wait."""

    job: Job
    counterpart: Counterpart
    since: TimeNs
    dependents: tuple[MigratingJob, ...] = ()
    """The jobs that run after it here, if its old scheduler has dependent jobs."""

    def observation(
        self, since: TimeNs, until: TimeNs, runs: Iterable[OldRun], timezone: str = "", *, stopped: bool = False
    ) -> Observation:
        """Return the requested part of the runs, given that the old scheduler's records cover (since, until]."""
        since = max(self.since, since)
        within = sorted((run for run in runs if since < run.started <= until), key=lambda run: run.started)
        return Observation(self.job.name, since, max(since, until), tuple(within), timezone=timezone, stopped=stopped)

    def absence(self, until: TimeNs) -> Observation:
        """Return the observation of a scheduler that doesn't have the job."""
        return Observation(self.job.name, self.since, max(self.since, until), absent=True)


class DriverRequest(msgspec.Struct, frozen=True):
    """Asks `node` to carry out an operation (`errand`) on some jobs (`subjects`) in their old schedulers."""

    errand: DriverOperation
    subjects: tuple[MigratingJob, ...]
    node: str = ""
    starts: tuple[Job, ...] = ()
    """The jobs for which the node checks whether it could start them."""
    env: dict[str, str] = {}
    """The variables that the servers give to these jobs."""


class CutoverResult(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """The result of stopping or resuming an old job, or of checking whether that would work. At most one of the fields
    after `job` is set; a check that passes sets none."""

    job: str
    cut: TimeNs = 0
    """The cutover time, on success. After a stop, the old scheduler has started the fires up to this time and starts no
    later one. After a resumption, it starts only the later ones."""
    absent: bool = False
    """This scheduler doesn't have the job."""
    refused: str = ""
    """The reason why the operation is impossible, with advice. The old scheduler is known to be unchanged."""
    waiting: str = ""
    """The reason why the operation is unfinished, or why its outcome is unknown. The leader repeats the request."""

    @classmethod
    def failure(cls, job: str, reason: str, refused: bool) -> CutoverResult:
        return cls(job, refused=reason) if refused else cls(job, waiting=reason)


class DriverResponse(msgspec.Struct, frozen=True, omit_defaults=True):
    """The response to a `DriverRequest`: for each job either an observation or a cutover result."""

    observations: tuple[Observation, ...] = ()
    switched: tuple[CutoverResult, ...] = ()
    obstacles: dict[str, str] | None = None
    """Why jobs among the request's `starts` can't start, by their names; None if the node has not checked them."""


def build_failure_response(request: DriverRequest, reason: str, *, refused: bool = False) -> DriverResponse:
    """Return the response that stands in for a request that was `refused`, or whose outcome is unknown."""
    names = [subject.job.name for subject in request.subjects]
    if request.errand is DriverOperation.OBSERVE:
        return DriverResponse(tuple(Observation(name, node=request.node, problem=reason) for name in names))
    return DriverResponse(switched=tuple(CutoverResult.failure(name, reason, refused) for name in names))
