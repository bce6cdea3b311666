"""Defines the health checks for jobs that are migrated from other schedulers.

A cutover moves a job from its old scheduler to this cluster, or back. The job doesn't run until the cutover ends."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Final

from dkronpy.core.model.faults import ClusterCheck, Fault, HealthCheck, NodeCheck
from dkronpy.core.model.job import Job
from dkronpy.features.alerts.watchdog.cluster_faults import NAMED, NAMED_DOUBLED, sentences
from dkronpy.features.feature import Host
from dkronpy.features.migration.model.move import Move
from dkronpy.features.migration.store.comparisons import Comparisons
from dkronpy.features.migration.store.moves import moving_jobs
from dkronpy.features.migration.takeover import Successor
from dkronpy.util.plain_text import join_names

STUCK: Final = 120.0
FIRST_LOOK: Final = 10.0
"""The delay gives a new leader time to read the stored comparisons with the old schedulers."""


def migration_checks(host: Host, comparisons: Comparisons, takeover: Successor) -> list[HealthCheck]:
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
            probe=takeover.faults,
            one="{node} sees nodes that still run Dkron",
            several="Some nodes still run Dkron",
            repaired="No node runs Dkron any more",
            few=1,
        ),
    ]


def switch_faults(migrations: Iterable[tuple[Job, Move]]) -> dict[str, Fault]:
    """Return a fault if any job's fires are waiting for a cutover to end."""
    stuck = [
        f"{job.name}: {'it waits for --done' if cutover.by_hand else cutover.waiting or 'no answer yet'}"
        for job, migration in migrations
        if job.waits and (cutover := migration.switch) is not None
    ]
    if not stuck:
        return {}
    advice = "Their fires wait. If that can't be repaired, end the switch with --by-hand and --done."
    details = f"{sentences(stuck[:NAMED])} {advice}"
    return {"switch": Fault("Jobs are stuck between two schedulers.", details, STUCK, live=True)}


def doubled_jobs(names: Sequence[str]) -> Fault:
    """Return the fault for jobs that their old schedulers still run after the cutover."""
    return Fault(
        "Jobs run twice: here and at their old scheduler.",
        f"It runs these again, although they were taken from it: {join_names(names, NAMED_DOUBLED)}. Stop them there, and "
        "in any tool that writes its configuration. This ends when a later fire has run only here. "
        f"To see where and when: dkron compare {names[0]}",
        FIRST_LOOK,
        live=True,
    )
