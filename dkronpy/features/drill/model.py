"""A drill: a fault of the leader that somebody causes on purpose, and the job that probes the cluster meanwhile."""

from __future__ import annotations

from enum import StrEnum
from typing import Final

import msgspec

from dkronpy.core.model.job import Catchup, Job
from dkronpy.core.model.names import PROBE
from dkronpy.core.model.outage import Notify
from dkronpy.core.values.units import SECOND

# ---- The course of a drill. Times in ns.

RETURN: Final = 60 * SECOND
"""How long the server has to come back."""
AFTER: Final = 2 * SECOND
"""How long the drill continues once the server is back, because its return can do harm, too."""
SETTLING: Final = 30 * SECOND
"""How long the drill's last fires have to start."""


class DrillFault(StrEnum):
    """What happens to the leader's agent."""

    KILL = "kill"
    """SIGKILL."""
    FREEZE = "freeze"
    """SIGSTOP, and later SIGCONT."""


class Strike(msgspec.Struct, frozen=True):
    """What happens to `node`, the leader of `epoch`, `at` which time, and for how long it is `frozen`."""

    fault: DrillFault
    node: str
    epoch: int
    at: int
    frozen: int = 0

    @property
    def latest_end(self) -> int:
        """When the drill ends if the server does not come back."""
        return self.at + self.frozen + RETURN + AFTER


class Condition(msgspec.Struct, frozen=True, omit_defaults=True):
    """What a server says about itself, before and during a drill."""

    pid: int
    faults: tuple[str, ...] = ()
    supervisor: str = ""
    """What probably starts its agent again after a kill; empty if nothing is known to."""
    spared: str = ""
    """Why it has not carried out the last strike that it was asked for."""
    no_probe: str = ""
    """Why it can't run the probe."""
    awake: int = 0
    """When its agent started, or continued after a freeze."""
    ledger: tuple[int, ...] = ()
    """The fires of the probe that have run here, as their own processes have noted them."""


# ---- The probe: a job that fires every second. Its definition also holds the strike, so that every server knows the
# drill and no second one can begin.

LEDGER: Final = "ledger"
"""The file in the probe's directory on each server to which its runs append."""
PROBE_CONFIG: Final = {"shell": "true", "run_dir": "true", "command": f"echo $DKRON_FIRE_TIME >> ../{LEDGER}"}


def probe_for(strike: Strike, *, disabled: bool) -> Job:
    """Return the probe of a drill."""
    return Job(
        PROBE,
        schedule="* * * * * *",
        disabled=disabled,
        tags={"server": "true:1"},
        metadata={"drill": msgspec.json.encode(strike).decode()},
        executor="shell",
        executor_config=PROBE_CONFIG,
        expires_at=strike.latest_end,
        catchup=Catchup(window=strike.frozen + RETURN + SETTLING),
        notify=Notify(to=()),
        notes="`dkron drill` has created this job. It is deleted when the drill is over.",
    )


def strike_of(job: Job) -> Strike | None:
    """Return the strike in a probe; None for any other job."""
    try:
        return msgspec.json.decode(job.metadata.get("drill", ""), type=Strike) if job.name == PROBE else None
    except msgspec.DecodeError:
        return None
