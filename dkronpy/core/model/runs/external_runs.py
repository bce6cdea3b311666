"""The records of external runs: runs that another scheduler, such as cron, starts and that their host reports."""

from typing import Final

import msgspec
from msgspec.structs import replace

from dkronpy.core.model.runs.execution import Usage
from dkronpy.core.values.units import SECOND, TimeNs


class HostReport(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """Everything that a host has reported about one run, stored under the job and the id that the host gave the run.
    Times follow the servers' clock.

    The server that receives the first report chooses `run_id`, the run's id in the cluster, so that it can store the
    run's output before the leader knows the run."""

    run_id: int = msgspec.field(name="group")
    at: TimeNs
    """When the first report arrived."""
    host: str = ""
    """Empty while only output has arrived."""
    started: TimeNs | None = None
    local: TimeNs = 0
    """The start time by the host's clock, if that clock is wrong. The host's cron follows that clock."""
    finished: TimeNs | None = None
    exit_code: int | None = None
    error: str = ""
    output_size: int = 0
    usage: Usage | None = None
    command: str = ""
    by: str = ""
    """The name of the token that reported the run."""
    missed: int = 0
    """If the run was already recorded as missed, the `run_id` of that record in the history, and otherwise 0."""
    lost: str = ""
    """If the run's end will never be reported, the reason for that."""
    cause: str = ""
    """A cause of the failure that other jobs may share."""

    @property
    def success(self) -> bool:
        return self.finished is not None and self.exit_code == 0

    @property
    def failed(self) -> bool:
        return self.finished is not None and self.exit_code != 0

    def merge(self, other: HostReport) -> HostReport:
        """Return the report with what a later one adds. Both may describe the start or the end, in any order. The first
        report of the end counts."""
        if self.finished is not None:
            return self
        return replace(
            self if other.finished is None else other,
            run_id=self.run_id,
            at=self.at,
            host=self.host or other.host,
            started=other.started if self.started is None else self.started,
            local=self.local or other.local,
            command=self.command or other.command,
            by=self.by or other.by,
            missed=self.missed or other.missed,
            lost="" if other.finished is not None else self.lost or other.lost,
        )


# ---- Pings: requests without a token by which an external job reports its start and end.

PING_RETRY_WINDOW_NS: Final = 30 * SECOND
"""A ping that repeats the previous one within this time counts as a retry by a sender that got no response."""
PING_REPORTER: Final = "ping"


class PingKey(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """The secret in the ping URL of one job."""

    key: str
    since: TimeNs
    by: str = ""
    last: str = ""
    """The id of the newest run whose pings did not name a run in the query parameter `rid`."""


class RunPing(msgspec.Struct, frozen=True):
    """One request to a job's ping URL. A ping that is neither the `start` nor the `end` only adds output."""

    at: TimeNs
    host: str
    start: bool = False
    end: bool = False
    exit_code: int | None = None
    """If this is None in the ping that ends a run, the run failed without an exit code."""
    size: int = 0
    """The size of the output that came with the ping, in bytes. Only its end may have been kept."""

    def apply_to(self, report: HostReport | None) -> HostReport | None:
        """Return the run's report (None for a new run) updated with this ping, or None if the ping adds nothing."""
        if report is None:
            if not (self.start or self.end):
                return None
            report = HostReport(0, self.at, self.host, started=self.at if self.start else None, by=PING_REPORTER)
        elif self.start or report.finished is not None:
            return None
        report = replace(report, output_size=report.output_size + self.size)
        if not self.end:
            return report
        error = "its host reported a failure" if self.exit_code is None else ""
        return replace(report, finished=self.at, exit_code=self.exit_code, error=error)

    def begins_new_run(self, last: HostReport | None) -> bool:
        """Return whether the ping belongs to a new run, and not to the job's `last` one."""
        if last is None or last.lost:
            return True
        if self.start:
            return last.finished is not None or self.at - (last.started or last.at) > PING_RETRY_WINDOW_NS
        return last.finished is not None and (last.started is None or self.at - last.finished > PING_RETRY_WINDOW_NS)
