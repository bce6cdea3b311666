"""Counts unfinished work by its owner, so that one host or job that hangs can't use up the room of all others."""

from collections import Counter
from collections.abc import Hashable

from dkronpy.core.model.job import Job
from dkronpy.core.options.http import HOST_LIMIT_OPTION
from dkronpy.util.net.urls import host_of


def destination_of(job: Job) -> str:
    """Return the owner of the job's runs in flight: the host of an `http` job, or else the job itself."""
    if job.executor != "http":
        return job.name
    host = host_of(job.executor_config.get("url", ""))
    # On a node, calls without a limit don't wait behind the host's limited calls.
    return f"{host} (limited)" if HOST_LIMIT_OPTION in job.executor_config else host


class Shares:
    def __init__(self) -> None:
        self.total = 0
        self.by_owner = Counter[str]()
        self._entries: dict[Hashable, tuple[str, int]] = {}

    def put(self, key: Hashable, owner: str, amount: int = 1) -> None:
        self.remove(key)
        if amount:
            self._entries[key] = owner, amount
            self.by_owner[owner] += amount
            self.total += amount

    def remove(self, key: Hashable) -> None:
        if (entry := self._entries.pop(key, None)) is not None:
            owner, amount = entry
            self.total -= amount
            self.by_owner[owner] -= amount
            if not self.by_owner[owner]:
                del self.by_owner[owner]

    def has_room(self, owner: str, limit: int) -> bool:
        """An owner may hold as much as is still free. So one gets half of the limit, and two get a third each."""
        return self.by_owner[owner] < limit - self.total
