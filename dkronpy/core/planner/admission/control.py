"""The admission test: whether the cluster has room for another run of a job.

Work that has not started costs almost nothing. So when the cluster can't keep up, work waits in the fair queue instead
of piling up as runs."""

from enum import Enum, auto
from typing import Final

from dkronpy.core.model.job import Job
from dkronpy.core.planner.admission.fair_queue import Rank
from dkronpy.core.planner.admission.load import HEADROOM_FACTORS, Bottleneck, Load
from dkronpy.core.planner.admission.shares import Shares, destination_of
from dkronpy.core.planner.placement.targeting import CandidateNodes

MAX_RUNS_IN_FLIGHT: Final = 50_000
RESERVED_RUNS: Final = 1000
"""Each level of importance raises `MAX_RUNS_IN_FLIGHT` by this much."""
MAX_WAITING_DEPENDENTS: Final = 10_000
"""How many runs of dependent jobs may wait to start, including those whose parents are still running."""


class AdmissionResult(Enum):
    ADMITTED = auto()
    OVER_SHARE = auto()
    """Too many runs of the job, of its host or of its dependents are unfinished. That may last for hours."""


class AdmissionControl:
    def __init__(self, load: Load, destinations: Shares, waiting_dependents: Shares) -> None:
        self._load = load
        self._destinations = destinations
        self._waiting_dependents = waiting_dependents

    def admit(
        self, job: Job, candidates: CandidateNodes, rank: Rank, borrowed: Rank | None
    ) -> AdmissionResult | Bottleneck:
        """Return whether a new run of the job may start, or which part of the cluster has to catch up first. A
        `borrowed` rank gives the job headroom in those parts, but no larger share."""
        try:
            matches = candidates.for_job(job)
        except ValueError:  # The tags are invalid: see `find_nodes`.
            return AdmissionResult.ADMITTED
        if bottleneck := self._load.find_bottleneck(matches.in_session, matches.limit, (borrowed or rank).importance):
            return bottleneck
        return AdmissionResult.ADMITTED if self.has_share(job, rank.importance) else AdmissionResult.OVER_SHARE

    def has_share(self, job: Job, importance: int) -> bool:
        limit = MAX_RUNS_IN_FLIGHT + importance * RESERVED_RUNS
        # Below half of the limit, every destination has room.
        if 2 * self._destinations.total >= limit and not self._destinations.has_room(destination_of(job), limit):
            return False
        # Others can't take a job's equal share, or the steps of a chain would wait for each other.
        dependents = self._waiting_dependents
        limit = MAX_WAITING_DEPENDENTS * HEADROOM_FACTORS[importance]
        equal_share = max(limit // (len(dependents.by_owner) + 1), 1)
        return dependents.by_owner[job.name] < equal_share or dependents.has_room(job.name, limit)

    @property
    def has_too_many_runs(self) -> bool:
        """Whether a destination is at its limit, or a little below it because some runs have just ended."""
        largest = max(self._destinations.by_owner.values(), default=0)
        return largest + self._destinations.total >= 0.9 * MAX_RUNS_IN_FLIGHT
