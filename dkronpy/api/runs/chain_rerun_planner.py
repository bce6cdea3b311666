"""Builds the trigger of a chain's new try, for a rerun of the chain or of one of its steps."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import override

from aiohttp.web import Request
from msgspec.structs import replace

from dkronpy.api.base.access import author_of, forbidden
from dkronpy.api.base.responses import HttpError
from dkronpy.api.base.trace_context import traceparent_of
from dkronpy.api.jobs.placement import candidates_of
from dkronpy.api.runs.chain_tries import ChainTryReader
from dkronpy.api.runs.former_chain_runs import read_former_try
from dkronpy.api.runs.rerun_planner import RerunPlan, RerunPlanner, warn_if_lost
from dkronpy.core.model.auth.roles import Permission
from dkronpy.core.model.job import Job
from dkronpy.core.model.job_state import JobStatus
from dkronpy.core.model.runs.execution import NO_CHAIN, Reason
from dkronpy.core.model.trigger_requests import RerunSpec
from dkronpy.core.planner.chains.graph import find_side_parents, find_steps
from dkronpy.core.planner.placement.targeting import MatchingNodes
from dkronpy.core.planner.run import Run
from dkronpy.core.related_runs.chain_reruns import ChainRerun, ChainTry
from dkronpy.core.related_runs.reruns import RerunError, build_rerun
from dkronpy.storage.catalog.job_names import state_of
from dkronpy.util.plain_text import join_names


@dataclass(eq=False, repr=False)
class ChainRerunPlanner(RerunPlanner):
    _head: Job

    @override
    async def plan(self, request: Request, job: Job, id: str | None, spec: RerunSpec) -> RerunPlan:
        head, jobs = self._head, self._mirror.definitions
        named, last = await self._find_tries(request, head, job.name, id)
        run, step = Run([last.head]), job.name if job.chain else ""
        if step and not (step in head.steps and any(each.job == step for each in last.steps or head.version)):
            raise RerunError("run", f"this run and the chain don't both have {step}: rerun {head.name} instead")
        if run.succeeded:
            self._check_repeatable(head, named, run, spec)
        first = (last.head.start.first or head.steps[0]) if run.succeeded else ""
        candidates, only = candidates_of(self._services), last.head.only

        def find_nodes(each: Job) -> MatchingNodes:
            return candidates.for_job(each, None if only and each.name in only.exempt else only)

        rerun = ChainRerun(head, jobs, last, step or first, spec.nodes, find_nodes)
        start, warnings = rerun.plan()
        repeated = [head.version[position].job for position in sorted(rerun.list_repeated())]
        if not repeated:
            raise RerunError("run", f"what had failed is no longer a step of {head.name}: name a step to repeat")
        if step:
            self._check_other_branches(request, step, repeated)
        start = replace(start, named=step, replaces=_find_replaced(last))
        side_runs = await self._read_side_runs(run, self._list_side_parents(repeated))
        record = build_rerun(run, (), side_runs, jobs.get, now=self._now(), by=author_of(request))
        env = self._validate_env(request, jobs[start.first] if start.first else head, run, record.env, spec)
        chain = replace(record.chain or NO_CHAIN, start=start)
        record = replace(record, env=env, chain=chain, traceparent=traceparent_of(request))
        return RerunPlan(record, [*warnings, *_find_warnings(last, repeated)], last.list_handlers_run())

    def _check_other_branches(self, request: Request, step: str, repeated: Sequence[str]) -> None:
        """The right to run a step only extends to those after it. Raises HttpError 403."""
        visibility = self._visibility_of(request)
        for name in sorted({*repeated} - find_steps(step, self._mirror.dependents)):
            if not visibility.allows(Permission.RUN, name):
                raise forbidden(Permission.RUN, name if visibility.sees(name) else self._head.name)

    def _list_side_parents(self, repeated: Sequence[str]) -> set[str]:
        """Return the jobs whose earlier runs the dependents of the chain and of these steps need."""
        jobs, dependents = self._mirror.definitions, self._mirror.dependents
        again = {self._head.name, *repeated}
        after = {each for name in again for each in dependents.get(name, ())}.difference(self._head.steps)
        needed = ({*jobs[name].parents} | find_side_parents(name, jobs.get, dependents) for name in after)
        return set[str]().union(*needed) - again

    async def _find_tries(self, request: Request, head: Job, name: str, id: str | None) -> tuple[Run, ChainTry]:
        """Return the run that the request means, and the newest try of the chain's run to which that belongs."""
        pending = self._list_pending(head.name)
        tries = ChainTryReader(self._context)
        named = await self._read_named(name, id) if id is not None else await self._find_failed_try(request, head, name)
        own, former = named, None
        if named.job != head.name:
            shared = named.first.shared
            own = await self._reader.read_run(head.name, shared.run_id) if shared and shared.run_id else None
        if own is None:
            if (former := await read_former_try(self._reader, head, named.job, named.run_id)) is None:
                raise HttpError(
                    404, f"the history no longer has that run of {head.name}: a backfill can run its time again"
                )
            own = Run([former.head])
        series = await self._reader.read_series(head.name, own.run_id)
        latest = series.latest_of(own)
        may_replace = latest.run_id if latest.first.steps is not None else 0
        self._check_ended([own, *series.repeats_of(own)], pending, besides=may_replace)
        return named, former if former is not None and latest is own else await tries.read_newest(latest.first)

    async def _find_failed_try(self, request: Request, head: Job, name: str) -> Run:
        """A step's own failure stands for a run that is still open, or from before the chain had runs of its own."""
        series = await self._reader.read_series(name, 0)
        if name == head.name and (failure := series.newest_open_failure()) is not None:
            return failure
        for step in head.steps if name == head.name else ():
            state = state_of(self._mirror, step)
            has_failed = state.status in (JobStatus.FAILED, JobStatus.PARTIALLY_FAILED)
            if has_failed and (run := await self._reader.read_run(step, state.status_run_id)) is not None:
                shared = run.first.shared
                if shared is None or not shared.run_id or (head.name, shared.run_id) in self._mirror.run_records:
                    return run
        return self._pick_failure(request, name, series)


def _find_replaced(last: ChainTry) -> tuple[int, int] | None:
    """Return `ChainStart.replaces`. Raises RerunError."""
    if last.head.state.is_final or last.head.steps is None:
        return None
    if executing := [name for name, run in last.runs.items() if run.placeholder is None and not run.is_complete]:
        raise RerunError("run", f"{join_names(executing)} is still running: wait until it has ended, or end it")
    return last.head.run_id, len(last.list_statuses()) + len(last.head.steps.left_out)


def _find_warnings(last: ChainTry, repeated: Sequence[str]) -> Iterator[str]:
    if not last.head.state.is_final:
        yield f"this ends the open run {last.head.run_id}, without its handlers, and withdraws its approvals"
    if last.head.reason == Reason.UNKNOWN_OUTCOME:
        yield "the run may have gone on after the backup, so these steps may have done their work"
    for run in (last.runs[name] for name in repeated if name in last.runs):
        yield from (f"{run.job}: {warning}" for warning in warn_if_lost(run))
