"""Where a run goes, and the variables that it gets."""

from __future__ import annotations

import random
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property
from typing import Final

from dkronpy.core.model.job import Hash, Job, JobState
from dkronpy.core.model.nodes.member import Member, MemberStatus, selects_none, split_count, value_of
from dkronpy.core.model.runs.execution import OF_FIRES, Execution, Trigger, execution_id
from dkronpy.core.options.executors import BUILT_IN
from dkronpy.core.values.times import epoch_text, rfc3339

# ---- Picks the nodes for a run: those that have the job's tags, can run its executor, and whose limits allow it.

MAX_KEPT: Final = 10_000
"""For how many kinds of jobs the matching nodes are cached."""
ANYWHERE: Final = BUILT_IN | {""}
"""Executors for which any node will do. Without an executor, the node says what is wrong with the job."""
EXPECTED: Final = frozenset({MemberStatus.ALIVE, MemberStatus.FAILED})
"""States of nodes that are present or may come back. A node that left doesn't come back."""


def matching(tags: Mapping[str, str], members: Iterable[Member]) -> list[str]:
    """Return the sorted names of the alive members that have every tag. Without tags, all of them match."""
    return sorted(member.name for member in _with_tags(tags, members) if member.alive)


def expected(tags: Mapping[str, str], members: Iterable[Member]) -> list[Member]:
    """Return the members that have every tag and are present or may come back, sorted by name."""
    return sorted((member for member in _with_tags(tags, members) if member.status in EXPECTED), key=lambda m: m.name)


def able(job: Job, members: Iterable[Member]) -> Iterable[Member]:
    """Return the members that can run the job's executor, and whose limits allow the job."""
    executor, config = job.executor, job.executor_config
    having = members if executor in ANYWHERE else [member for member in members if member.can_run(executor)]
    return [member for member in having if member.limits is None or not member.refusal(executor, config)]


def _with_tags(tags: Mapping[str, str], members: Iterable[Member]) -> Iterable[Member]:
    if any(map(selects_none, tags.values())):
        return ()
    wanted = [(key, value_of(value)) for key, value in tags.items()]
    return (member for member in members if all(member.tags.get(key) == value for key, value in wanted))


@dataclass(frozen=True)
class MatchingNodes:
    """The nodes that match a set of tags, by sorted names."""

    alive: Sequence[str]
    """Alive by gossip and not drained."""
    in_session: Sequence[str]
    """Those of them that are in session with the leader."""
    absent: Sequence[tuple[str, str]]
    """The others that may come back, as (name, remark). The remark is for those that are only drained, or only lack the
    executor; it is empty for those that are out of contact or have failed."""
    limit: int
    """The number of nodes that the tags ask for."""
    refusing: Sequence[tuple[str, str]] = ()
    """The nodes whose limits forbid the job, as (name, reason). They are not among the others."""

    @cached_property
    def away(self) -> Sequence[str]:
        """The absent nodes, as messages name them."""
        return [f"{name} ({remark})" if remark else name for name, remark in self.absent]

    def pick(self, rng: random.Random, passed_over: Collection[str] = ()) -> list[str]:
        """Return the nodes for a run: all that are alive, or as many random ones as the tags ask for, preferably in
        session and not `passed_over`. Return none if no node is in session."""
        if not self.in_session or self.limit >= len(self.alive):
            return list(self.alive) if self.in_session else []
        best = [name for name in self.in_session if name not in passed_over] if passed_over else self.in_session
        if self.limit == 1:
            return [rng.choice(best or self.in_session)]
        picked = rng.sample(best, min(self.limit, len(best)))
        for names in (self.in_session, self.alive):
            if len(picked) < self.limit:
                others = [name for name in names if name not in picked]
                picked += rng.sample(others, min(self.limit - len(picked), len(others)))
        return sorted(picked)


class Candidates:
    """The nodes at one point in time. Jobs share the search for matching nodes if they have the same tags and
    executor, and the same values for the options that some node limits."""

    def __init__(
        self, members: Sequence[Member] = (), drained: Collection[str] = (), reachable: Collection[str] = ()
    ) -> None:
        self._members = members
        self._drained = frozenset(drained)
        self._reachable = frozenset(reachable)
        self._names = frozenset(member.name for member in members)
        self._limited = [member for member in members if member.limits is not None]
        self._options = sorted({option for one in members if one.limits is not None for option in one.limits.options})
        self._found: dict[tuple[object, ...], MatchingNodes] = {}

    def same(self, members: Sequence[Member], drained: Collection[str], reachable: Collection[str]) -> bool:
        """Return whether the nodes have not changed."""
        return (
            self._members == members and self._drained == frozenset(drained) and self._reachable == frozenset(reachable)
        )

    def knows(self, name: str) -> bool:
        """Return whether gossip knows a node of this name, in any state."""
        return name in self._names

    def of(self, job: Job) -> MatchingNodes:
        """Return the nodes for a job. Raises ValueError for an invalid count in its tags."""
        key: tuple[object, ...] = tuple(job.tags.items())
        if self._limited:
            key += (job.executor, *map(job.executor_config.get, self._options))
        elif job.executor not in ANYWHERE:
            key += (job.executor,)
        found = self._found.get(key)
        if found is None:
            counts = [count for _, count in map(split_count, job.tags.values()) if count is not None]
            if len(self._found) == MAX_KEPT:
                self._found.clear()
            found = self._found[key] = self._match(job, counts)
        return found

    def _match(self, job: Job, counts: Sequence[int]) -> MatchingNodes:
        alive: list[str] = []
        absent: list[tuple[str, str]] = []
        for member in sorted(_with_tags(job.tags, able(job, self._members)), key=lambda member: member.name):
            if member.alive and member.name not in self._drained:
                alive.append(member.name)
            if member.name in self._drained and member.status in EXPECTED:
                absent.append((member.name, "drained"))
            elif member.status in EXPECTED and not (member.alive and member.name in self._reachable):
                # Gossip can report that a node has stopped before its session has ended.
                absent.append((member.name, ""))
        if job.executor not in BUILT_IN:
            lost = (member for member in self._members if member.has_lost(job.executor) and member.status in EXPECTED)
            absent += [(member.name, "without the executor") for member in _with_tags(job.tags, lost)]
        refusing = tuple(
            (member.name, reason)
            for member in expected(job.tags, self._limited)
            if (reason := member.refusal(job.executor, job.executor_config))
        )
        in_session = [name for name in alive if name in self._reachable]
        return MatchingNodes(alive, in_session, absent, min(counts, default=len(alive)), refusing)


# ---- The environment variables that describe an execution to its process. Their names come from dsari and Dkron.

JOB_GROUP = "job_group"
"""The metadata key of a job that sets JOB_GROUP."""

_KEYS: Final = {
    prefix: tuple(f"{prefix}_{name}" for name in ("RUN_ID", "SCHEDULE_TIME", "START_TIME", "STOP_TIME", "EXIT_CODE"))
    for prefix in ("PREVIOUS", "PREVIOUS_GOOD", "PREVIOUS_BAD")
}

AUTOMATIC: Final = frozenset(
    [
        *("DKRON_JOB_NAME", "DKRON_EXECUTION_ID", "DKRON_FIRE_TIME", "DKRON_ATTEMPT", "DKRON_EPOCH", "ENV_JOB_NAME"),
        *("JOB_NAME", "JOB_GROUP", "RUN_ID", "SCHEDULE_TIME", "CONCURRENCY_GROUP", "DSARI"),
        *("TRIGGER_TYPE", "TRIGGER_KIND", "TRIGGER_BY", "TRIGGER_DESCRIPTION", "TRIGGER_DATA"),
        *(key for keys in _KEYS.values() for key in keys),
    ]
)
"""The names of all these variables. Nodes that limit commands accept no others, so add a name one release before its
variable."""


def automatic(job: Job, execution: Execution, state: JobState | None, epoch: int) -> dict[str, str]:
    """Return the variables for an execution that is ordered in this epoch."""
    run = execution_id(execution.group, execution.attempt, execution.node)
    dsari = job.hash is Hash.DSARI
    env = {
        "DKRON_JOB_NAME": job.name,
        "DKRON_EXECUTION_ID": run,
        "DKRON_FIRE_TIME": rfc3339(execution.fire),
        "DKRON_ATTEMPT": str(execution.attempt),
        "DKRON_EPOCH": str(epoch),
        "ENV_JOB_NAME": job.name,
        "JOB_NAME": _clean(job.dsari_name) or job.name,
        "RUN_ID": run,
        "SCHEDULE_TIME": epoch_text(execution.fire),
        "TRIGGER_TYPE": _clean(execution.trigger_type),
    }
    if dsari:
        # dsari has only these two types, and scripts compare them to see whether somebody asked for the run.
        known = Trigger.SCHEDULE if execution.trigger in OF_FIRES else Trigger.FILE
        env |= {"DSARI": "true", "TRIGGER_TYPE": known.value, "TRIGGER_KIND": env["TRIGGER_TYPE"]}
    if job.metadata and (group := job.metadata.get(JOB_GROUP)):
        env["JOB_GROUP"] = _clean(group)
    if execution.concurrency_group:
        env["CONCURRENCY_GROUP"] = execution.concurrency_group
    if (origin := execution.origin) is not None:
        values = {"TRIGGER_BY": origin.by, "TRIGGER_DESCRIPTION": origin.description, "TRIGGER_DATA": origin.data}
        env |= {name: _clean(value) for name, value in values.items() if value}
    if state is not None:
        _previous(env, state)
    return env


def _clean(text: str) -> str:
    """Remove NUL characters, which users can write but no environment can hold."""
    return text.replace("\0", "")


def _previous(env: dict[str, str], state: JobState) -> None:
    """Add the job's last execution, its last success and its last failure: PREVIOUS_…, PREVIOUS_GOOD_…,
    PREVIOUS_BAD_…."""
    good, bad = state.last_good, state.last_bad
    if good is None and bad is None:
        return
    last = good if bad is None or (good is not None and good.finished >= bad.finished) else bad
    for mark, prefix in ((good, "PREVIOUS_GOOD"), (bad, "PREVIOUS_BAD")):
        if mark is None:
            continue
        values = (
            mark.external_id or mark.id,
            epoch_text(mark.fire),
            "" if mark.started is None else epoch_text(mark.started),
            epoch_text(mark.finished),
            "" if mark.exit_code is None else str(mark.exit_code),
        )
        for keys in (_KEYS[prefix], _KEYS["PREVIOUS"]) if mark is last else (_KEYS[prefix],):
            env.update(zip(keys, values, strict=True))
            if mark.started is None:
                del env[keys[2]]
            if mark.exit_code is None:
                del env[keys[4]]
