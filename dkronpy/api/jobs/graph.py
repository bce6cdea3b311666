"""The routes of the dependency graph: which jobs run after which, and which parents have met their condition."""

from collections.abc import Iterable
from typing import Final

import msgspec
from aiohttp.web import Request
from msgspec import UNSET, UnsetType

from dkronpy.api.base.parameters import JobName
from dkronpy.api.base.routing import ContextResource, route
from dkronpy.api.base.schemas import CheckResult, ParentRunSchema, describe_parent_runs
from dkronpy.api.base.visibility import Visibility
from dkronpy.core.model.auth.roles import Permission
from dkronpy.core.model.dependency import Dependency, ParentOutcome, RequiredParents
from dkronpy.core.model.job import Job
from dkronpy.core.model.job_state import JobStatus
from dkronpy.core.model.runs.execution import ParentRun
from dkronpy.core.planner.chains.graph import find_reachable
from dkronpy.core.planner.chains.kinship import Kinship
from dkronpy.core.values.units import TimeNs, format_duration
from dkronpy.storage.catalog.chains import find_blocking_ancestors
from dkronpy.storage.catalog.job_names import state_of, unfinished_executions
from dkronpy.storage.catalog.mirror import Mirror

_OUTCOME_WORDS: Final = {
    ParentOutcome.SUCCESS: "success",
    ParentOutcome.FAILURE: "failure",
    ParentOutcome.COMPLETION: "run",
}


class GraphParentSchema(msgspec.Struct, frozen=True):
    """A parent and its required outcome."""

    job: str
    on: ParentOutcome
    exists: bool
    """False if the job has been deleted."""
    met: list[ParentRunSchema]
    """This parent's runs that have met the condition, while the job waits for its other parents."""


class GraphJobSchema(msgspec.Struct, frozen=True):
    """A job that has parents or dependents. `require` and `window` are null if it has no parents."""

    name: str
    status: JobStatus
    disabled: bool
    running: int
    """Executions that have not ended."""
    parents: list[GraphParentSchema]
    require: RequiredParents | None
    window: str | None
    children: list[str]
    shadow: bool
    blocked_by: list[str]
    """The broken ancestors that keep it from running."""
    check: CheckResult | UnsetType = UNSET
    """Not sent: the job itself has it."""


class GraphSchema(msgspec.Struct, frozen=True):
    """Jobs that run after each other, sorted by name."""

    jobs: list[GraphJobSchema]


class GraphRoutes(ContextResource, tag="jobs"):
    @route("GET /v1/graph", Permission.VIEW)
    async def get_graph(self, request: Request) -> GraphSchema:
        """All jobs that have parents or dependents, by name, and which parents have already met their condition."""
        visibility = self._visibility_of(request)
        jobs = visibility.jobs.keys()
        names = set[str]()
        for parent, children in self._mirror.dependents.items():
            if visible := jobs & children:
                names.update(visible, jobs & {parent})
        return self._describe_graph(names, visibility)

    @route("GET /v1/jobs/{job}/graph", Permission.VIEW)
    async def get_job_graph(self, request: Request, name: JobName) -> GraphSchema:
        """The job, and all its direct and indirect parents and dependents. Sorted by name."""
        self._context.require_job(name)
        visibility = self._visibility_of(request)
        jobs = visibility.jobs
        ancestors = find_reachable(name, lambda job: jobs[job].value.parents if job in jobs else ())
        descendants = find_reachable(name, lambda job: self._visible_children(job, visibility))
        return self._describe_graph((job for job in ancestors | descendants if job in jobs), visibility)

    def _visible_children(self, name: str, visibility: Visibility) -> set[str]:
        return self._mirror.dependents.get(name, set()) - visibility.hidden_relatives(name)

    def _describe_graph(self, names: Iterable[str], visibility: Visibility) -> GraphSchema:
        now = self._now()
        return GraphSchema([self._describe(self._mirror.jobs[name].value, now, visibility) for name in sorted(names)])

    def _describe(self, job: Job, now: TimeNs, visibility: Visibility) -> GraphJobSchema:
        dependency = job.dependency
        state = state_of(self._mirror, job.name)
        parents: list[GraphParentSchema] = []
        pending = waiting_parent_runs(self._mirror, job, now)
        for parent in () if dependency is None else dependency.parents:
            runs = describe_parent_runs(run for run in pending if run.job == parent.job)
            parents.append(GraphParentSchema(parent.job, parent.on, parent.job in self._mirror.jobs, runs))
        return GraphJobSchema(
            name=job.name,
            status=state.status,
            disabled=job.disabled,
            running=sum(1 for _ in unfinished_executions(self._mirror, job.name)),
            parents=parents,
            require=None if dependency is None else dependency.require,
            window=None if dependency is None else format_duration(dependency.window),
            children=sorted(self._visible_children(job.name, visibility)),
            shadow=job.shadow,
            blocked_by=sorted(filter(visibility.sees, find_blocking_ancestors(self._mirror, job))),
        )


def waiting_parent_runs(mirror: Mirror, job: Job, now: TimeNs) -> list[ParentRun]:
    """Return the parents' runs that count towards the job's next run, while it waits for other parents. Those of an
    earlier cycle only wait for a rerun, and are left out."""
    dependency = job.dependency
    if dependency is None or dependency.needs_only_one_parent:
        return []
    kinship = Kinship(dependency, mirror.definitions.get)

    def counts(run: ParentRun) -> bool:
        common = kinship.common_ancestors(run.job)
        if any(run.ancestry.get(name, run.at) < state_of(mirror, name).status_run_id for name in common):
            return False
        return not common.isdisjoint(run.ancestry) or (run.chain.past_time or run.at) >= now - dependency.window

    return [run for run in state_of(mirror, job.name).met if run.job in dependency.names and counts(run)]


def describe_dependency(dependency: Dependency) -> str:
    """Describe in plain English what a job runs after."""
    parts = [f"{_OUTCOME_WORDS[parent.on]} of {parent.job}" for parent in dependency.parents]
    if dependency.needs_only_one_parent:
        return " or ".join(f"every {part}" for part in parts)
    parts = [f"a {part}" for part in parts]
    return f"{', '.join(parts[:-1])} and {parts[-1]} that end within {format_duration(dependency.window)} of each other"
