"""The rules by which a request with many jobs replaces a chain as a whole. Nothing here writes."""

from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping
from typing import TYPE_CHECKING

from msgspec.structs import replace

from dkronpy.api.jobs.apply_plan import JobPlan, after_renames
from dkronpy.core.model.apply_request import ApplyRequest
from dkronpy.core.model.auth.chain_rights import find_lost_approvals
from dkronpy.core.model.chain_version import find_unfinished_steps, with_stamp
from dkronpy.core.model.graph_checks import GraphError
from dkronpy.core.model.job import Job
from dkronpy.storage.catalog.chain_runs import list_open_runs
from dkronpy.storage.catalog.mirror import Mirror
from dkronpy.util.plain_text import join_names

if TYPE_CHECKING:
    from dkronpy.api.base.visibility import Visibility


class ChainReplacement:
    """The stored steps that the request's chains no longer have, and what stands in the way."""

    def __init__(self, request: ApplyRequest, plans: Mapping[str, JobPlan], visibility: Visibility):
        self._request = request
        self._plans = plans
        self._mirror = mirror = visibility.mirror
        self._visibility = visibility
        self._renamed = {plan.former_name for plan in plans.values()}
        self._successors: dict[str, str] = {}
        """For each step that goes, the request's job that takes the place of its chain."""
        for name, plan in plans.items():
            if plan.job.steps or (plan.old is not None and plan.old.steps):
                for step in mirror.chains.get(plan.former_name or name, {}).values():
                    if not (step.name in plans or step.name in self._renamed or step.retired_by):
                        self._successors |= {} if step.name in plan.job.steps else {step.name: name}

    def _is_in_set(self, job: Job) -> bool:
        return bool(job.applied_set) and job.applied_set == self._request.applied_set

    def plan_removals(self) -> dict[str, JobPlan]:
        stored = {name: self._mirror.jobs[name] for name in self._successors if self._visibility.sees(name)}
        return {
            name: JobPlan(replace(each.value, chain=self._successors[name]), each, "deleted")
            for name, each in stored.items()
        }

    def find_errors(self) -> Iterator[GraphError]:
        planned_dependents = defaultdict[str, set[str]](set)
        for name, plan in self._plans.items():
            for parent in plan.job.parents:
                planned_dependents[parent].add(name)
            if (old := plan.old) is None:
                continue
            if (
                old.chain
                and plan.job.chain not in ("", old.chain)
                and not (plan.renamed_from or old.chain in self._plans)
            ):
                yield GraphError(name, "name", f"{name} is a step of the chain {old.chain}: choose another name")
            if plan.job.steps and not (old.steps or plan.renamed_from or self._is_in_set(old)):
                fix = f"if the chain replaces it, write renamed_from: {name} in a step. Or choose another name"
                yield GraphError(name, "name", f"there is a job {name} already: {fix}")
        affected = {*self._plans, *self._successors, *self._renamed}
        for name, successor in self._successors.items():
            stay = {each for each in self._mirror.dependents.get(name, ()) if each not in affected}
            if self._request.delete:
                stay = {each for each in stay if not self._is_in_set(self._mirror.definitions[each])}
            if users := stay | planned_dependents[name]:
                shown = {each if self._visibility.sees(each) else "a job that your roles don't show" for each in users}
                problem = f"{name} would be deleted, but {join_names(sorted(shown))} depends on it"
                yield GraphError(successor, "", f"{problem}: change that job, too, or keep the step")


def note_new_version(head: JobPlan, plans: Mapping[str, JobPlan], mirror: Mirror) -> None:
    """Have a stored chain written if its steps differ from its version, and note the runs that keep the old one."""
    if (old := head.old) is None or not old.steps or head.problem:
        return
    stored = mirror.definitions[head.former_name or old.name]
    steps = (plans[name] for name in head.job.steps if name in plans)
    is_edited = any(
        step.old is None or with_stamp(replace(step.job, since=-1), step.old).stamped == -1 for step in steps
    )
    if unfinished := find_unfinished_steps(stored, mirror.chains.steps_of(stored).values()):
        head.notes.append(f"this finishes an earlier apply, which has stopped at {join_names(unfinished)}")
        head.action = "changed" if head.action == "unchanged" else head.action
    head.has_new_version = bool(is_edited or unfinished or old.steps != head.job.steps)
    if head.has_new_version:
        head.older_runs = [run.head.run_id for run in list_open_runs(mirror, stored.name)]


def guard_approvals(plans: Mapping[str, JobPlan], removals: Mapping[str, JobPlan], visibility: Visibility) -> None:
    """Add refusals for the changes by which a step gets around an approval of its chain."""
    jobs = visibility.mirror.definitions
    changed = (plan for plan in (*removals.values(), *plans.values()) if plan.action != "unchanged")
    touched = {plan.old.chain_name: plan for plan in changed if plan.old and plan.old.chain_name}
    new_names = {plan.former_name: name for name, plan in plans.items() if plan.former_name}
    for name, plan in touched.items():
        head = plans.get(name)
        if (stored := jobs.get((head and head.former_name) or name)) is None or not stored.steps:
            continue
        old_head, *steps = (
            after_renames(jobs[each], new_names) for each in (stored.name, *stored.steps) if each in jobs
        )
        before = {step.name: step for step in steps}
        new_head = head.job if head else old_head
        after = {each: step for each, step in before.items() if each not in removals}
        after |= {each: plans[each].job for each in (*before, *new_head.steps, plan.job.name) if each in plans}
        plan.refusals = plan.refusals or [*find_lost_approvals(visibility.access, before, after, old_head, new_head)]


def refuse_together(plans: Collection[JobPlan]) -> None:
    """Write nothing of a chain if a part of it is refused."""
    refused = {plan.job.chain_name: plan.job.name for plan in plans if plan.problem and plan.job.chain_name}
    for plan in plans if refused else ():
        if plan.job.chain_name in refused and plan.needs_write:
            plan.give_up("refused", f"the chain is not changed, because {refused[plan.job.chain_name]} is refused")
