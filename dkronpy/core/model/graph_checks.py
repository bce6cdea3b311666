"""Finds what can only be wrong about several jobs together: the shape of a chain, and values that never arrive."""

from collections.abc import Callable, Collection, Container, Iterator, Mapping
from dataclasses import dataclass, field
from typing import Final, NamedTuple

from msgspec.structs import replace

from dkronpy.client.short_form import MAX_STEPS
from dkronpy.core.model.chain_index import ChainIndex
from dkronpy.core.model.chain_version import as_first_step
from dkronpy.core.model.dependency import RequiredParents
from dkronpy.core.model.job import Job
from dkronpy.core.model.job_variables import find_unknown_variables
from dkronpy.core.model.runs.files import PARENT_FILES_VARIABLE
from dkronpy.core.model.runs.parent_variables import find_parent_variables, names_of_parent, variable_name
from dkronpy.core.options.http import HTTP_DESCRIPTION
from dkronpy.core.values.placeholders import find_variable_names

_ABOUT_ANY_PARENT: Final = ("JOB", "STATUS", "SCHEDULE_TIME")


class GraphError(NamedTuple):
    """A mistake in the `field` of a `job` that is being written."""

    job: str
    field: str
    message: str


@dataclass(frozen=True)
class JobGraph:
    """The stored jobs, and those that a request writes in their place. None stands for one that it removes."""

    stored: Mapping[str, Job]
    dependents: Mapping[str, Collection[str]]
    chains: ChainIndex
    variables: Container[str]
    """The cluster's variables."""
    written: Mapping[str, Job | None] = field(default_factory=dict[str, Job | None])

    def get(self, name: str) -> Job | None:
        return self.written[name] if name in self.written else self.stored.get(name)

    def with_parents(self, job: Job) -> Job:
        """Return a first step with the parents of its chain, and any other job as it is."""
        head = self.get(job.chain) if job.first_step else None
        return job if head is None else as_first_step(job, head)

    def earlier_steps(self, job: Job) -> list[Job]:
        """Return the steps of the job's chain from which it descends."""
        found = {job.name: job}
        queue = [job]
        for step in queue:
            for parent in map(self.get, step.parents if step.is_later_step else ()):
                if parent is not None and parent.chain == job.chain and parent.name not in found:
                    found[parent.name] = parent
                    queue.append(parent)
        return queue[1:]

    def concerned_by(self, job: Job) -> set[str]:
        """Return the stored jobs that can get values from this one."""
        dependents = self.dependents.get(job.name, ())
        firsts = (step for name in dependents for step in self.stored[name].steps[:1] if step in self.stored)
        return {*dependents, *firsts, *self.chains.steps_of(job)} - {job.name}


def find_graph_errors(
    before: JobGraph, written: Mapping[str, Job | None], can_see: Callable[[str], bool] = lambda _: True
) -> Iterator[GraphError]:
    """Yield the mistakes that writing these jobs would add. What is wrong with the stored jobs already may stay."""
    after = JobGraph(before.stored, before.dependents, before.chains, before.variables, written)
    steps = ChainIndex()
    for job in filter(None, written.values()):
        steps.note_edit(None, job)
    culprits: dict[str, str] = {}
    for name, job in written.items():
        old = before.get(name)
        if job is not None and job != old:
            culprits |= dict.fromkeys(before.concerned_by(old) if old else (), name)
        if job is None or not (job.parents or job.chain_name or (old and old.steps)):
            continue
        chain = {each: step for each, step in before.chains.get(job.chain or name, {}).items() if each not in written}
        chain = {each: step for each, step in (chain | steps.get(job.chain or name, {})).items() if not step.retired_by}
        problems = _find_step_errors(after, job, old, chain) if job.chain else _find_head_errors(job, old, chain)
        yield from (GraphError(name, *problem) for problem in problems)
        tolerated = _find_lacking(before, old) if old else set[str]()
        needed = find_parent_variables(job.executor_config).needed
        for variable in sorted(needed.intersection(_find_lacking(after, job)) - tolerated):
            option = next(option for option, text in job.executor_config.items() if variable in text)
            yield GraphError(name, f"executor_config.{option}", _describe_lacking(after, job, variable))
    for name, culprit in culprits.items():
        if name not in written and (job := before.get(name)) and (lost := find_lost_variables(before, after, job, job)):
            other = name if can_see(name) else "a job that your roles don't show"
            yield GraphError(
                culprit, "", f"{other} uses ${lost[0]}, which it would no longer get: change that job first"
            )


def find_lost_variables(before: JobGraph, after: JobGraph, old: Job, new: Job) -> list[str]:
    """Return the variables that a job names, and that it can get before a change of other jobs but not after it."""
    return sorted(_find_lacking(after, new) - _find_lacking(before, old))


def _find_head_errors(head: Job, old: Job | None, steps: Mapping[str, Job]) -> Iterator[tuple[str, str]]:
    if head.steps == (old.steps if old else ()) and (not head.steps or steps.keys() >= {*head.steps}):
        return
    fix = "write the steps themselves in a file, and apply that"
    if missing := [name for name in head.steps if name not in steps]:
        yield "steps", f"{missing[0]} is no step of {head.name}: {fix}"
    elif others := sorted(steps.keys() - {*head.steps}):
        yield "steps", f"lacks {others[0]}: delete that step, or {fix}"
    elif head.steps and (not steps[head.steps[0]].first_step or len(head.steps) > len(steps)):
        yield "steps", f"must name each step once, and begin with the first: {fix}"


def _find_step_errors(
    graph: JobGraph, job: Job, old: Job | None, steps: Mapping[str, Job]
) -> Iterator[tuple[str, str]]:
    head = graph.get(job.chain)
    if head is None or not head.steps:
        yield "chain", f"there is no chain {job.chain}: write its steps in a file, and apply that"
        return
    has_outside_parent = not steps.keys() >= {*job.parents}
    if job.first_step:
        if first := next((name for name, step in steps.items() if step.first_step and name != job.name), ""):
            yield "first_step", f'the chain {job.chain} begins with {first}: to leave it, write chain: ""'
        if job.same_node and len(head.parents) != 1:
            yield "same_node", f"needs exactly one parent: name it in the depends_on of {head.name}, or choose by tags"
    elif steps.keys().isdisjoint(job.parents):
        fix = f'name an earlier step, or write chain: "" to take the job out of {job.chain}'
        yield "depends_on", f"has no step of the chain: {fix}" if job.parents else f"is missing: {fix}"
    elif job.depends_on and job.depends_on.require is RequiredParents.ANY and has_outside_parent:
        yield "depends_on.require", "can't be any for a step with a parent outside its chain: make it a job of its own"
    if len(steps) > MAX_STEPS and (old is None or old.chain != job.chain):
        yield "chain", f"{job.chain} can't have more than {MAX_STEPS} steps: make the job depend on it instead"
    if not steps.keys().isdisjoint(head.parents) and job.first_step:
        yield "depends_on", "the first step can't follow another step of its chain: change the order of the steps"
    if job.undoes and (unknown := sorted({*job.undoes} - {step.name for step in graph.earlier_steps(job)})):
        yield "undoes", f"{unknown[0]} is no step before this one: name one that it follows"
    if old is None or old.executor_config != job.executor_config:
        as_run = replace(graph.with_parents(job), first_step=False, chain="") if job.first_step else job
        yield from find_unknown_variables(as_run, graph.variables, {key for each in head.schedules for key in each.env})
    declared = {each.name for each in head.parameters}
    for index, each in enumerate(job.parameters):
        if each.default is None and each.name not in declared:
            yield f"parameters.{index}.default", "is missing: write one, or declare the parameter for the whole chain"


# ---- Values that never arrive.


def _find_lacking(graph: JobGraph, job: Job) -> set[str]:
    """Return the variables about parents that the job names, and that no run of them can give it."""
    job = graph.with_parents(job)
    mentioned = find_parent_variables(job.executor_config).mentioned if job.parents else ()
    parents = [*filter(None, map(graph.get, job.parents if mentioned else ()))]
    if len(parents) < len(job.parents):  # Without a server, a parent may be unknown.
        return set()
    own = {parameter.name for parameter in job.parameters}
    earlier = graph.earlier_steps(job)
    names, prefixes = {PARENT_FILES_VARIABLE}, set[str]()
    for source in (*parents, *earlier):
        is_parent = source.name in job.parents
        for label in (*((name,) for name in names_of_parent(source.name, _common_chain(job, source))), ()):
            if is_parent:
                names.update(variable_name(*label, key) for key in _ABOUT_ANY_PARENT)
                names.update(variable_name(*label, "PARAM", each.name) for each in source.parameters)
            if (is_parent or label) and source.executor != HTTP_DESCRIPTION.name:
                prefixes.add(variable_name(*label, "DATA_"))
    return {
        name
        for name in mentioned
        if not (name in names or name in own or name in graph.variables or f"{name}_".startswith(tuple(prefixes)))
    }


def _common_chain(job: Job, other: Job) -> str:
    return job.chain if job.is_later_step and other.chain == job.chain else ""


def _describe_lacking(graph: JobGraph, job: Job, variable: str) -> str:
    if "_PARAM_" in variable:
        why = "no parent of that name declares such a parameter"
    else:
        parent = graph.get(graph.with_parents(job).parents[0]) or job
        example = variable_name(min(names_of_parent(parent.name, _common_chain(job, parent)), key=len), "DATA_ROWS")
        why = f"it names no parent or earlier step that can return data, as ${example} would"
    is_placeholder = any(variable in find_variable_names(text) for text in job.executor_config.values())
    default = "" if is_placeholder else f", or write ${{{variable[:100]}:-}}"  # Only a shell knows defaults.
    return f"${variable[:100]} never has a value, because {why}: correct it{default}"
