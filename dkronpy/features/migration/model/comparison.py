"""Defines the stored state of the comparison between a migrated job and the same job in its old scheduler.

The `compare` package matches this cluster's fires with the old scheduler's runs. "Here" means this cluster and "there"
the old scheduler. The cutover is the moment when the job changes schedulers."""

from enum import StrEnum

import msgspec

from dkronpy.core.values.units import DurationNs, TimeNs

# ---- Differences.


class MismatchKind(StrEnum):
    """How the two sides differ."""

    ONLY_THERE = "only_there"
    ONLY_HERE = "only_here"
    EARLIER = "earlier"
    """The old scheduler ran the fire before its time here."""
    LATER = "later"
    """The old scheduler ran the fire after its time here."""
    TWICE = "twice"
    """After a cutover, both sides ran the fire."""
    MISSED = "missed"
    """After a cutover, neither side ran the fire."""
    EXIT_CODE = "exit_code"
    OUTPUT = "output"
    DEFINITION = "definition"
    """The job's definition in the old scheduler is not the one that was imported."""
    FAILURE = "failure"
    """The job doesn't work here."""


class MismatchCause(StrEnum):
    """The likely cause of a difference."""

    UNKNOWN = "unknown"
    """No other cause fits, as when someone starts a run manually. See the old scheduler's log."""
    TIME_ZONE = "time_zone"
    """The runs are shifted by whole hours, or by the offset between two zones. Set the job's `timezone`."""
    CLOCK_CHANGE = "clock_change"
    """The run was within an hour of a daylight saving change. Accept that, or move the job out of that hour."""
    DAY = "day"
    """The job runs at the same time on different days. Check the schedule's day of the month and weekday."""
    OVERLAP = "overlap"
    """An earlier run was in progress, and only one scheduler allows overlap. Check `concurrency`."""
    NODE_MISSING_HERE = "node_missing_here"
    """The old job runs on a machine that dkronpy would not use. Start its agent, or check `tags`."""
    NODE_MISSING_THERE = "node_missing_there"
    """The job selects a node whose machine doesn't run the old job. Narrow `tags`."""
    INTERVAL = "interval"
    """The intervals differ, or the old scheduler counts from the end of a run."""
    SPREAD = "spread"
    """The job's `spread` delays its runs. Remove it, or accept the difference."""
    RANDOM_DELAY = "random_delay"
    """The old scheduler adds a random delay. Remove it, or accept the difference."""
    CALENDAR = "calendar"
    """A calendar or blackout excludes the time in dkronpy."""
    PAUSE = "pause"
    """dkronpy was paused. Shadows start nothing, so they need no pause."""
    DISABLED_HERE = "disabled_here"
    """The job is disabled in dkronpy, or the time is outside `starts_at` and `expires_at`."""
    DOWN_HERE = "down_here"
    """dkronpy handled the fire too late, for example after an outage. Check `catchup`."""
    DOWN_THERE = "down_there"
    """The old scheduler was down, or its job is disabled or has changed."""
    SCHEDULE = "schedule"
    """The schedules differ. Correct the job, or import it again."""
    GONE = "gone"
    """The old scheduler no longer has the job. Import again, or delete the job."""
    STILL_ACTIVE = "still_active"
    """The old scheduler still runs the job after the cutover. Stop the old job, or roll back."""
    ENVIRONMENT = "environment"
    """The exit code or output differs. Compare the user, directory and environment."""
    CHANGED_THERE = "changed_there"
    """The old job or a dependent has changed since the import. Import it again with `--shadow --replace`."""
    CANNOT_START = "cannot_start"
    """A node lacks the user, directory or program of the job or a dependent."""
    FAILS_HERE = "fails_here"
    """The latest run of the job or a dependent failed after the cutover. Fix the job, or roll back."""


class Mismatch(msgspec.Struct, frozen=True, gc=False, array_like=True):
    """A difference at a fire here, or at a run that only the old scheduler had."""

    at: TimeNs
    kind: MismatchKind
    cause: MismatchCause
    node: str = ""
    offset: DurationNs = 0
    """How much later the old scheduler runs the fire; 0 if unknown."""
    detail: str = ""
    """The nodes, time zone or exit codes to name in the message for users."""


class ComparisonRemark(StrEnum):
    """An observation that is shown to the user, but doesn't count as a difference."""

    INTERVAL = "interval"
    RANDOM_DELAY = "random_delay"
    OVERLAP = "overlap"
    OUTPUT_TIMES = "output_times"
    OUTPUT_VARIES = "output_varies"


class ComparisonCounts(msgspec.Struct, omit_defaults=True):
    """Counts agreements and differences. The fields from `only_there` on are named after `MismatchKind`."""

    both: int = 0
    once: int = 0
    """Fires after a cutover that exactly one side ran."""
    results: int = 0
    """Runs whose results were compared."""
    only_there: int = 0
    only_here: int = 0
    earlier: int = 0
    later: int = 0
    twice: int = 0
    missed: int = 0
    exit_code: int = 0
    output: int = 0

    def count(self, kind: MismatchKind) -> None:
        setattr(self, kind, getattr(self, kind) + 1)


# ---- Undecided fires and runs, which are carried over to the next observation.


class FireRole(StrEnum):
    """What happened to a fire here, and what the old scheduler is therefore expected to do."""

    SHADOW = "shadow"
    """The fire was only recorded here, and should run there."""
    BESIDE = "beside"
    """The fire ran here and should also run there, because the job was never cut over."""
    TAKEN = "taken"
    """The fire ran here after the cutover, and must not run there."""
    IDLE = "idle"
    """The fire was skipped or missed here, or would have been."""
    UNRECORDED = "unrecorded"
    """This cluster has no record of the fire."""


class OpenFire(msgspec.Struct, gc=False, omit_defaults=True):
    """A fire for which a run of the old scheduler may still come."""

    at: TimeNs
    role: FireRole
    reason: str = ""
    """For the role `IDLE`, the reason why the fire did not run."""
    nodes: tuple[str, ...] = ()
    """The fire's nodes here, if they are known and the old scheduler spans several machines."""
    seen: tuple[str, ...] = ()
    """The nodes on which the old scheduler has run it."""
    overlapped: bool = False
    """Whether an earlier run was in flight there."""


class OldStart(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """A run of the old scheduler. `finished` is 0 while it is in flight."""

    started: TimeNs
    node: str = ""
    finished: TimeNs = 0


class AwaitedResult(msgspec.Struct, frozen=True, gc=False, array_like=True):
    """A run here whose result is yet to be compared with the old run that began at `started`. If `started` is 0, the
    result is compared with the old scheduler's last results."""

    fire: TimeNs
    started: TimeNs
    node: str


class RunDigest(msgspec.Struct, frozen=True, gc=False, array_like=True):
    """A run's result, with checksums of its `exact` output and of the output without timestamps. None means unknown."""

    started: TimeNs
    success: bool | None
    exit_code: int | None
    exact: int | None
    timeless: int | None


class ObservationGap(msgspec.Struct, frozen=True, gc=False, array_like=True):
    """A period that ends at `until`, for which one of the sides has no records."""

    until: TimeNs
    length: DurationNs


# ---- The record.


class MachineComparison(msgspec.Struct, omit_defaults=True):
    """The comparison with the old scheduler of one machine, up to `until`. The records have no gap since `start`."""

    until: TimeNs
    start: TimeNs = 0
    gaps: list[ObservationGap] = []
    looked: TimeNs = 0
    """The time of the last observation, even if it reported a problem."""
    problem: str = ""
    changed: str = ""
    """What had changed in the job's definition at the last poll."""
    timezone: str = ""
    absent: bool = False
    """Whether the old scheduler lacked the job at the last observation."""
    stopped: bool = False
    """Whether the old scheduler had the job at the last observation, but did not run it any more."""
    present: bool = False
    """Whether this scheduler has ever had the job."""
    copied: bool = False
    """Whether the newest records came from a log file that a user uploaded."""
    named: bool = False
    """Whether a fire here has ever targeted a node with this machine's name."""

    tally: ComparisonCounts = msgspec.field(default_factory=ComparisonCounts)
    delays: tuple[DurationNs, DurationNs] | None = None
    """The shortest and the longest start delay of the old runs that matched a fire."""
    offset: DurationNs = 0
    """The offset of the newest mismatch of the kind `EARLIER` or `LATER`."""
    matched: TimeNs = 0
    """The newest fire on which the sides agree."""
    differed: TimeNs = 0
    """The time of the newest difference, apart from `lone`."""
    remarks: list[ComparisonRemark] = []

    previous: TimeNs = 0
    """The newest fire."""
    fires: list[OpenFire] = []
    runs: list[OldStart] = []
    """Runs whose fire may still come."""
    lone: list[Mismatch] = []
    """Unmatched fires and runs. They aren't counted yet: two of them may be one fire that ran earlier or later."""
    flights: list[OldStart] = []
    """Runs that may still be in flight."""
    ended: TimeNs = 0
    """The latest end of a run that is no longer in `flights`."""
    queued: bool = False
    """Whether a fire came due while an old run was in flight, and the old scheduler has started no run since."""
    awaited: list[AwaitedResult] = []
    last_results: list[RunDigest] = []
    first_runs: int = 0
    """The number of runs since the cutover that were picked for comparison with `last_results`."""

    def add_remark(self, remark: ComparisonRemark) -> None:
        self.remarks = sorted({*self.remarks, remark})


class OutputPair(msgspec.Struct, frozen=True, gc=False):
    """The ends of two outputs that are not the same."""

    fire: TimeNs
    there: str
    here: str


class ComparisonRecord(msgspec.Struct, omit_defaults=True):
    """The stored comparison of one job. `since` equals `Migration.since`, unless the record is out of date."""

    since: TimeNs
    lanes: dict[str, MachineComparison] = {}
    """The comparisons by machine name. A scheduler that spans machines, such as Kubernetes, has the key ""."""
    mismatches: list[Mismatch] = []
    """The newest differences on all machines, oldest first."""
    nodes: tuple[str, ...] = ()
    """The nodes of the newest fire that had any."""
    nodes_at: TimeNs = 0
    revision: TimeNs = 0
    """The `since` of the newest revision of the job that was compared."""
    timing: int = 0
    """A checksum of the fields that decide when and where the job runs."""
    edited: TimeNs = 0
    """The time at which `timing` last changed."""
    last_output: str = ""
    """The end of the newest output there."""
    outputs: OutputPair | None = None
    """The newest outputs that were not the same."""
    obstacle: str = ""
    """Why a node here could not start the job or one of its dependents at the last poll."""
    unchecked: str = ""
    """The nodes that did not check that."""
    crowded: bool = False
    """Whether there are more machines than the record has room for."""
