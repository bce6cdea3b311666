"""Says when to ask the gate again about executions that it holds back. A new leader asks about all of them anyway."""

import heapq
from collections.abc import Iterator

from dkronpy.core.model.runs.execution import ExecutionKey
from dkronpy.core.values.units import TimeNs


class GateTimers:
    """One timer for each execution. A key with attempt 0 stands for all queued runs of its job."""

    def __init__(self) -> None:
        self._by_job: dict[str, dict[ExecutionKey, TimeNs]] = {}
        self._heap: list[tuple[TimeNs, ExecutionKey]] = []
        self._rules: object = None

    @property
    def next_time(self) -> TimeNs | None:
        return self._heap[0][0] if self._heap else None

    def set(self, key: ExecutionKey, time: TimeNs) -> None:
        times = self._by_job.setdefault(key.job, {})
        if times.get(key) != time:
            times[key] = time
            heapq.heappush(self._heap, (time, key))

    def expire_job(self, name: str) -> None:
        """Make the job's timers due, because it was edited."""
        for key in self._by_job.get(name, ()):
            self.set(key, 0)

    def take_due(self, now: TimeNs, rules: object) -> Iterator[ExecutionKey]:
        """Yield the keys whose time has come, or all if the `rules` differ from those of the last call."""
        if rules != self._rules:
            self._rules = rules
            for name in self._by_job:
                self.expire_job(name)
        while self._heap and self._heap[0][0] <= now:
            time, key = heapq.heappop(self._heap)
            if (times := self._by_job.get(key.job, {})).get(key) == time:
                del times[key]
                if not times:
                    del self._by_job[key.job]
                yield key
