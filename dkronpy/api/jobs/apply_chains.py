"""The rules by which `POST /v1/apply` replaces a chain as a whole. Nothing here writes."""

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from typing import TYPE_CHECKING

from msgspec.structs import replace

from dkronpy.api.jobs.apply_plan import JobPlan
from dkronpy.core.model.apply_request import ApplyRequest
from dkronpy.core.model.graph_checks import GraphError
from dkronpy.core.model.job import Job
from dkronpy.util.plain_text import join_names

if TYPE_CHECKING:
    from dkronpy.api.base.visibility import Visibility


class ChainReplacement:
    """The stored jobs that the request's chains replace, and what stands in the way."""

    def __init__(self, request: ApplyRequest, plans: Mapping[str, JobPlan], visibility: Visibility):
        self._request = request
        self._plans = plans
        self._mirror = mirror = visibility.mirror
        self._visibility = visibility
        self._renamed = {plan.former_name for plan in plans.values()}
        self._errors: list[GraphError] = []
        self._successors: dict[str, str] = {}
        """For each job that goes, one of the request's jobs that take its place."""
        steps: dict[str, list[JobPlan]] = {chain: [] for chain in request.chains}
        for plan in plans.values():
            if plan.job.chain in steps:
                steps[plan.job.chain].append(plan)
        for plan in plans.values():
            if plan.job.first_step and plan.job.chain in steps:
                self._replace_chain(plan, steps[plan.job.chain])
            elif not plan.job.chain and plan.job.name in mirror.chains and (plan.stored is None or plan.former_name):
                self._replace_chain_by_job(plan)

    def _leftovers(self, jobs: Iterable[Job]) -> list[Job]:
        return [job for job in jobs if job.name not in self._plans and job.name not in self._renamed]

    def _is_in_set(self, job: Job) -> bool:
        return bool(job.applied_set) and job.applied_set == self._request.applied_set

    def _replace_chain(self, first: JobPlan, steps: Sequence[JobPlan]) -> None:
        chain = first.job.chain
        former_chains = {plan.stored.value.chain for plan in steps if plan.stored and plan.renamed_from}
        for name in {chain, *former_chains}:
            gone = self._leftovers(self._mirror.chains.get(name, {}).values())
            self._successors |= dict.fromkeys((job.name for job in gone), first.job.name)
        if chain in self._mirror.chains or first.stored is not None:
            return
        former = first.renamed_from.removesuffix(first.job.name.removeprefix(chain))
        parents = {name for plan in steps for name in plan.job.parents}
        namesakes = filter(None, map(self._visibility.get_job, sorted({chain, former} - parents)))
        for job in self._leftovers(each.value for each in namesakes):
            if self._is_in_set(job):
                self._successors[job.name] = first.job.name
            else:
                fix = f"if the chain replaces it, write renamed_from: {job.name} in a step. Or choose another name"
                self._errors.append(GraphError(first.job.name, "chain", f"there is a job {job.name} already: {fix}"))

    def _replace_chain_by_job(self, plan: JobPlan) -> None:
        name = plan.job.name
        steps = self._mirror.chains[name]
        gone = [job for job in self._leftovers(steps.values()) if self._visibility.sees(job.name)]
        if name in self._request.chains or not gone:
            return
        if plan.former_name in steps or all(map(self._is_in_set, gone)):
            self._successors |= dict.fromkeys((job.name for job in gone), name)
        else:
            first = min(gone, key=lambda job: not job.first_step).name
            problem = f"there is a chain {name}, with the steps {join_names(sorted(job.name for job in gone))}"
            fix = f"if this job replaces them, write renamed_from: {first}. Otherwise choose another name"
            self._errors.append(GraphError(name, "name", f"{problem}: {fix}"))

    def plan_removals(self) -> dict[str, JobPlan]:
        stored = {name: self._mirror.jobs[name] for name in self._successors if self._visibility.sees(name)}
        return {
            name: JobPlan(replace(each.value, disabled=True, pruned=True), each, "deleted")
            for name, each in stored.items()
        }

    def find_errors(self) -> Iterator[GraphError]:
        yield from self._errors
        planned_dependents = defaultdict[str, set[str]](set)
        for name, plan in self._plans.items():
            for parent in plan.job.parents:
                planned_dependents[parent].add(name)
            owner = plan.stored.value.chain if plan.stored else ""
            if owner and plan.job.chain not in ("", owner) and not (plan.renamed_from or owner in self._request.chains):
                yield GraphError(name, "name", f"{name} is a step of the chain {owner}: choose another name")
        affected = {*self._plans, *self._successors, *self._renamed}
        for name, successor in self._successors.items():
            stay = {each for each in self._mirror.dependents.get(name, ()) if each not in affected}
            if self._request.delete:
                stay = {each for each in stay if not self._is_in_set(self._mirror.definitions[each])}
            if users := stay | planned_dependents[name]:
                shown = {each if self._visibility.sees(each) else "a job that your roles don't show" for each in users}
                problem = f"{name} would be deleted, but {join_names(sorted(shown))} depends on it"
                yield GraphError(successor, "", f"{problem}: change that job, too, or keep the step")


def refuse_together(plans: Collection[JobPlan]) -> None:
    """Write no step of a chain if one is refused, because half a chain would run."""
    refused = {plan.job.chain: plan.job.name for plan in plans if plan.problem and plan.job.chain}
    for plan in plans if refused else ():
        if plan.job.chain in refused and plan.action != "unchanged" and not plan.problem:
            plan.give_up("refused", f"the chain is not changed, because its step {refused[plan.job.chain]} is refused")
