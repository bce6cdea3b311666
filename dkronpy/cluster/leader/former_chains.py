"""Gives each chain of release 0.6.0 its head. There, the first step stood for the chain, and its runs had no record.

The leader does this before it loads its state, so no fire is decided meanwhile. Each part can be repeated."""

import logging
from collections.abc import Iterator, Sequence
from itertools import batched, count
from typing import Final

from msgspec.structs import replace

from dkronpy.client.short_form import HEAD_FIELDS, SHARED_FIELDS
from dkronpy.cluster.election.claims import LeadershipLostError
from dkronpy.cluster.leader.former_chain_runs import convert_runs, forget_progress, read_last_run
from dkronpy.cluster.leader.resources import LeaderResources
from dkronpy.cluster.leader.retry import retry
from dkronpy.core.model.chain_version import build_version
from dkronpy.core.model.job import Edit, Job
from dkronpy.core.model.job_state import JobState, JobStatus
from dkronpy.core.model.records import Epoch, TriggerRecord
from dkronpy.core.model.runs.execution import Trigger
from dkronpy.core.model.runs.statistics import RunStatistics
from dkronpy.core.planner.chains.graph import find_reachable
from dkronpy.core.planner.results.counters import count_execution
from dkronpy.core.planner.state.rename import Rename
from dkronpy.core.planner.timing.backlog import first_fire_between
from dkronpy.core.planner.timing.fires import schedule_env
from dkronpy.storage.catalog.job_names import state_of
from dkronpy.storage.catalog.keys import encode
from dkronpy.storage.catalog.tables import Versioned
from dkronpy.storage.catalog.writing import guard_unchanged
from dkronpy.storage.history.contract import HistoryError
from dkronpy.storage.store.contract import (
    MAX_BACKGROUND_REQUESTS,
    Delete,
    Guard,
    Operation,
    Put,
    StoreConflictError,
    StoreError,
)
from dkronpy.util.tasks import run_for_each

log = logging.getLogger(__name__)

_AUTHOR: Final = "upgrade"
_RETRY_SECONDS: Final = 1.0
_MAX_CLEANUP_OPERATIONS: Final = 40
_OWN_FIELDS: Final = (
    "since",
    "created",
    "same_work_since",
    "applied_set",
    "pruned",
    "private_parents",
    "empty_concurrency",
)
_TIMING_STATE: Final = (
    "adopted",
    "decided",
    "adopting",
    "settled",
    "early",
    "met",
    "backfill",
    "spent",
    "shadow_until",
)
_NO_JOB: Final = Job("")


async def convert_former_chains(resources: LeaderResources, epoch: Versioned[Epoch]) -> None:
    """A standby gets its chains from the active cluster. Raises LeadershipLostError."""
    if resources.mirror.chains and not resources.suspension.reason:
        converter = _Converter(resources, epoch)
        await retry(converter.convert, (StoreError, HistoryError), "can't convert chains yet", lambda: _RETRY_SECONDS)


def as_head(first: Job, chain: str, steps: Sequence[Job]) -> Job:
    """Return the head that has the same fires as this revision of a first step."""
    head = Job(first.name, **{field: getattr(first, field) for field in (*HEAD_FIELDS, *SHARED_FIELDS, *_OWN_FIELDS)})
    version = build_version(Job(first.chain), steps)
    return replace(Rename(first.name, chain).job(head), steps=tuple(step.job for step in version), version=version)


class _Converter:
    def __init__(self, resources: LeaderResources, epoch: Versioned[Epoch]) -> None:
        self._resources = resources
        self._mirror = resources.mirror
        self._keys = resources.keys
        self._epoch_guard = Guard(resources.keys.epoch(), epoch.revision)

    async def convert(self) -> None:
        mirror = self._mirror
        follows_former_leader = mirror.cursor is None or not mirror.cursor.value.chains_converted
        for chain, steps in [*mirror.chains.items()]:
            first = max((step for step in steps.values() if step.first_step), key=lambda it: it.since, default=None)
            # One that nothing starts is left from an apply or a deletion that has stopped halfway.
            is_former = first is not None and (first.schedule or first.schedules or first.parents)
            if first is not None and is_former and not mirror.definitions.get(chain, _NO_JOB).steps:
                await self._add_head(first)
        if not follows_former_leader or mirror.cursor is None:
            return
        heads = [head for chain in mirror.chains if (head := mirror.definitions.get(chain, _NO_JOB)).steps]
        for head in heads:
            for operations in await convert_runs(mirror, self._resources.history, head, self._resources.now()):
                await self._commit(operations)
        try:
            await run_for_each(heads, self._record_last_run, MAX_BACKGROUND_REQUESTS)
        except HistoryError as error:  # The fires must not wait for this.
            log.warning("chains will show no last run until their next one: %s", error)
        done = Put(self._keys.cursor(), encode(replace(mirror.cursor.value, chains_converted=True)))
        cleanup = [done, *forget_progress(mirror, heads)]
        for operations in batched(cleanup, _MAX_CLEANUP_OPERATIONS, strict=False):
            await self._commit(operations)

    async def _record_last_run(self, head: Job) -> None:
        """The run then counts for the chain's status, checks and reruns."""
        history = self._resources.history
        if (run := await read_last_run(self._mirror, history, head)) is None:
            return
        state = state_of(self._mirror, head.name)
        status = JobStatus.SUCCESS if run.success else JobStatus.FAILED
        state = replace(
            count_execution(state, run, (0, 0)), status=status, status_run_id=run.run_id, status_time=run.chain_time
        )
        await history.write([run], ())
        await self._commit([Put(self._keys.state(head.name), encode(state))])

    async def _add_head(self, first: Job) -> None:
        mirror, keys = self._mirror, self._keys
        name = next(each for each in _list_names(first.chain) if each not in mirror.jobs and each not in mirror.states)
        stored = mirror.chains[first.chain] | mirror.chains.get(name, {})
        members = find_reachable(first.name, lambda step: stored.keys() & mirror.dependents.get(step, ()))
        for step in (each for each in stored.values() if each is not first):
            # A step that only follows jobs outside its chain has always run by itself.
            chain = name if step.name in members or step.is_handler else ""
            if step.chain != chain:
                await self._commit(*self._edit(replace(step, chain=chain, first_step=False), state=None))
        later = (step for step in mirror.chains.get(name, {}).values() if step.name != first.name)
        steps = [replace(first, parent_job="", depends_on=None), *sorted(later, key=lambda step: step.created)]
        for edit in await self._resources.catalog.jobs.list_edits(first.name):
            if edit.job is not None and edit.job.created == first.created:
                head = as_head(replace(edit.job, chain=first.chain), name, steps)
                await self._commit([Put(keys.edit(name, edit.since), encode(replace(edit, job=head, restored=None)))])
        head, state = as_head(first, name, steps), state_of(mirror, first.name)
        step = replace(first, **{field: getattr(_NO_JOB, field) for field in HEAD_FIELDS}, empty_concurrency=False)
        left = replace(state, **{field: getattr(JobState(), field) for field in _TIMING_STATE})
        operations, guards = self._edit(replace(step, chain=name, pruned=False), left)
        operations += [Put(keys.job(name), encode(head)), *self._hand_over_fires(first, head, state)]
        if (backfill := mirror.backfills.get(first.name)) is not None:
            operations += [Delete(keys.backfill(first.name)), Put(keys.backfill(name), encode(backfill.value))]
        await self._commit(operations, [*guards, Guard(keys.job(name), 0)])
        log.info("the chain is a job now, which has the schedule of %s", first.name, extra={"job": name})

    def _hand_over_fires(self, first: Job, head: Job, state: JobState) -> Iterator[Put]:
        timing = {field: getattr(state, field) for field in _TIMING_STATE}
        state = JobState(**timing, figures=RunStatistics(origin=self._resources.now()))
        # Fires of the same time are decided in the order of their names, and the last leader may have stopped there.
        if (stored := self._mirror.cursor) is not None:
            time, until = stored.value.time, stored.value.decided_until
            is_due = head.is_scheduled and first_fire_between(head, time - 1, time + 1) is not None
            if is_due and until(first.name) < until(head.name):
                trigger = TriggerRecord(time, Trigger.SCHEDULE, env=schedule_env(head, time))
                yield Put(self._keys.trigger(head.name, time), encode(trigger))
            elif is_due and until(first.name) > until(head.name):
                state = replace(state, settled=(*state.settled, time))
        yield Put(self._keys.state(head.name), encode(state))

    def _edit(self, job: Job, state: JobState | None) -> tuple[list[Operation], list[Guard]]:
        """Return the commit of a new revision. With a `state`, it is adopted at once, so that no fire of it is left."""
        keys = self._keys
        job = replace(job, since=max(self._resources.now(), job.since + 1), same_work_since=job.revision)
        operations: list[Operation] = [
            Put(keys.job(job.name), encode(job)),
            Put(keys.edit(job.name, job.since), encode(Edit(job.since, _AUTHOR, job))),
        ]
        if state is not None:
            operations.append(Put(keys.state(job.name), encode(replace(state, adopted=job.since))))
        return operations, [guard_unchanged(keys.job(job.name), self._mirror.jobs[job.name])]

    async def _commit(self, operations: Sequence[Operation], guards: Sequence[Guard] = ()) -> None:
        try:
            revision = await self._resources.store.commit([self._epoch_guard, *guards], operations)
        except StoreConflictError as conflict:
            if conflict.key == self._epoch_guard.key:
                raise LeadershipLostError("another server has claimed the lead") from None
            raise
        await self._mirror.wait_for_revision(revision)


def _list_names(chain: str) -> Iterator[str]:
    """A job may have the chain's name."""
    yield chain
    yield from (f"{chain[:54]}-chain{number if number > 1 else ''}" for number in count(1))
