"""Carries out cutovers on the leader: `dkron take` moves a job here from its old scheduler, `dkron give-back` returns
it.

The leader checks that the cutover can work, lets the job's fires wait (`Job.waits`), stops or resumes the old job, and
flips `Job.shadow`, which is true while the old scheduler runs the job. Each step is stored, so a new leader
continues."""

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
AGAIN: Final = 1.0
FOLLOWER: Final = "its parents' switch"
"""The author that the audit log names when a dependent job follows its parents."""


class _Batch(NamedTuple):
    """Jobs with the same operation and nodes share their requests."""

    errand: Errand
    nodes: tuple[str, ...]


class Switcher:
    """Carries out the cutovers that users have requested."""

    def __init__(self, catalog: Catalog, send: Ask, members: Callable[[], Sequence[Member]]) -> None:
        self._migrations = Moves(catalog.store, catalog.mirror, catalog.now)
        self._mirror = catalog.mirror
        self._now = catalog.now
        self._send = send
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
                    jobs = moving_jobs(self._mirror)
                    if not any(migration.switch or self._is_on_wrong_side(job) for job, migration in jobs):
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
        """Take the steps that need no old scheduler, and return the jobs whose old schedulers must be asked now."""
        for job, _ in list(moving_jobs(self._mirror)):
            if self._is_on_wrong_side(job) and (job.shadow or not self._may_be_started(job)):
                await _try_write(self._migrations.follow(job, by=FOLLOWER))
        batches: dict[_Batch, list[Subject]] = {}
        for job, migration in list(self._pending()):
            step = self._prepare_cutover(job, migration) if job.waits else self._prepare_check(job, migration)
            if (ready := await step) is not None:
                batch, subject = ready
                batches.setdefault(batch, []).append(subject)
        return batches

    def _pending(self) -> Iterator[tuple[Job, Move]]:
        for job, migration in moving_jobs(self._mirror):
            if migration.switch is not None and not migration.switch.by_hand and job.name not in self._busy:
                yield job, migration

    async def _prepare_check(self, job: Job, migration: Move) -> tuple[_Batch, Subject] | None:
        """Return the request that checks whether the cutover can begin; None if the cutover ends or must wait."""
        mirror, members = self._mirror, self._members()
        nodes = nodes_to_ask(job, migration.counterpart, members)
        paused = mirror.pause is not None and mirror.pause.value.holds
        usable = [member for member in with_limits(members, mirror.node_limits) if member.name not in mirror.drains]
        if refused := switching.refusal(job, usable, paused=paused):
            await _try_write(self._migrations.call_off(job, refused))
        elif job.disabled and not job.shadow:  # a disabled job stays stopped in the old scheduler
            await _try_write(self._migrations.finish(job, {"": self._now()}))
        elif not nodes:
            await _try_write(self._migrations.call_off(job, "no node is on its old scheduler's machine: use --by-hand"))
        elif wait_reason := switching.postponement(job, self._now(), in_flight=self._has_run_in_flight(job.name)):
            await _try_write(self._migrations.note(job, wait_reason))
        else:
            operation = Errand.CHECK_STOP if job.shadow else Errand.CHECK_RESUME
            return _Batch(operation, tuple(nodes)), Subject(job, migration.counterpart, self._now())
        return None

    async def _prepare_cutover(self, job: Job, migration: Move) -> tuple[_Batch, Subject] | None:
        """Return the request that stops or resumes the old job, or None while this cluster may still run the job."""
        assert migration.switch is not None, "only pending switches are looked at"
        since = switching.waiting_since(job, state_of(self._mirror, job.name))
        if since is None or self._now() < since + switching.MARGIN:
            return None
        if self._has_run_in_flight(job.name) and not job.may_overlap:
            await _try_write(self._migrations.note(job, "its last run here is still in flight"))
            return None
        operation = Errand.STOP if job.shadow else Errand.RESUME
        return _Batch(operation, migration.switch.nodes), Subject(job, migration.counterpart, since)

    def _has_run_in_flight(self, name: str) -> bool:
        return any(True for _ in open_runs(self._mirror, name))

    # ---- Dependent jobs. They are left unchanged in the old scheduler, because only their parents start them.

    def _is_on_wrong_side(self, job: Job) -> bool:
        """Whether a dependent job is on the wrong side. It belongs here as soon as a root ancestor may run here."""
        if not job.parents:
            return False
        return job.shadow != all(root.shadow and not root.waits for root in roots_of(self._mirror, job))

    def _may_be_started(self, job: Job) -> bool:
        """Whether a run that has begun in this cluster may still start this dependent job."""
        ancestors = {each.name: each for each in ancestors_of(self._mirror, job)}
        if any(name in ancestors or name == job.name for name, _ in self._mirror.triggers):
            return True
        if any(each.since != state_of(self._mirror, name).adopted for name, each in ancestors.items()):
            return True
        runs = (self._mirror.executions.get(name, {}) for name in ancestors)
        return any(execution.value.state.ran for of_job in runs for execution in of_job.values())

    # ---- The steps at the old schedulers.

    async def _carry_out(self, batch: _Batch, subjects: Sequence[Subject]) -> None:
        try:
            requests = (Question(batch.errand, tuple(subjects), node) for node in batch.nodes)
            results: dict[str, dict[str, Switched]] = {subject.job.name: {} for subject in subjects}
            for node, response in zip(batch.nodes, await asyncio.gather(*map(self._send, requests)), strict=True):
                for result in response.switched:
                    results[result.job][node] = result
            ended = await asyncio.gather(*(self._apply_results(each, results[each.job.name]) for each in subjects))
            self._busy.difference_update(s.job.name for s, done in zip(subjects, ended, strict=True) if done)
            subjects = [subject for subject, done in zip(subjects, ended, strict=True) if not done]
            if subjects:
                await asyncio.sleep(AGAIN)
        finally:
            self._busy.difference_update(subject.job.name for subject in subjects)

    async def _apply_results(self, subject: Subject, results: dict[str, Switched]) -> bool:
        """Take the step that the nodes' results allow. Return False if the request must be repeated."""
        job, combined = subject.job, switching.verdict(results, begun=subject.job.waits)
        if combined.refused:
            log.warning("can't switch the job: %s", combined.refused, extra={"job": job.name})
            return await _try_write(self._migrations.call_off(job, combined.refused))
        if combined.waiting:
            await _try_write(self._migrations.note(job, combined.waiting))
            return False
        if not job.waits:
            return await _try_write(self._migrations.begin(job, list(combined.cuts)))
        # This cluster has already decided the fires up to `since`, so the cutover can't lie before that time.
        cutover_times = {node: max(cut, subject.since) for node, cut in combined.cuts.items()}
        if max(cutover_times.values()) >= self._now():
            await _try_write(self._migrations.note(job, "the old scheduler's clock is ahead"))
            return False
        return await _try_write(self._migrations.finish(job, cutover_times))


async def _try_write(write: Coroutine[Any, Any, None]) -> bool:
    """Return whether a write has succeeded. If not, the next round repeats it."""
    try:
        await write
    except (StoreError, JobError) as error:
        log.warning("can't record a step of a switch, trying again: %s", error)
        return False
    return True
