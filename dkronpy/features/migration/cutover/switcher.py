"""The leader's side of `dkron take` and `dkron give-back`. Each step is in the store, so the next leader goes on."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Coroutine, Iterator, Sequence
from typing import Any, Final, NamedTuple

from dkronpy.core.model.job import Job
from dkronpy.core.model.nodes.member import Member, with_limits
from dkronpy.features.migration.cutover.asking import Ask, nodes_to_ask
from dkronpy.features.migration.kinds import MOVES
from dkronpy.features.migration.model import switching
from dkronpy.features.migration.model.move import Errand, Move, Question, Subject, Switched
from dkronpy.features.migration.store.moves import Moves, moving_jobs, roots_of
from dkronpy.storage.catalog.catalog import Catalog
from dkronpy.storage.catalog.job_names import ancestors_of, open_runs, state_of
from dkronpy.storage.catalog.mirror import Change
from dkronpy.storage.catalog.writing import JobError
from dkronpy.storage.store.contract import StoreError

log = logging.getLogger(__name__)

TICK: Final = 0.25
"""Seconds between two looks at the switches, while there are any."""
AGAIN: Final = 1.0
"""Seconds before an old scheduler is asked again."""
FOLLOWER: Final = "its parents' switch"
"""Who moves a dependent job, for the audit log."""


class _Batch(NamedTuple):
    """What jobs have in common that share their questions."""

    errand: Errand
    nodes: tuple[str, ...]


class Switcher:
    """Carries out the switches that people have asked for."""

    def __init__(self, catalog: Catalog, ask: Ask, members: Callable[[], Sequence[Member]]) -> None:
        self._moves = Moves(catalog.store, catalog.mirror, catalog.now)
        self._mirror = catalog.mirror
        self._now = catalog.now
        self._ask = ask
        self._members = members
        self._changed = asyncio.Event()
        self._busy: set[str] = set()
        """The jobs whose old schedulers are being asked."""

    async def run(self) -> None:
        """Work until cancelled. A node that is slow to answer delays only its own jobs."""
        unsubscribe = self._mirror.subscribe(self._wake)
        try:
            async with asyncio.TaskGroup() as group:
                while True:
                    self._changed.clear()
                    if not any(move.switch or self._astray(job) for job, move in moving_jobs(self._mirror)):
                        await self._changed.wait()
                    else:
                        for batch, subjects in (await self._prepare()).items():
                            self._busy.update(subject.job.name for subject in subjects)
                            group.create_task(self._carry_out(batch, subjects))
                    await asyncio.sleep(TICK)
        finally:
            unsubscribe()

    def _wake(self, changes: Sequence[Change]) -> None:
        if self._mirror.table(MOVES) and any(change.kind in ("moves", "jobs") for change in changes):
            self._changed.set()

    # ---- The steps that need no old scheduler.

    async def _prepare(self) -> dict[_Batch, list[Subject]]:
        """Take these steps, and return the jobs whose old schedulers have to be asked now."""
        for job, _ in list(moving_jobs(self._mirror)):
            if self._astray(job) and (job.shadow or not self._may_be_started(job)):
                await _logged(self._moves.follow(job, by=FOLLOWER))
        batches: dict[_Batch, list[Subject]] = {}
        for job, move in list(self._pending()):
            step = self._switch(job, move) if job.waits else self._check(job, move)
            if (ready := await step) is not None:
                batches.setdefault(ready[0], []).append(ready[1])
        return batches

    def _pending(self) -> Iterator[tuple[Job, Move]]:
        for job, move in moving_jobs(self._mirror):
            if move.switch is not None and not move.switch.by_hand and job.name not in self._busy:
                yield job, move

    async def _check(self, job: Job, move: Move) -> tuple[_Batch, Subject] | None:
        """Return how to ask whether the switch can begin, unless this side knows better."""
        mirror, members = self._mirror, self._members()
        nodes = nodes_to_ask(job, move.counterpart, members)
        paused = mirror.pause is not None and mirror.pause.value.holds
        usable = [member for member in with_limits(members, mirror.node_limits) if member.name not in mirror.drains]
        if refused := switching.refusal(job, usable, paused=paused):
            await _logged(self._moves.call_off(job, refused))
        elif job.disabled and not job.shadow:  # it stays stopped there
            await _logged(self._moves.finish(job, {"": self._now()}))
        elif not nodes:
            await _logged(self._moves.call_off(job, "no node is on its old scheduler's machine: use --by-hand"))
        elif later := switching.postponement(job, self._now(), in_flight=self._in_flight(job.name)):
            await _logged(self._moves.note(job, later))
        else:
            errand = Errand.CHECK_STOP if job.shadow else Errand.CHECK_RESUME
            return _Batch(errand, tuple(nodes)), Subject(job, move.counterpart, self._now())
        return None

    async def _switch(self, job: Job, move: Move) -> tuple[_Batch, Subject] | None:
        """Return how to ask for the switch, once this side has let go of the job."""
        assert move.switch is not None, "only pending switches are looked at"
        since = switching.waiting_since(job, state_of(self._mirror, job.name))
        if since is None or self._now() < since + switching.MARGIN:
            return None
        if self._in_flight(job.name) and not job.may_overlap:
            await _logged(self._moves.note(job, "its last run here is still in flight"))
            return None
        errand = Errand.STOP if job.shadow else Errand.RESUME
        return _Batch(errand, move.switch.nodes), Subject(job, move.counterpart, since)

    def _in_flight(self, name: str) -> bool:
        return any(True for _ in open_runs(self._mirror, name))

    # ---- Dependent jobs. They stay as they are there, because only their parents start them.

    def _astray(self, job: Job) -> bool:
        """Whether a dependent job is on the wrong side. It belongs here as soon as one of its roots may run here."""
        if not job.parents:
            return False
        return job.shadow != all(root.shadow and not root.waits for root in roots_of(self._mirror, job))

    def _may_be_started(self, job: Job) -> bool:
        """Whether a run that has begun here may still lead to one of this dependent job."""
        above = {each.name: each for each in ancestors_of(self._mirror, job)}
        if any(name in above or name == job.name for name, _ in self._mirror.triggers):
            return True
        if any(each.since != state_of(self._mirror, name).adopted for name, each in above.items()):
            return True
        runs = (self._mirror.executions.get(name, {}) for name in above)
        return any(execution.value.state.ran for of_job in runs for execution in of_job.values())

    # ---- The steps at the old schedulers.

    async def _carry_out(self, batch: _Batch, subjects: Sequence[Subject]) -> None:
        try:
            questions = (Question(batch.errand, tuple(subjects), node) for node in batch.nodes)
            answers: dict[str, dict[str, Switched]] = {subject.job.name: {} for subject in subjects}
            for node, findings in zip(batch.nodes, await asyncio.gather(*map(self._ask, questions)), strict=True):
                for switched in findings.switched:
                    answers[switched.job][node] = switched
            ended = await asyncio.gather(*(self._act(subject, answers[subject.job.name]) for subject in subjects))
            self._busy.difference_update(s.job.name for s, done in zip(subjects, ended, strict=True) if done)
            subjects = [subject for subject, done in zip(subjects, ended, strict=True) if not done]
            if subjects:
                await asyncio.sleep(AGAIN)
        finally:
            self._busy.difference_update(subject.job.name for subject in subjects)

    async def _act(self, subject: Subject, answers: dict[str, Switched]) -> bool:
        """Take the step that the answers allow. Return false if they have to be asked for again."""
        job, verdict = subject.job, switching.verdict(answers, begun=subject.job.waits)
        if verdict.refused:
            log.warning("can't switch the job: %s", verdict.refused, extra={"job": job.name})
            return await _logged(self._moves.call_off(job, verdict.refused))
        if verdict.waiting:
            await _logged(self._moves.note(job, verdict.waiting))
            return False
        if not job.waits:
            return await _logged(self._moves.begin(job, list(verdict.cuts)))
        cuts = {node: max(cut, subject.since) for node, cut in verdict.cuts.items()}
        if max(cuts.values()) >= self._now():
            await _logged(self._moves.note(job, "the old scheduler's clock is ahead"))
            return False
        return await _logged(self._moves.finish(job, cuts))


async def _logged(write: Coroutine[Any, Any, None]) -> bool:
    """Return whether a write has succeeded. If not, the next look repeats it."""
    try:
        await write
    except (StoreError, JobError) as error:
        log.warning("can't record a step of a switch, trying again: %s", error)
        return False
    return True
