"""Collects the results of `dkron replay`: past decisions that this release would change, and unchecked decisions."""

from collections import Counter, defaultdict
from collections.abc import Callable
from dataclasses import dataclass, field
from enum import StrEnum
from typing import Final, NamedTuple

from dkronpy.core.values.units import TimeNs


class DecisionTopic(StrEnum):
    FIRE = "fire"
    OUTCOME = "outcome"
    QUEUE = "queue"
    RETRY = "retry"
    DEPENDENT = "dependent"


class Deviation(NamedTuple):
    """A decision that this release would make differently. `at` is when its run was due or triggered."""

    at: TimeNs
    job: str
    topic: DecisionTopic
    recorded: str
    replayed: str


class RecordingGap(StrEnum):
    """A lack of information that keeps a decision from being checked. `GAP_MESSAGES` explains each value."""

    NODES = "nodes"
    TIMING = "timing"
    CALENDAR = "calendar"
    GROUP = "group"
    ZONE = "zone"
    CLOCK = "clock"
    MERGED = "merged"
    WAIT = "wait"
    LATE = "late"
    PRUNED = "pruned"
    FORGOTTEN = "forgotten"
    UNDECIDED = "undecided"
    REQUEST = "request"
    APPROVAL = "approval"
    CHAIN = "chain"
    SAMPLED = "sampled"
    ELSEWHERE = "elsewhere"
    UNREADABLE = "unreadable"


GAP_MESSAGES: Final = {
    RecordingGap.NODES: "the outcome depends on which nodes were up, or on what a node answered",
    RecordingGap.TIMING: "the outcome depends on when the leader learned of a result, an edit or a pause",
    RecordingGap.CALENDAR: "the outcome fits only if a calendar was different then; a backup has more of its revisions",
    RecordingGap.GROUP: "the outcome fits only if a concurrency group had more places then",
    RecordingGap.ZONE: "the outcome fits only if the servers have another time zone than this machine: "
    "name it with --timezone",
    RecordingGap.CLOCK: "a clock was set back at about that time",
    RecordingGap.MERGED: "fires share a record, so only the first of them and their number were checked",
    RecordingGap.WAIT: "runs started late, and the record doesn't say whether they were queued; 0.1.0 never does",
    RecordingGap.LATE: "late runs took turns, or were held back by a pause, an exclusion, an edit or a restore",
    RecordingGap.PRUNED: "the outcome depends on runs that the history may no longer have",
    RecordingGap.FORGOTTEN: "fires before the oldest record were not compared, "
    "because the history may have dropped them",
    RecordingGap.UNDECIDED: "the newest fires and results are not recorded yet",
    RecordingGap.REQUEST: "runs were cancelled, or belong to a backfill, a rerun or a branch started by hand",
    RecordingGap.CHAIN: "the outcome depends on the other steps of the job's chain",
    RecordingGap.APPROVAL: "the outcome depends on whether and when somebody approved the run",
    RecordingGap.SAMPLED: "the outcome depends on how many runs of unrelated parents were waiting at an earlier step",
    RecordingGap.ELSEWHERE: "the job runs elsewhere",
    RecordingGap.UNREADABLE: "this release can't read a definition as the API shows it: replay a backup",
}
NEVER_CHECKED_TEXT: Final = (
    "the choice of nodes, when a server led, deleted jobs, what shadows would have done, how runs are ended, what "
    "executors do, the nodes' own settings and files, notifications, and whatever your roles hide"
)


@dataclass
class ReplayFindings:
    """`checked` counts the replayed decisions, and `gaps` the unchecked ones by job (0 if their number is unknown)."""

    deviations: list[Deviation] = field(default_factory=list[Deviation])
    checked: Counter[DecisionTopic] = field(default_factory=Counter[DecisionTopic])
    gaps: defaultdict[RecordingGap, Counter[str]] = field(default_factory=lambda: defaultdict(Counter))

    def add_agreement(self, topic: DecisionTopic, job: str, gap: RecordingGap | None = None) -> None:
        """Count a decision that came out as recorded. If that relied on a `gap`, count it as unchecked."""
        if gap is None:
            self.checked[topic] += 1
        else:
            self.add_unchecked(gap, job)

    def add_deviation(self, at: TimeNs, job: str, topic: DecisionTopic, recorded: str, replayed: str) -> None:
        self.checked[topic] += 1
        self.deviations.append(Deviation(at, job, topic, recorded, replayed))

    def add_unchecked(self, gap: RecordingGap, job: str, decisions: int = 1) -> None:
        self.gaps[gap][job] += decisions

    def discard_explained(self, gap: RecordingGap, explains: Callable[[Deviation], bool]) -> None:
        """Count the deviations that a gap explains as unchecked decisions instead."""
        deviations = self.deviations
        self.deviations = list[Deviation]()
        for deviation in deviations:
            if explains(deviation):
                self.checked[deviation.topic] -= 1
                self.add_unchecked(gap, deviation.job)
            else:
                self.deviations.append(deviation)
