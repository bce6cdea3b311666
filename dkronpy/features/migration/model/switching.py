"""Switches a job between this cluster and its old scheduler, so that each fire runs on one side.

The two sides can't change at the same moment. So the job first gets a revision under which its fires wait. Then the old
scheduler is stopped or resumed, and says where that has cut. Backdated revisions give the fires that have waited to
their sides, and the leader decides them as after any edit that it has seen late."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final

import msgspec
from msgspec.structs import replace

from dkronpy.core.model.job import Catchup, CatchupPolicy, Concurrency, Handover, Job, JobState
from dkronpy.core.model.nodes.member import Member
from dkronpy.core.planner.placement.targeting import able, matching
from dkronpy.core.planner.timing.backlog import fire_between
from dkronpy.core.values.units import SECOND
from dkronpy.features.migration.model.move import Switched

MARGIN: Final = 2 * SECOND
"""By how much (ns) the old scheduler's clock may be behind. It is only switched this long after the fires have begun to
wait, so that it has passed all fires that are decided here."""
QUIET: Final = 10 * SECOND
"""How long (ns) a switch should have until the job's next fire."""
LATE: Final = 86_400 * SECOND
"""How late (ns) a fire that has waited still runs, whatever the job's catch-up window."""
MAX_SIZE: Final = 60_000
"""The most bytes of a job that can be switched. One commit holds several revisions of it."""

# ---- Before the fires wait.


def refusal(job: Job, nodes: Sequence[Member], *, paused: bool) -> str:
    """Return why the job can't be switched, or "". `nodes` are those that take runs."""
    if len(msgspec.json.encode(job)) > MAX_SIZE:
        return f"its definition has more than {MAX_SIZE} bytes: move its script into a file"
    if not job.shadow or job.disabled:
        return ""
    if paused:
        return "scheduling is paused here, so nobody would run it: run dkron unpause first"
    if not matching(job.tags, able(job, nodes)):
        return "no live node here has its tags and can run it: start one, or change its tags"
    return ""


def postponement(job: Job, now: int, *, in_flight: bool) -> str:
    """Return why this is a bad moment for a switch, or "". `in_flight` says whether a run is in flight here."""
    if in_flight and not job.may_overlap:
        return "a run is in flight here, and the job does not allow overlap"
    fire = fire_between(job, now, now + QUIET)
    if fire is not None and fire_between(job, fire, fire + 2 * QUIET) is None:
        return "it is about to fire"
    return ""


# ---- While they wait.


def waiting_revision(job: Job, now: int) -> Job:
    """Return the revision under which the job's fires wait."""
    return replace(job, since=max(now, job.since + 1), handover=Handover(open=True))


def waiting_since(job: Job, state: JobState) -> int | None:
    """Return the time (ns) after which all fires of this revision wait; None until the leader has adopted it. It may
    have decided some more fires before it saw the revision."""
    return max((job.since, *state.settled)) if state.adopted == job.since else None


class Consensus(msgspec.Struct, frozen=True):
    """What the answers of all old schedulers of a job amount to. Without `refused` or `waiting`, `cuts` has the nodes
    that have the job."""

    cuts: dict[str, int] = {}
    refused: str = ""
    waiting: str = ""


def verdict(answers: Mapping[str, Switched], *, begun: bool) -> Consensus:
    """Combine the answers, by node. Once the switch has `begun`, a refusal only ends it if no other node may have
    carried it out."""
    present = {node: answer for node, answer in answers.items() if not answer.absent}
    if not present:
        where = f" on {', '.join(answers)}" if any(answers) else ""
        return Consensus(refused=f"the old scheduler{where} doesn't have the job: import it again, or use --by-hand")
    refused = _reason({node: answer.refused for node, answer in present.items()})
    waiting = _reason({node: answer.waiting for node, answer in present.items()})
    if refused and (not begun or all(answer.refused for answer in present.values())):
        return Consensus(refused=refused)
    if refused or waiting:
        return Consensus(waiting=refused or waiting)
    return Consensus({node: answer.cut for node, answer in present.items()})


def _reason(by_node: Mapping[str, str]) -> str:
    """Return the first reason with its node, and how many more nodes have one."""
    reasons = [f"{node}: {text}" if node and node not in text else text for node, text in by_node.items() if text]
    return "" if not reasons else reasons[0] if len(reasons) == 1 else f"{reasons[0]} (and {len(reasons) - 1} more)"


# ---- Afterwards.


def revisions(job: Job, cuts: Mapping[str, int], now: int) -> list[Job]:
    """Return the revisions that end a switch at `now` (ns), oldest first. `cuts` says where each node's old scheduler
    has cut; none may be later than `now`. Without cuts, the job stays on its side."""
    plain = replace(job, handover=None)
    last = replace(plain, shadow=job.shadow != bool(cuts), since=max(now, job.since + 2))
    if not job.waits:
        return [last]
    starts = sorted({job.since + 1, *(cut for cut in cuts.values() if job.since < cut < last.since)})
    owing = [
        _between(plain, start, cuts)
        for start, end in zip(starts, [*starts[1:], last.since], strict=True)
        if fire_between(plain, start, end + 1) is not None
    ]
    return [*owing, last]


def _between(job: Job, start: int, cuts: Mapping[str, int]) -> Job:
    """Return the revision for the fires from `start` to the next cut. They are late through no fault of the job, and
    come all at once. So they may be late, and wait for each other."""
    policy = CatchupPolicy.ALL if job.catchup.policy is CatchupPolicy.NONE else job.catchup.policy
    late = replace(
        job,
        since=start,
        handover=Handover(),
        catchup=Catchup(max(job.catchup.window, LATE), policy),
        concurrency=Concurrency.ALLOW if job.may_overlap else Concurrency.QUEUE,
    )
    switched = {node for node, cut in cuts.items() if cut <= start}
    if not switched or len(switched) == len(cuts):
        return replace(late, shadow=job.shadow != bool(switched))
    elsewhere = tuple(sorted(cuts.keys() - switched if job.shadow else switched))
    return replace(late, shadow=False, handover=Handover(elsewhere=elsewhere))
