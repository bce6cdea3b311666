"""Puts questions to old schedulers, through the nodes that can reach them."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from typing import TypeAlias

from dkronpy.model.job import Job
from dkronpy.model.member import Member
from dkronpy.model.moving import Counterpart, Findings, OldScheduler, Question
from dkronpy.planning.targeting import able, expected

Ask: TypeAlias = Callable[[Question], Awaitable[Findings]]
"""Has the question's node answer it, or this server if that is "". If that fails, the findings say why."""


def nodes_to_ask(job: Job, counterpart: Counterpart, members: Sequence[Member]) -> list[str]:
    """Return the nodes that reach a job's old schedulers, also those that are away. "" stands for this server."""
    if counterpart.nodes:
        return list(counterpart.nodes if counterpart.per_machine else counterpart.nodes[:1])
    if counterpart.scheduler is OldScheduler.DKRON:
        return [""]
    tagged = expected(job.tags, able(job, members))
    if counterpart.per_machine:
        return [member.name for member in tagged]
    return [member.name for member in sorted(tagged, key=lambda member: not member.alive)[:1]]
