"""`python -m tests.support.faults.impatient FILE agent ...` runs an agent whose watchdog waits for seconds instead of
minutes. While FILE exists, the agent decides nothing if it leads. While FILE.deaf exists, its watch of etcd delivers
nothing."""

from __future__ import annotations

import sys
from pathlib import Path
from types import ModuleType
from typing import Final

from dkronpy.agent import status
from dkronpy.cli.main import main
from dkronpy.cluster.leader import leader
from dkronpy.core.planner.board import Board
from dkronpy.core.planner.step import Step
from dkronpy.features.alerts.routing import alarms as alarm_rounds
from dkronpy.features.alerts.watchdog import (
    alarms,
    cluster_faults,
    heartbeat,
    inquiry,
    node_faults,
    overdue_fires,
    standstill,
    watchdog,
)
from dkronpy.features.standby import health as standby_health
from dkronpy.storage.store import monitored
from tests.support.faults.held_back import hold_back

LASTING: Final = 10.0
"""Seconds after which a standstill is reported. A change of leader takes less, too."""
WAITS: Final[dict[ModuleType, dict[str, float]]] = {
    alarms: {"OVER": 2.0},
    cluster_faults: {"LASTING": 3.0, "HISTORY_AWAY": 3.0},
    heartbeat: {"HEARTBEAT_INTERVAL": 0.5, "SOON": 0.1},
    standby_health: {"LASTING": 3.0},
    inquiry: {"ROUND": 1.0, "TRIES": 30},  # gossip must notice a dead node first
    monitored: {"ROLL_CALL": 1.0},
    node_faults: {"CAUSE_KNOWN": 3.0},
    overdue_fires: {"LATE": 5_000_000_000},
    alarm_rounds: {"REBOOT": 0},
    status: {"DISK_INTERVAL": 0.5},
    standstill: {"LASTING": LASTING, "OBJECTION": 5.0, "TAKE_OVER": 60.0, "AGAIN": 2.0, "OVER": 2.0},
    watchdog: {
        "INTERVAL": 0.5,
        "IDLE": 3.0,
        "CALLED": 15.0,
        "LATE": 5_000_000_000,
    },
}


def hurry(file: Path) -> None:
    for module, waits in WAITS.items():
        for name, value in waits.items():
            assert hasattr(module, name), f"{module.__name__} has no {name}"
            setattr(module, name, value)
    hold_back(file.with_suffix(".deaf"))
    plan = leader.plan

    def planned(board: Board, now: int, most: int) -> Step | None:
        return None if file.exists() else plan(board, now, most)

    leader.plan = planned


if __name__ == "__main__":
    hurry(Path(sys.argv.pop(1)))
    sys.exit(main())
