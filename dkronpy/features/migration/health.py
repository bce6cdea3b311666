"""The alarms about jobs that move here from other schedulers."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Final

from dkronpy.core.model.faults import ClusterCheck, Fault, HealthCheck, NodeCheck
from dkronpy.core.model.job import Job
from dkronpy.features.alerts.watchdog.cluster_faults import NAMED, NAMED_DOUBLED, sentences, some
from dkronpy.features.feature import Host
from dkronpy.features.migration.model.move import Move
from dkronpy.features.migration.store.comparisons import Comparisons
from dkronpy.features.migration.store.moves import moving_jobs
from dkronpy.features.migration.takeover import Successor

STUCK: Final = 120.0
FIRST_LOOK: Final = 10.0
"""Seconds within which a new leader has read the comparisons with the old schedulers."""


def migration_checks(host: Host, comparisons: Comparisons, successor: Successor) -> list[HealthCheck]:
    def running_twice() -> dict[str, Fault]:
        names = comparisons.running_twice() if host.leading() else ()  # only the leader has read the comparisons
        return {"twice": doubled_jobs(names)} if names else {}

    return [
        ClusterCheck(
            name="switch",
            probe=lambda: switch_faults(moving_jobs(host.mirror)),
            repaired="No job is stuck between two schedulers any more",
        ),
        ClusterCheck(
            name="twice",
            probe=running_twice,
            repaired="No job is seen to run twice any more",
        ),
        NodeCheck(
            name="dkron",
            probe=successor.faults,
            one="{node} sees nodes that still run Dkron",
            several="Some nodes still run Dkron",
            repaired="No node runs Dkron any more",
            few=1,
        ),
    ]


def switch_faults(moves: Iterable[tuple[Job, Move]]) -> dict[str, Fault]:
    """Return a fault while the fires of jobs wait for the end of a switch."""
    stuck = [
        f"{job.name}: {'it waits for --done' if move.switch.by_hand else move.switch.waiting or 'no answer yet'}"
        for job, move in moves
        if job.waits and move.switch is not None
    ]
    if not stuck:
        return {}
    advice = "Their fires wait. If that can't be repaired, end the switch with --by-hand and --done."
    details = f"{sentences(stuck[:NAMED])} {advice}"
    return {"switch": Fault("Jobs are stuck between two schedulers.", details, STUCK, live=True)}


def doubled_jobs(names: Sequence[str]) -> Fault:
    """Return the fault that the old schedulers still run these jobs, which were taken from them."""
    return Fault(
        "Jobs run twice: here and at their old scheduler.",
        f"It runs these again, although they were taken from it: {some(names, NAMED_DOUBLED)}. Stop them there, and "
        "in any tool that writes its configuration. This ends when a later fire has run only here. "
        f"To see where and when: dkron compare {names[0]}",
        FIRST_LOOK,
        live=True,
    )
