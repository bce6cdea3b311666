"""The counters and timings of a job's runs, from which its metrics are made.

The counts are exact, because they are written in the commit that records the end of a run. That commit also stores an
observation (the run's duration and start latency), until the history has added it to its quantile digests.

Observations are numbered from 1. `RunStatistics.recent` ends with number `observed`, and each digest notes the last
number that it includes. So no observation is counted twice or lost when a server fails."""

import struct
from collections.abc import Iterator

import msgspec
from msgspec.structs import replace

from dkronpy.core.model.runs.execution import Usage
from dkronpy.core.values.units import DurationNs, TimeNs

_OBSERVATION_FORMAT = struct.Struct("<ff")
MAX_RECENT_OBSERVATIONS = 2000
"""The most observations that are kept individually while the history can't be written."""


class ExecutionSummary(msgspec.Struct, frozen=True, gc=False, array_like=True):
    """The execution of an earlier run, as later runs of the job see it in their environment."""

    id: str
    fire: TimeNs
    started: TimeNs | None
    finished: TimeNs
    exit_code: int | None
    usage: Usage | None = None
    external_id: str = ""
    """For a run that was imported: its id in the other system. Its node need not be a member."""


class RunStatistics(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """The job's counters. `run_time` and `latency` are the sums of all observations."""

    origin: TimeNs = 0
    """When the counters were last reset (the job was created again or restored, or its history deleted), or 0."""
    changes: int = 0
    """The number of runs counted since `origin`."""
    timed_out: int = 0
    killed: int = 0
    lost: int = 0
    observed: int = 0
    run_time: DurationNs = 0
    latency: DurationNs = 0
    cpu: DurationNs = 0
    """The processor time of all runs for which it is known."""
    recent: bytes = b""
    """The newest observations, oldest first, in 8 bytes each."""

    @property
    def version(self) -> tuple[int, int]:
        """A sort key that is larger for newer statistics."""
        return (self.origin, self.changes)

    @property
    def first_recent(self) -> int:
        """The number of the first observation in `recent`."""
        return self.observed - len(self.recent) // _OBSERVATION_FORMAT.size + 1

    def recent_after(self, number: int) -> Iterator[tuple[float, float]]:
        """Yield the durations and latencies (seconds) in `recent` after observation `number`."""
        skipped = max(number + 1 - self.first_recent, 0)
        return _OBSERVATION_FORMAT.iter_unpack(self.recent[skipped * _OBSERVATION_FORMAT.size :])

    def with_observation(self, duration: DurationNs, latency: DurationNs, *, digested: int) -> RunStatistics:
        """Return a copy with one more observation, and without the observations up to number `digested`."""
        dropped = max(digested + 1 - self.first_recent, 0) * _OBSERVATION_FORMAT.size
        recent = self.recent[dropped:] + _OBSERVATION_FORMAT.pack(duration / 1e9, latency / 1e9)
        return replace(
            self,
            observed=self.observed + 1,
            run_time=self.run_time + duration,
            latency=self.latency + latency,
            recent=recent[-MAX_RECENT_OBSERVATIONS * _OBSERVATION_FORMAT.size :],
        )

    def add_difference(self, new: RunStatistics, old: RunStatistics) -> RunStatistics:
        """Return a copy that also counts the runs which `new` includes and `old` does not."""
        counters = ("changes", "timed_out", "killed", "lost", "observed", "run_time", "latency", "cpu")
        totals = {name: getattr(self, name) + getattr(new, name) - getattr(old, name) for name in counters}
        recent = self.recent + b"".join(_OBSERVATION_FORMAT.pack(*pair) for pair in new.recent_after(old.observed))
        return replace(self, recent=recent[-MAX_RECENT_OBSERVATIONS * _OBSERVATION_FORMAT.size :], **totals)


class JobStatistics(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """A job's statistics in the history. `figures` has the counts, without `recent`. `durations` and `latencies` are
    the digests of all observations up to `figures.observed`."""

    job: str
    success: int
    failed: int
    figures: RunStatistics
    last: ExecutionSummary | None = None
    """The run that ended last."""
    durations: bytes = b""
    latencies: bytes = b""
    dsari_name: str = ""
    """A copy of `Job.dsari_name`, because a program that only reads the history has no job definitions."""
    shadow: bool = False
    """`Job.shadow`, for the same reason."""
    is_chain: bool = False
