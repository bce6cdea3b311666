"""The deleted jobs whose histories have yet to be deleted, each up to a time."""

import heapq
from collections import OrderedDict

from dkronpy.core.model.runs.execution import DEFAULT_EPHEMERAL_RETENTION_NS
from dkronpy.core.values.units import DurationNs, TimeNs

MAX_EXPIRIES_PER_BATCH = 2000
"""After an outage, the results of all finished one-time jobs have expired. Handling them at once would delay runs."""


class PurgeTable:
    def __init__(self) -> None:
        self.due: dict[str, TimeNs] = {}
        """The purges that the next plan has to look at."""
        self.kept: OrderedDict[str, TimeNs] = OrderedDict()
        """Those of ephemeral jobs whose results can still be read, oldest first."""
        self.ephemeral_retention: DurationNs = DEFAULT_EPHEMERAL_RETENTION_NS
        """How long they can be read. The leader takes this from its settings."""
        self._postponed: dict[str, TimeNs] = {}
        self._resume_times: list[tuple[TimeNs, str]] = []

    def until(self, name: str) -> TimeNs | None:
        """Return the time up to which the history under this name has yet to be deleted, if any."""
        return self.due.get(name) or self._postponed.get(name) or self.kept.get(name)

    def add(self, name: str, until: TimeNs, *, is_kept: bool) -> None:
        for purges in (self.due, self._postponed, self.kept):
            purges.pop(name, None)
        (self.kept if is_kept else self.due)[name] = until

    def postpone(self, name: str, until: TimeNs, *, resume_at: TimeNs | None = None) -> None:
        """Let a due purge wait for `resume`, or for a time."""
        del self.due[name]
        self._postponed[name] = until
        if resume_at is not None:
            heapq.heappush(self._resume_times, (resume_at, name))

    def resume(self, name: str) -> None:
        if name in self._postponed:
            self.due[name] = self._postponed.pop(name)

    def advance(self, now: TimeNs) -> None:
        """Make the purges due whose time has come."""
        for _ in range(MAX_EXPIRIES_PER_BATCH):
            if not self.kept or next(iter(self.kept.values())) + self.ephemeral_retention > now:
                break
            name, until = self.kept.popitem(last=False)
            self.due[name] = until
        while self._resume_times and self._resume_times[0][0] <= now:
            self.resume(heapq.heappop(self._resume_times)[1])
