"""The hosts' reports about runs that another scheduler has started."""

from collections import deque
from collections.abc import Mapping

from dkronpy.core.model.runs.external_runs import HostReport
from dkronpy.core.values.units import SECOND, TimeNs

EXTERNAL_RUN_RETENTION_NS = 120 * SECOND
"""How long a finished run of another scheduler stays in the store, where repeated or late reports can find it."""


class HostReportTable(dict[tuple[str, str], HostReport]):
    """The reports by job and by the host's id for the run."""

    def __init__(self, stored: Mapping[tuple[str, str], HostReport]) -> None:
        super().__init__(stored)
        self.unhandled = deque(sorted(self, key=lambda id: self[id].at))
        self.checks: deque[tuple[TimeNs, str, int, str]] = deque()
        """When to check each external run, as (time, job, run_id, id), the earliest first."""

    def add(self, job: str, id: str, report: HostReport) -> None:
        self[job, id] = report
        self.unhandled.append((job, id))

    def check_later(self, job: str, run_id: int, id: str, now: TimeNs) -> None:
        self.checks.append((now + EXTERNAL_RUN_RETENTION_NS, job, run_id, id))
