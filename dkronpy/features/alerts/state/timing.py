"""When a failure is worth a message, and when it is morning."""

from __future__ import annotations

from typing import Final

from dkronpy.core.model.calendar import Blackout
from dkronpy.core.model.job import Job
from dkronpy.core.model.outage import SLOW, Outage, Problem
from dkronpy.core.schedule.zones import DAY as SECONDS_A_DAY
from dkronpy.core.schedule.zones import zone_or_utc
from dkronpy.core.values.units import DAY, MINUTE, SECOND
from dkronpy.features.alerts.state.silences import next_quiet, quiet_until

MORNING: Final = 9 * 3600
"""The second of the day for messages that are never urgent."""
SPACING: Final = 15 * MINUTE
"""The least time (ns) between two messages about one cause, and how long a job must stay well after a relapse."""


def is_ripe(job: Job, outage: Outage, now: int) -> bool:
    """Return whether an outage is as long as the job's `after` asks for. A number of failures doesn't delay what the
    next run won't mend: a run that hangs or waits, or a fire that can't start although no node is away."""
    notify, problems = job.notify, {outage.problem, outage.newest}
    cannot_start = Problem.MISSED in problems and not (outage.node or outage.blocked_by or job.external)
    stuck = not outage.ended and (cannot_start or outage.overdue or outage.problem in SLOW)
    lasted = not notify.patience or (outage.ended or now) >= outage.since + notify.patience
    return lasted and (stuck or outage.count >= notify.failures)


def morning(after: int, timezone: str, quiet: tuple[Blackout, ...] = ()) -> int:
    """Return the first morning (ns) from a time on. If a channel's quiet time ends within a day, that is just before
    its digest is sent."""
    end = quiet_until(quiet, after) or quiet_until(quiet, next_quiet(quiet, after) or after)
    if after < end <= after + DAY:
        return end - MINUTE
    here = zone_or_utc(timezone)
    local = here.to_local(after // SECOND)
    return here.to_utc(local + (MORNING - local) % SECONDS_A_DAY) * SECOND
