"""What hosts report about the runs of external jobs."""

from __future__ import annotations

from typing import Final

import msgspec

from dkronpy.core.model.runs.execution import Usage
from dkronpy.core.values.units import SECOND

# ---- What hosts report about the runs of jobs that run elsewhere.


class HostReport(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """Everything that a host has reported about one run. Its key in the store contains the job and the id that the host
    gave the run. Times in ns, by the servers' clock.

    The server that receives the first report chooses the run's `group`. So it can store the run's output before a
    leader knows the run."""

    group: int
    at: int
    """When the first report arrived."""
    host: str = ""
    """Empty while only output has arrived."""
    started: int | None = None
    local: int = 0
    """When it started by the host's clock, if that is wrong. The host's cron follows that clock."""
    finished: int | None = None
    exit_code: int | None = None
    error: str = ""
    output_size: int = 0
    usage: Usage | None = None
    command: str = ""
    by: str = ""
    """The name of the token that reported it."""
    missed: int = 0
    """The group of the missed fire that the run makes up for, if the history has one; 0: none."""
    lost: str = ""
    """Why the run's end will never be reported; empty if it may be."""
    cause: str = ""
    """Why it failed, if other jobs may fail for that, too."""

    @property
    def success(self) -> bool:
        return self.finished is not None and self.exit_code == 0

    @property
    def failed(self) -> bool:
        return self.finished is not None and self.exit_code != 0

    def joined(self, other: HostReport) -> HostReport:
        """Return the report with what a later one adds. Both may describe the start or the end, in any order. The first
        report of the end counts."""
        if self.finished is not None:
            return self
        return msgspec.structs.replace(
            self if other.finished is None else other,
            group=self.group,
            at=self.at,
            host=self.host or other.host,
            started=other.started if self.started is None else self.started,
            local=self.local or other.local,
            command=self.command or other.command,
            by=self.by or other.by,
            missed=self.missed or other.missed,
            lost="" if other.finished is not None else self.lost or other.lost,
        )


# ---- Pings: requests without a token by which a job that runs elsewhere reports its start and end.

REPEATED: Final = 30 * SECOND
"""A ping that says again what the last one said within this time (ns) is a repetition: its sender got no answer."""
BY: Final = "ping"


class PingKey(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """The secret in the ping URL of one job. `since` in ns."""

    key: str
    since: int
    by: str = ""
    last: str = ""
    """The id of the newest run whose pings had no `rid`."""


class Ping(msgspec.Struct, frozen=True):
    """One ping. `at` in ns."""

    at: int
    host: str
    start: bool = False
    end: bool = False
    """If it is neither the start nor the end, it only adds output."""
    exit_code: int | None = None
    """None at the end: the run failed without an exit code."""
    size: int = 0
    """The number of bytes of output that it was sent with. Only the last ones may be kept."""

    def added_to(self, report: HostReport | None) -> HostReport | None:
        """Return what is known of the run after this ping. `report` is what was known before, if the ping belongs to a
        run that is known. Return None if the ping says nothing new."""
        if report is None:
            if not (self.start or self.end):
                return None
            report = HostReport(0, self.at, self.host, started=self.at if self.start else None, by=BY)
        elif self.start or report.finished is not None:
            return None
        report = msgspec.structs.replace(report, output_size=report.output_size + self.size)
        if not self.end:
            return report
        error = "its host reported a failure" if self.exit_code is None else ""
        return msgspec.structs.replace(report, finished=self.at, exit_code=self.exit_code, error=error)

    def begins(self, last: HostReport | None) -> bool:
        """Whether the ping belongs to a new run, and not to the job's `last` one."""
        if last is None or last.lost:
            return True
        if self.start:
            return last.finished is not None or self.at - (last.started or last.at) > REPEATED
        return last.finished is not None and (last.started is None or self.at - last.finished > REPEATED)
