"""Counters and timings of a job's runs, for its metrics.

The counts are exact, because the commit that records the end of a run also writes them. It keeps the run's duration and
latency, too, until the history's digests include them.

Observations (a duration and a latency each) are numbered from 1. `Figures.recent` ends with number `observed`, and each
digest notes the number of the last observation that it includes. So none is counted twice or lost when a server
fails."""

from __future__ import annotations

import struct
from collections.abc import Iterator

import msgspec

from dkronpy.core.model.runs.execution import Usage

_PAIR = struct.Struct("<ff")
MAX_RECENT = 2000
"""The most observations that are kept individually while the history can't be written."""


class RunMark(msgspec.Struct, frozen=True, gc=False, array_like=True):
    """The execution of an earlier run, as later runs of the job see it in their environment. Times in ns."""

    id: str
    fire: int
    started: int | None
    finished: int
    exit_code: int | None
    usage: Usage | None = None
    external_id: str = ""
    """For a run that was imported: its id in the other system. Its node need not be a member."""


class Figures(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """The job's counters. `run_time` and `latency` are the sums (ns) of all observations."""

    origin: int = 0
    """When (ns) counting last restarted, because the job was created again or restored, or its history was deleted. 0:
    never."""
    changes: int = 0
    """The number of runs counted since `origin`. The figures with the larger (origin, changes) are newer."""
    timed_out: int = 0
    killed: int = 0
    lost: int = 0
    observed: int = 0
    run_time: int = 0
    latency: int = 0
    cpu: int = 0
    """The processor time (ns) of all runs for which it is known."""
    recent: bytes = b""
    """The newest observations, oldest first, in 8 bytes each."""

    @property
    def age(self) -> tuple[int, int]:
        """(origin, changes)."""
        return (self.origin, self.changes)

    @property
    def first_recent(self) -> int:
        """The number of the first observation in `recent`."""
        return self.observed - len(self.recent) // _PAIR.size + 1

    def recent_after(self, number: int) -> Iterator[tuple[float, float]]:
        """Yield the durations and latencies (seconds) in `recent` after observation `number`."""
        skipped = max(number + 1 - self.first_recent, 0)
        return _PAIR.iter_unpack(self.recent[skipped * _PAIR.size :])

    def observing(self, duration: int, latency: int, *, folded: int) -> Figures:
        """Return the figures with one more observation (ns). Observations up to number `folded` are dropped."""
        dropped = max(folded + 1 - self.first_recent, 0) * _PAIR.size
        recent = self.recent[dropped:] + _PAIR.pack(duration / 1e9, latency / 1e9)
        return msgspec.structs.replace(
            self,
            observed=self.observed + 1,
            run_time=self.run_time + duration,
            latency=self.latency + latency,
            recent=recent[-MAX_RECENT * _PAIR.size :],
        )

    def plus(self, new: Figures, old: Figures) -> Figures:
        """Return the figures with the runs by which others have grown from `old` to `new`."""
        sums = ("changes", "timed_out", "killed", "lost", "observed", "run_time", "latency", "cpu")
        grown = {name: getattr(self, name) + getattr(new, name) - getattr(old, name) for name in sums}
        recent = self.recent + b"".join(_PAIR.pack(*pair) for pair in new.recent_after(old.observed))
        return msgspec.structs.replace(self, recent=recent[-MAX_RECENT * _PAIR.size :], **grown)


class JobFigures(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """A job's figures in the history: the counts without `recent`, and the digests of all observations up to
    `figures.observed`."""

    job: str
    success: int
    failed: int
    figures: Figures
    last: RunMark | None = None
    """The run that ended last."""
    durations: bytes = b""
    latencies: bytes = b""
    dsari_name: str = ""
    """`Job.dsari_name`, because the reader of a history has no definitions."""
    shadow: bool = False
    """`Job.shadow`, for the same reason."""
