"""The leader's regular look at what the old schedulers have done."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import Final

from dkronpy.core.model.job import Job
from dkronpy.core.model.nodes.member import Member
from dkronpy.core.values.units import SECOND
from dkronpy.features.migration.cutover.asking import Ask, nodes_to_ask
from dkronpy.features.migration.kinds import MOVES
from dkronpy.features.migration.model.move import Errand, Move, Observation, Question, Subject
from dkronpy.features.migration.store.comparisons import Comparisons
from dkronpy.features.migration.store.moves import move_of, moving_jobs
from dkronpy.storage.catalog.mirror import Change, Mirror
from dkronpy.storage.catalog.writing import first_names
from dkronpy.storage.history.contract import HistoryError
from dkronpy.storage.store.contract import StoreError
from dkronpy.util.logs import FirstFailure

log = logging.getLogger(__name__)

INTERVAL: Final = 30.0
"""Seconds between two looks, unless there is a reason for one."""
REST: Final = 1.0
"""The least seconds before each look. A new leader meets its nodes meanwhile, and further reasons can gather."""
LOOKING: Final = 10.0
"""Seconds that a look waits for the nodes. The next one stores the answers that come later."""
AT_ONCE: Final = 20
"""How many nodes are asked at a time."""
AFTERWARDS: Final = 14 * 86_400 * SECOND
"""How long (ns) after the cut a job that was taken is still watched: a run there would be a second one."""
CHANGING: Final = "the lead is changing"
NO_NODE: Final = (
    "no node has the job's tags and executor, so none can ask its old scheduler: start an agent on that machine, name "
    "one in the counterpart's `nodes`, or use `dkron compare --log`"
)


def is_watched(job: Job, move: Move, now: int) -> bool:
    """Whether the job's old scheduler is asked about it. Jobs with parents have no fires of their own."""
    return not job.parents and (job.shadow or not move.cut or now < move.cut + AFTERWARDS)


class Observer:
    """Makes one look at a time. `now` returns ns since the epoch."""

    def __init__(
        self,
        mirror: Mirror,
        comparisons: Comparisons,
        ask: Ask,
        members: Callable[[], Sequence[Member]],
        now: Callable[[], int],
    ) -> None:
        self._mirror = mirror
        self._comparisons = comparisons
        self._ask = ask
        self._members = members
        self._now = now
        self._wake = asyncio.Event()
        self._next: asyncio.Future[str] = asyncio.get_running_loop().create_future()
        """The result of the look that begins next."""
        self._places = asyncio.Semaphore(AT_ONCE)
        self._asked: set[str] = set()
        """The nodes that have yet to answer."""
        self._seen: list[tuple[Subject, Observation]] = []
        """What is not stored yet."""
        self._has_read = False
        """Whether the records of earlier leaders are known."""
        self._failures = FirstFailure(log)

    async def refresh(self) -> str:
        """Wait for a look that begins from now on. Return what it lacks; "" if nothing."""
        self._wake.set()
        return await asyncio.shield(self._next)

    async def run(self) -> None:
        """Look until cancelled."""
        unsubscribe, result = self._mirror.subscribe(self._changed, MOVES), self._next
        try:
            async with asyncio.TaskGroup() as group:
                while True:
                    await asyncio.sleep(REST)
                    self._wake.clear()
                    result, self._next = self._next, asyncio.get_running_loop().create_future()
                    result.set_result(await self._look(group))
                    with suppress(TimeoutError):
                        async with asyncio.timeout(INTERVAL - REST if self._mirror.table(MOVES) else None):
                            await self._wake.wait()
        finally:
            unsubscribe()
            for awaited in (result, self._next):
                if not awaited.done():
                    awaited.set_result(CHANGING)

    def _changed(self, changes: Sequence[Change]) -> None:
        """Look soon after a counterpart was set or a switch has ended."""
        if any(change.new is not None and change.new.switch is None for change in changes):
            self._wake.set()

    async def _look(self, group: asyncio.TaskGroup) -> str:
        """Ask the nodes and store their answers. Return what is lacking."""
        try:
            await self._store()
            subjects = await self._subjects()
            tasks = [group.create_task(self._observe(node, subjects[node])) for node in subjects.keys() - self._asked]
            self._asked.update(subjects)
            if tasks:
                await asyncio.wait(tasks, timeout=LOOKING)
            late = sorted(node or "the leader" for node in self._asked)
            await self._store()
        except (StoreError, HistoryError) as error:
            self._failures.failed("can't compare jobs with their old schedulers, trying again: %s", error)
            return f"the leader can't reach its records: {error}"
        except Exception:  # it would stop each server that leads next, too
            log.exception("comparing jobs with their old schedulers has failed, trying again")
            return "the comparison has failed: see the leader's log"
        self._failures.succeeded()
        return f"these nodes have not answered yet: {first_names(late)}" if late else ""

    async def _subjects(self) -> dict[str, list[Subject]]:
        """Return what to ask each node. Note a problem for the jobs that have none."""
        now, by_node = self._now(), dict[str, list[Subject]]()
        if self._mirror.table(MOVES) and not self._has_read:
            await self._comparisons.records()
            self._has_read = True
        twice = {*self._comparisons.running_twice()}  # their alarm must not end just because nobody looks any more
        moving = moving_jobs(self._mirror)
        watched = [(job, move) for job, move in moving if is_watched(job, move, now) or job.name in twice]
        if not watched:
            return by_node
        since, members = await self._comparisons.wanted_since(), self._members()
        for job, move in watched:
            subject = Subject(job, move.counterpart, since.get(job.name, move.since))
            nodes = nodes_to_ask(job, move.counterpart, members)
            for node in dict.fromkeys(nodes):
                by_node.setdefault(node, []).append(subject)
            if not nodes:
                self._seen.append((subject, Observation(job.name, problem=NO_NODE)))
            await asyncio.sleep(0)  # fires don't wait for thousands of jobs
        return by_node

    async def _observe(self, node: str, subjects: Sequence[Subject]) -> None:
        async with self._places:
            findings = await self._ask(Question(Errand.OBSERVE, tuple(subjects), node))
        self._seen += zip(subjects, findings.observations, strict=True)
        self._asked.remove(node)

    async def _store(self) -> None:
        """Store what all nodes have seen together, so that each job's record is written once. Leave out what is about a
        counterpart that was replaced meanwhile. If this fails, the next look asks for the same again."""
        seen = self._seen
        self._seen = []
        observations = [
            observation
            for subject, observation in seen
            if (move := move_of(self._mirror, subject.job.name)) is not None and move.counterpart == subject.counterpart
        ]
        if observations:
            await self._comparisons.add(observations)
