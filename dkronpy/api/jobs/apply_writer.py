"""Carries out the plans of `POST /v1/apply`."""

import asyncio
from collections import deque
from collections.abc import Generator, Sequence
from contextlib import contextmanager

from aiohttp.web import Request
from msgspec.structs import replace

from dkronpy.api.base.access import author_of
from dkronpy.api.base.context import ApiContext
from dkronpy.api.base.responses import HttpError, to_problem
from dkronpy.api.jobs.apply_plan import ApplyAction, JobPlan
from dkronpy.api.jobs.rename import rename_job
from dkronpy.core.model.apply_request import ApplyRequest
from dkronpy.core.model.job import count_dependents
from dkronpy.core.model.runs.execution import ExecutionKey
from dkronpy.storage.catalog.chain_runs import list_open_runs
from dkronpy.storage.catalog.writing import EditConflictError, JobError
from dkronpy.storage.store.contract import StoreError
from dkronpy.util.tasks import shielded


class ApplyWriter:
    def __init__(self, context: ApiContext, request: Request, body: ApplyRequest, batches: Sequence[list[JobPlan]]):
        self._context = context
        self._catalog = context.services.catalog
        self._mirror = context.services.mirror
        self._request = request
        self._by = author_of(request)
        self._body = body
        self.remaining = deque(batches)
        plans = [plan for batch in batches for plan in batch]
        self._dependents = count_dependents(plan.job for plan in plans if not plan.problem)
        self._heads = {plan.job.name: plan for plan in plans if plan.job.steps or (plan.old and plan.old.steps)}
        self._problems: dict[ApplyAction, str] = {}
        self._begun: set[str] = set()
        self._broken: dict[str, str] = {}
        """For each chain, a job of it that could not be written."""
        self._writing: asyncio.Future[None] | None = None

    async def write_next(self) -> list[JobPlan]:
        """Write a batch and return it. The writes go on if the caller is cancelled."""
        batch = self.remaining.popleft()
        self._writing = asyncio.ensure_future(self._write_batch(batch))
        await shielded(self._writing)
        return batch

    async def finish_chains(self) -> None:
        """Write the rest of the chains that are begun, although nobody waits for it any more."""
        if self._writing is not None:
            await self._writing
        for batch in self.remaining if self._begun else ():
            await self._write_batch([plan for plan in batch if plan.job.chain_name in self._begun])

    async def _write_batch(self, batch: Sequence[JobPlan]) -> None:
        for plan in [plan for plan in batch if plan.needs_write]:
            if "failed" in self._problems:
                plan.give_up("failed", self._problems["failed"])
            elif (culprit := self._broken.get(plan.job.chain_name)) is not None:
                plan.give_up("refused", f"the chain keeps its version, because {culprit} was not written")
            elif self._problems and plan.action in ("pruned", "deleted") and plan.job.chain not in self._begun:
                plan.give_up("refused", "it is not pruned until the other jobs can be written")  # One may replace it.
        if not self._body.dry_run:
            writes = [plan for plan in batch if plan.needs_write]
            self._begun.update(filter(None, (plan.job.chain_name for plan in writes)))
            for head in filter(None, (self._heads.get(plan.job.chain) for plan in writes)):
                with noting_errors(head):  # A step names its chain, so that goes first.
                    await self._rename(head)
            await asyncio.gather(*map(self._write, writes))
        self._problems |= {plan.action: plan.problem for plan in batch if plan.problem}
        self._broken |= {plan.job.chain_name: plan.job.name for plan in batch if plan.problem and plan.job.chain_name}

    async def _rename(self, plan: JobPlan) -> None:
        if plan.former_name and not (plan.is_renamed or plan.problem):
            plan.is_renamed = True
            plan.notices = await rename_job(
                self._context, self._request, plan.former_name, plan.job.name, plan.written_with
            )

    async def _write(self, plan: JobPlan) -> None:
        job = plan.job
        head = self._heads.get(job.chain_name)
        if head is not None and head.problem:
            plan.give_up(head.action, head.problem)
            return
        with noting_errors(plan):
            await self._rename(plan)
            expect = 0
            if plan.stored is not None:
                # A rename rewrites the job and its dependents, but only an edit changes `since`.
                current = self._mirror.jobs.get(job.name)
                if current is None or current.value.since != plan.stored.value.since:
                    current = plan.stored
                expect = current.revision
                if plan.action == "pruned":
                    job = replace(current.value, disabled=True, pruned=True)
            if plan.action == "deleted":
                await self._delete(plan, head, expect)
                return
            dependents = 0 if job.chain else self._dependents[job.name]  # A step has no fires that could wait.
            await self._catalog.jobs.put(
                job, by=self._by, expect=expect, dependents=dependents, whole_chain=head is not None
            )
            for run_id in plan.older_runs if self._body.end_runs else ():
                await self._catalog.requests.kill(ExecutionKey(job.name, run_id, 1, ""), by=self._by)

    async def _delete(self, plan: JobPlan, head: JobPlan | None, expect: int) -> None:
        job = plan.job
        if job.chain and head is not None and head.action == "deleted":
            if job.chain not in self._mirror.jobs and job.name in self._mirror.jobs:  # Else the leader does it.
                await self._catalog.jobs.delete(job.name, by=self._by, expect=expect)
        elif job.chain or (job.steps and list_open_runs(self._mirror, job.name)):
            await self._catalog.chains.retire(job.name, by=self._by, expect=expect)
        else:
            sees = self._context.visibility(self._request).sees
            await self._catalog.jobs.delete(job.name, by=self._by, expect=expect, can_see=sees)
        if job.name in self._mirror.jobs:
            plan.notes.append("it stays until the open runs of its chain have ended")


@contextmanager
def noting_errors(plan: JobPlan) -> Generator[None]:
    try:
        yield
    except EditConflictError:
        plan.give_up("conflict", "someone else changed it in the meantime; apply again")
    except (HttpError, JobError, StoreError) as error:
        refusal = to_problem(error)
        problem = "; ".join(f"{each.field}: {each.message}" for each in refusal.errors) or refusal.detail
        plan.give_up("failed" if refusal.status == 503 else "refused", problem)
