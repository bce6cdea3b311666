"""What the store keeps of the comparison of a job with its old scheduler. Times in ns."""

from __future__ import annotations

from enum import StrEnum

import msgspec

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
    """After a switch, both sides ran the fire."""
    MISSED = "missed"
    """After a switch, neither side ran the fire."""
    EXIT_CODE = "exit_code"
    OUTPUT = "output"


class MismatchCause(StrEnum):
    """The likely cause of a difference."""

    UNKNOWN = "unknown"
    TIME_ZONE = "time_zone"
    CLOCK_CHANGE = "clock_change"
    DAY = "day"
    """The sides disagree about the day of the month or week."""
    OVERLAP = "overlap"
    NODE_MISSING_HERE = "node_missing_here"
    NODE_MISSING_THERE = "node_missing_there"
    INTERVAL = "interval"
    SPREAD = "spread"
    RANDOM_DELAY = "random_delay"
    CALENDAR = "calendar"
    PAUSE = "pause"
    DISABLED_HERE = "disabled_here"
    DOWN_HERE = "down_here"
    DOWN_THERE = "down_there"
    """The old scheduler was down, or the job is disabled there."""
    SCHEDULE = "schedule"
    GONE = "gone"
    """The old scheduler no longer has the job."""
    STILL_ACTIVE = "still_active"
    """The old scheduler runs a job that was taken from it."""
    ENVIRONMENT = "environment"
    """The command has another result here."""


class Mismatch(msgspec.Struct, frozen=True, gc=False, array_like=True):
    """A difference at a fire here, or at a run that only the old scheduler had."""

    at: int
    kind: MismatchKind
    cause: MismatchCause
    node: str = ""
    offset: int = 0
    """How much later the old scheduler runs it, if that is known."""
    detail: str = ""
    """What the sentence about the cause needs: nodes, time zones, exit codes."""


class Remark(StrEnum):
    """Something that is worth knowing, but is no difference."""

    INTERVAL = "interval"
    RANDOM_DELAY = "random_delay"
    OVERLAP = "overlap"
    OUTPUT_TIMES = "output_times"
    OUTPUT_VARIES = "output_varies"


class Tally(msgspec.Struct, omit_defaults=True):
    """How often each thing has happened. Apart from the first three, the names are those of `MismatchKind`."""

    both: int = 0
    once: int = 0
    """Fires after a switch that exactly one side ran."""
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


# ---- What is still undecided where the records end.


class FireRole(StrEnum):
    """What a fire here means for an old scheduler."""

    SHADOW = "shadow"
    """It would have run here, and should run there."""
    BESIDE = "beside"
    """It has run here, and should also run there, because the job was never switched."""
    TAKEN = "taken"
    """It has run here, and must not run there."""
    IDLE = "idle"
    """It would not have run here."""
    UNRECORDED = "unrecorded"
    """Nothing is known about it."""


class OpenFire(msgspec.Struct, gc=False, omit_defaults=True):
    """A fire for which a run of the old scheduler may still come."""

    at: int
    role: FireRole
    reason: str = ""
    """Why it is idle."""
    nodes: tuple[str, ...] = ()
    """Its nodes here, if they are known and the old scheduler has several."""
    seen: tuple[str, ...] = ()
    """The nodes on which the old scheduler has run it."""
    overlapped: bool = False
    """Whether an earlier run was in flight there."""


class OldStart(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """A run of the old scheduler. `finished` is 0 while it is in flight."""

    started: int
    node: str = ""
    finished: int = 0


class AwaitedResult(msgspec.Struct, frozen=True, gc=False, array_like=True):
    """A run here whose result is to be compared with that of the old run `started`. 0: with the last ones there."""

    fire: int
    started: int
    node: str


class RunDigest(msgspec.Struct, frozen=True, gc=False, array_like=True):
    """The result of a run, with checksums of its output as it is and without times. None: unknown."""

    started: int
    success: bool | None
    exit_code: int | None
    exact: int | None
    timeless: int | None


class Gap(msgspec.Struct, frozen=True, gc=False, array_like=True):
    """So much time before `until` has no records on one of the sides."""

    until: int
    length: int


# ---- The record.


class Lane(msgspec.Struct, omit_defaults=True):
    """The comparison with one old scheduler, up to `until`. Its records have no gap since `start`."""

    until: int
    start: int = 0
    gaps: list[Gap] = []
    looked: int = 0
    """When an observation last came, even one with a problem."""
    problem: str = ""
    timezone: str = ""
    absent: bool = False
    present: bool = False
    """Whether this scheduler has ever had the job."""
    copied: bool = False
    """Whether the newest records came from a file."""
    named: bool = False
    """Whether a fire here has ever had a node of this machine's name."""

    tally: Tally = msgspec.field(default_factory=Tally)
    delays: tuple[int, int] | None = None
    """The least and the most delay of the old runs that agree."""
    offset: int = 0
    """That of the newest fire that was earlier or later."""
    matched: int = 0
    """The newest fire on which the sides agree."""
    differed: int = 0
    """The time of the newest difference, apart from `lone`."""
    remarks: list[Remark] = []

    previous: int = 0
    """The newest fire."""
    fires: list[OpenFire] = []
    runs: list[OldStart] = []
    """Runs whose fire may still come."""
    lone: list[Mismatch] = []
    """Differences that are not counted yet, because they may be half of a fire that is earlier or later."""
    flights: list[OldStart] = []
    """Runs that may still be in flight."""
    ended: int = 0
    """When the newest of the other runs ended."""
    queued: bool = False
    """Whether the old scheduler has left out a fire since it last started a run, because that was in flight."""
    awaited: list[AwaitedResult] = []
    last_results: list[RunDigest] = []
    first_runs: int = 0
    """How many runs here have been awaited since the job was taken."""


class OutputPair(msgspec.Struct, frozen=True, gc=False):
    """The ends of two outputs that are not the same."""

    fire: int
    there: str
    here: str


class ComparisonRecord(msgspec.Struct, omit_defaults=True):
    """The comparison that began at `since`, which is that of the job's `Move`."""

    since: int
    lanes: dict[str, Lane] = {}
    """By machine; "" for a scheduler of many machines."""
    mismatches: list[Mismatch] = []
    """The newest differences of all lanes, oldest first."""
    nodes: tuple[str, ...] = ()
    """The nodes of the newest fire that had any."""
    nodes_at: int = 0
    revision: int = 0
    """The `since` of the newest revision of the job that was compared."""
    timing: int = 0
    """A checksum of what decides when and where that revision runs."""
    edited: int = 0
    """When that last changed."""
    last_output: str = ""
    """The end of the newest output there."""
    outputs: OutputPair | None = None
    """The newest outputs that were not the same."""
    crowded: bool = False
    """Whether there are more machines than the record has room for."""
