"""Picks the nodes for a run: those that have the job's tags, can run its executor, and whose limits allow it."""

import random
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property
from typing import Final

from dkronpy.core.model.auth.credentials import find_job_secrets
from dkronpy.core.model.job import Job
from dkronpy.core.model.nodes.home import is_untagged, runs_anywhere
from dkronpy.core.model.nodes.member import (
    CONNECTION_TAG,
    Member,
    MemberStatus,
    has_zero_count,
    split_tag_count,
    strip_tag_count,
)
from dkronpy.core.model.runs.execution import NodeFilter
from dkronpy.core.options.executors import BUILT_IN_EXECUTORS, needs_this_release
from dkronpy.core.options.hidden_options import hidden_executor_options
from dkronpy.core.options.script import find_file_option

MAX_CACHED_MATCHES: Final = 10_000
UNIVERSAL_EXECUTORS: Final = BUILT_IN_EXECUTORS | {""}
"""Executors that every node has. A job without an executor may go anywhere, and the node reports the mistake."""
EXPECTED_STATUSES: Final = frozenset({MemberStatus.ALIVE, MemberStatus.FAILED})
"""States of nodes that are present or may come back. A node that left doesn't come back."""


def matching_node_names(tags: Mapping[str, str], members: Iterable[Member]) -> list[str]:
    """Return the sorted names of the alive members that have every tag. Without tags, all of them match."""
    return sorted(member.name for member in _with_tags(tags, members) if member.is_alive)


def expected_members(tags: Mapping[str, str], members: Iterable[Member]) -> list[Member]:
    """Return the members that have every tag and are present or may come back, sorted by name."""
    expected = (member for member in _with_tags(tags, members) if member.status in EXPECTED_STATUSES)
    return sorted(expected, key=lambda member: member.name)


def node_count(job: Job, only: NodeFilter | None = None) -> int | None:
    """Return on how many of the matching nodes a job runs; None if on all. Raises ValueError for an invalid count."""
    if not (job.tags or job.runs_on_every_node):
        return 1
    values = job.tags.values() if only is None else (*job.tags.values(), *only.tags.values())
    return min((count for _, count in map(split_tag_count, values) if count is not None), default=None)


def filter_members(only: NodeFilter | None, members: Sequence[Member]) -> Sequence[Member]:
    if only is None:
        return members
    names = set(only.nodes)
    return [member for member in _with_tags(only.tags, members) if not names or member.name in names]


def capable_members(job: Job, members: Iterable[Member]) -> Iterable[Member]:
    """Return the members that can run the job's executor, whose limits allow the job, and for which it is meant."""
    members = _intended_members(job, members)
    if job.executor not in UNIVERSAL_EXECUTORS:
        members = [node for node in members if node.can_run(job.executor)]
    return [node for node in members if not node.refusal(job.executor, job.executor_config)]


def _intended_members(job: Job, members: Iterable[Member]) -> Iterable[Member]:
    """A job takes its secrets to its node, so only its tags or `every_node` send it to an agent that dials out."""
    if not (runs_anywhere(job) or withholds_secrets(job)):
        return members
    trusted = (node for node in members if CONNECTION_TAG not in node.tags)
    return (node for node in trusted if node.foreign_home is None or not node.foreign_home.keeps(job))


def withholds_secrets(job: Job) -> bool:
    """Whether the job has secrets, and only runs on every node because Dkron would."""
    return is_untagged(job) and bool(
        find_job_secrets(job) or hidden_executor_options(job.executor, job.executor_config)
    )


def _with_tags(tags: Mapping[str, str], members: Iterable[Member]) -> Iterable[Member]:
    if any(map(has_zero_count, tags.values())):
        return ()
    required = [(key, strip_tag_count(value)) for key, value in tags.items()]
    return (member for member in members if all(member.tags.get(key) == value for key, value in required))


@dataclass(frozen=True)
class MatchingNodes:
    """The names of the nodes that match a job, sorted."""

    alive: Sequence[str]
    """The nodes that gossip reports as alive and that are not drained (taken out of service)."""
    in_session: Sequence[str]
    """The alive nodes that are connected to the leader."""
    absent: Sequence[tuple[str, str]]
    """The unavailable nodes that may come back, as (name, remark). The remark says that a node is drained or has lost
    the executor. It is empty for a node that is disconnected or has failed."""
    limit: int
    """The number of nodes that the tags ask for."""
    refusing: Sequence[tuple[str, str]] = ()
    """The nodes whose limits or release rule out the job, as (name, reason). They are in no other list."""

    @cached_property
    def absent_labels(self) -> Sequence[str]:
        """The absent nodes, as messages name them."""
        return [f"{name} ({remark})" if remark else name for name, remark in self.absent]

    @cached_property
    def expected(self) -> frozenset[str]:
        """The nodes that are present or may come back, and that nobody has taken out of service."""
        return frozenset((*self.alive, *self.awaited))

    @cached_property
    def awaited(self) -> Collection[str]:
        """The absent nodes that nobody has taken out of service, sorted."""
        return dict.fromkeys(sorted(name for name, remark in self.absent if remark != "drained"))

    @cached_property
    def drained(self) -> Collection[str]:
        return dict.fromkeys(name for name, remark in self.absent if remark == "drained")

    @cached_property
    def has_choice(self) -> bool:
        """Whether a node is connected, and a run needs fewer nodes than are alive."""
        return bool(self.in_session) and self.limit < len(self.alive)

    def pick(self, rng: random.Random, deprioritized: Collection[str] = ()) -> list[str]:
        """Return the nodes for a run: all that are alive, or as many random ones as the tags ask for, preferably
        connected and not `deprioritized`. The list is empty if no matching node is connected."""
        if not self.has_choice:
            return list(self.alive) if self.in_session else []
        best = [name for name in self.in_session if name not in deprioritized] if deprioritized else self.in_session
        if self.limit == 1:
            return [rng.choice(best or self.in_session)]
        picked = rng.sample(best, min(self.limit, len(best)))
        for names in (self.in_session, self.alive):
            if len(picked) < self.limit:
                others = [name for name in names if name not in picked]
                picked += rng.sample(others, min(self.limit - len(picked), len(others)))
        return sorted(picked)


class CandidateNodes:
    """A snapshot of the nodes, with a cache of matches. Jobs share a cache entry if they have the same tags and
    executor, and the same values for the options that any node restricts."""

    def __init__(
        self, members: Sequence[Member] = (), drained: Collection[str] = (), reachable: Collection[str] = ()
    ) -> None:
        self._members = members
        self._drained = frozenset(drained)
        self._sessions = [*reachable]
        """Each plan compares these, which is much faster with a list than with a set."""
        self._reachable = frozenset(reachable)
        self._names = frozenset(member.name for member in members)
        self._limited = [member for member in members if member.limits is not None or member.is_outdated]
        self._has_diallers = any(member.dials_out for member in members)
        self._home = next(filter(None, (member.foreign_home for member in members)), None)
        self._options = sorted({option for node in members if node.limits for option in node.limits.checked_options})
        self._cache: dict[tuple[object, ...], MatchingNodes] = {}

    def is_current(self, members: Sequence[Member], drained: Collection[str], reachable: Collection[str]) -> bool:
        """Return whether the nodes have not changed."""
        has_same_members = self._members is members or self._members == members
        return has_same_members and self._drained == set(drained) and self._sessions == [*reachable]

    def changed_since(self, before: CandidateNodes) -> set[str]:
        """Return the nodes that are new, have changed, or were drained or put back into service."""
        old = {member.name: member for member in before._members}
        changed = {member.name for member in self._members if old.get(member.name) != member}
        return changed | (self._drained ^ before._drained)

    def knows(self, name: str) -> bool:
        """Return whether gossip knows a node of this name, in any state."""
        return name in self._names

    def for_job(self, job: Job, only: NodeFilter | None = None) -> MatchingNodes:
        """Return the nodes for a job, or `only` some of them. Raises ValueError for an invalid count in its tags."""
        key: tuple[object, ...] = tuple(job.tags.items())
        if not key:
            key = (
                job.every_node,
                job.runs_on_every_node,
                job.same_node,
                self._home is not None and self._home.keeps(job),
            )
            key += (self._has_diallers and withholds_secrets(job),)
        if self._limited:
            config = job.executor_config
            key += (job.executor, find_file_option(config), needs_this_release(job.executor, config))
            key += (*map(config.get, self._options),)
        elif job.executor not in UNIVERSAL_EXECUTORS:
            key += (job.executor,)
        if only is not None:
            key = key, only.nodes, only.ignores_drains, *only.tags.items()
        matches = self._cache.get(key)
        if matches is None:
            if len(self._cache) == MAX_CACHED_MATCHES:
                self._cache.clear()
            matches = self._cache[key] = self._match(job, only)
        return matches

    def _match(self, job: Job, only: NodeFilter | None) -> MatchingNodes:
        count = node_count(job, only)
        members = filter_members(only, self._members)
        drained = frozenset[str]() if only is not None and only.ignores_drains else self._drained
        alive: list[str] = []
        absent: list[tuple[str, str]] = []
        for member in expected_members(job.tags, capable_members(job, members)):
            if member.is_alive and member.name not in drained:
                alive.append(member.name)
            if member.name in drained:
                absent.append((member.name, "drained"))
            elif not (member.is_alive and member.name in self._reachable):
                # Gossip can report that a node has stopped before its session has ended.
                absent.append((member.name, ""))
        if job.executor not in BUILT_IN_EXECUTORS:
            intended = _intended_members(job, members)
            lost = _with_tags(job.tags, (node for node in intended if node.has_lost_executor(job.executor)))
            names = [node.name for node in lost if node.status in EXPECTED_STATUSES]
            absent += [(name, "drained" if name in drained else "without the executor") for name in names]
        refusing = tuple(
            (member.name, reason)
            for member in expected_members(job.tags, _intended_members(job, filter_members(only, self._limited)))
            if (reason := member.refusal(job.executor, job.executor_config))
        )
        in_session = [name for name in alive if name in self._reachable]
        return MatchingNodes(alive, in_session, absent, len(alive) if count is None else count, refusing)
