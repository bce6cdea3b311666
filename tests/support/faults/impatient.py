"""`python -m tests.support.faults.impatient FILE agent ...` runs an agent whose watchdog waits for seconds instead of
minutes. While FILE exists, the agent decides nothing if it leads. While FILE.deaf exists, its watch of etcd delivers
nothing."""

import sys
from pathlib import Path
from types import ModuleType
from typing import Final

from dkronpy.agent import status
from dkronpy.cli.main import main
from dkronpy.cluster.leader import leader
from dkronpy.core.planner.batch import Batch
from dkronpy.core.planner.scheduler_state import SchedulerState
from dkronpy.features.alerts.routing import alarms as alarm_rounds
from dkronpy.features.alerts.watchdog import (
    alarms,
    cluster_faults,
    health_poller,
    heartbeat,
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
    alarms: {"RESOLVE_DELAY_SECONDS": 2.0},
    cluster_faults: {"ALARM_DELAY_SECONDS": 3.0, "HISTORY_ALARM_DELAY_SECONDS": 3.0},
    heartbeat: {"HEARTBEAT_INTERVAL_SECONDS": 0.5, "IDLE_POLL_INTERVAL_SECONDS": 0.1},
    standby_health: {"ALARM_DELAY_SECONDS": 3.0},
    health_poller: {
        "POLL_INTERVAL_SECONDS": 1.0,
        "UNREACHABLE_AFTER_FAILURES": 30,
    },  # gossip must notice a dead node first
    monitored: {"MEMBER_CHECK_INTERVAL_SECONDS": 1.0},
    node_faults: {"CAUSE_WAIT_SECONDS": 3.0},
    overdue_fires: {"MAX_DECISION_DELAY_NS": 5_000_000_000},
    alarm_rounds: {"REBOOT_GRACE_NS": 0},
    status: {"DISK_CHECK_INTERVAL_SECONDS": 0.5},
    standstill: {
        "REPORT_DELAY_SECONDS": LASTING,
        "OBJECTION_WAIT_SECONDS": 5.0,
        "BACKUP_SENDER_DELAY_SECONDS": 60.0,
        "RETRY_INTERVAL_SECONDS": 2.0,
        "RESOLVE_DELAY_SECONDS": 2.0,
    },
    watchdog: {
        "CHECK_INTERVAL_SECONDS": 0.5,
        "LEADER_IDLE_SECONDS": 3.0,
        "ISOLATION_EXPIRY_SECONDS": 15.0,
        "MAX_DECISION_DELAY_NS": 5_000_000_000,
    },
}


def hurry(file: Path) -> None:
    for module, waits in WAITS.items():
        for name, value in waits.items():
            assert hasattr(module, name), f"{module.__name__} has no {name}"
            setattr(module, name, value)
    hold_back(file.with_suffix(".deaf"))
    plan = leader.plan

    def planned(scheduler: SchedulerState, now: int, most: int) -> Batch | None:
        return None if file.exists() else plan(scheduler, now, most)

    leader.plan = planned


if __name__ == "__main__":
    hurry(Path(sys.argv.pop(1)))
    sys.exit(main())
