"""Compares the jobs of a write with the other stored jobs: which are changed, renamed or pruned, and what looks like a
mistake. Nothing here writes."""

from collections.abc import Container, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Literal

from msgspec.structs import replace

from dkronpy.api.jobs.dialects import Dialect
from dkronpy.api.jobs.validation import MAX_ERRORS, name_in
from dkronpy.core.model.apply_request import ApplyRequest
from dkronpy.core.model.job import Job, keep_revision
from dkronpy.core.model.runs.execution import ExecutionState
from dkronpy.core.options.options import FieldProblem
from dkronpy.core.planner.state.rename import Rename
from dkronpy.core.values.fields import SpecError, check_name
from dkronpy.core.values.scalars import object_or_empty, scalar_text
from dkronpy.storage.catalog.job_names import unfinished_executions
from dkronpy.storage.catalog.mirror import Mirror
from dkronpy.storage.catalog.tables import Versioned
from dkronpy.storage.catalog.writers.renames import was_renamed
from dkronpy.storage.catalog.writing import OwnedByDirectoryError
from dkronpy.util.plain_text import join_names
from dkronpy.util.time_slices import cooperatively

if TYPE_CHECKING:
    from dkronpy.api.base.visibility import Visibility

ApplyAction = Literal[
    "created", "changed", "renamed", "pruned", "deleted", "unchanged", "conflict", "refused", "failed"
]


@dataclass(slots=True)
class JobPlan:
    """What happens to one job."""

    job: Job
    stored: Versioned[Job] | None
    """The stored job as it will be after the request's renames, if the caller may see it."""
    action: ApplyAction = "changed"
    """Only `apply` tells the actions apart."""
    position: int = 0
    """Where its document is among those of the request."""
    dialect: Dialect = Dialect.OWN
    warnings: list[FieldProblem] = field(default_factory=list[FieldProblem])
    refusals: Sequence[FieldProblem] = ()
    """Why the caller's roles forbid it."""
    former_name: str = ""
    """Empty unless the job is still to be renamed."""
    renamed_from: str = ""
    """What the request says, even if the rename has taken place or there is no such job."""
    written_with: Container[str] = ()
    """The names of all stored jobs that the request writes or removes."""
    problem: str = ""
    notes: list[str] = field(default_factory=list[str])
    notices: Sequence[str] = ()
    """What its rename changes."""
    ended_runs: Sequence[str] = ()
    head: Job | None = None
    """The chain of a step, as it will be."""
    is_renamed: bool = False
    has_new_version: bool = False
    """Whether it is a chain whose steps change, so that it is written even if it is unchanged itself."""
    older_runs: Sequence[int] = ()
    """The open runs of such a chain."""

    @property
    def needs_write(self) -> bool:
        return not self.problem and (self.action != "unchanged" or self.has_new_version)

    @property
    def old(self) -> Job | None:
        return None if self.stored is None else self.stored.value

    def warn(self, field: str, message: str) -> None:
        if field not in self.job.intended and (field, message) not in self.warnings:
            self.warnings.append((field, message))

    def give_up(self, action: ApplyAction, problem: str) -> None:
        self.action = action
        self.problem = problem


def choose_action(plan: JobPlan, applied_set: str | None) -> None:
    """Decide what to do with a job, and add it to the set unless a directory defines it."""
    old = plan.old
    if applied_set and not (old and old.source):
        plan.job = replace(plan.job, applied_set=applied_set, pruned=False)
    if old is None:
        plan.action = "created"
    elif not plan.former_name and _is_same(plan.job, old):
        plan.action = "unchanged"
    elif old.source:
        plan.give_up("refused", str(OwnedByDirectoryError.job(old)))
    else:
        plan.action = "renamed" if plan.former_name else "changed"


def _is_same(job: Job, old: Job) -> bool:
    if (job.applied_set, job.pruned) != (old.applied_set, old.pruned) or old.retired_by:
        return False
    comparable = replace(
        job,
        since=old.since,
        same_work_since=old.same_work_since,
        created=old.created,
        source=old.source,
        removed_from=old.removed_from,
    )
    return comparable == old or job.to_document(old) == old.to_document()


# ---- Warnings.


def strict_message(field: str, message: str) -> str:
    """Return a warning with the way to turn it off, unless it names its own."""
    return message if "intended: [" in message else f"{message}. To keep it as it is, write intended: [{field}]"


def require_no_warnings(plans: Mapping[str, JobPlan], removals: Mapping[str, JobPlan]) -> None:
    """Raise SpecError with all warnings and refusals. `plans` are in the order of the request."""
    errors = [("prune", f"{name}: {plan.problem}") for name, plan in removals.items() if plan.problem]
    for index, plan in enumerate(plans.values()):
        errors += [(f"jobs.{index}.{field}", strict_message(field, message)) for field, message in plan.warnings]
        if plan.problem:
            errors.append((f"jobs.{index}", plan.problem))
    if errors:
        raise SpecError(errors[:MAX_ERRORS])


def find_ended_runs(plan: JobPlan, mirror: Mirror) -> Sequence[str]:
    """Return the ids of the runs that the edit ends, because an approval only holds for one definition."""
    if (old := plan.old) is None or not plan.needs_write or not (old.approval or plan.job.approval):
        return ()
    if (
        keep_revision(replace(plan.job, created=old.created, version=old.version), old).same_work_since
        and not plan.has_new_version
    ):
        return ()
    unfinished = unfinished_executions(mirror, plan.former_name or old.name)
    return sorted({str(each.run_id) for each in unfinished if each.state is ExecutionState.QUEUED})


def warn_about_sets(plan: JobPlan, others: Mapping[str, Versioned[Job]]) -> None:
    """Refuse to replace a job of another set, and warn if the job waits for one of the `others` that is pruned."""
    job = plan.job
    old = plan.stored.value if plan.stored else job
    is_taken = job.applied_set and old.applied_set not in ("", job.applied_set) and not old.pruned
    if is_taken and not plan.problem and "applied_set" not in job.intended:
        fix = "choose another name, or write intended: [applied_set] to move it here"
        plan.give_up("refused", f"the job belongs to the set {old.applied_set}: {fix}")
    for parent in job.parents:
        if parent in others and others[parent].value.pruned and not job.disabled:
            problem = f"{parent} is pruned, so it no longer starts this job"
            plan.warn(_parents_field(job), f"{problem}: bring its file back, or name another parent")


def _parents_field(job: Job) -> str:
    return "parent_job" if job.parent_job else "depends_on"


# ---- Renames.


def _find_former_names(documents: Sequence[object]) -> dict[str, str]:
    """Return `renamed_from` by the job's name, for the documents that have it. Raises SpecError."""
    new_names: dict[str, str] = {}
    errors: list[tuple[str, str]] = []
    for index, data in enumerate(documents):
        given: object = data.get("renamed_from") if isinstance(data, dict) else None
        if given is None:
            continue
        field = f"jobs.{index}.renamed_from"
        name = name_in(data) or ""
        try:
            former = check_name(scalar_text(given) or "")
        except ValueError:
            former = name
        if former == name:
            errors.append((field, "must be the name that the job had before"))
        elif new_names.setdefault(former, name) != name:
            errors.append((field, f"{new_names[former]} is renamed from {former}, too: keep it in one of them"))
    if errors:
        raise SpecError(errors[:MAX_ERRORS])
    return {name: former for former, name in new_names.items()}


class RequestedRenames:
    """The renames that a request asks for. One is pending while the job exists under its old name only."""

    def __init__(self, documents: Sequence[object], visibility: Visibility | None) -> None:
        """Raises SpecError."""
        self._visibility = visibility
        self._jobs = jobs = dict[str, Versioned[Job]]() if visibility is None else visibility.jobs
        self._former = _find_former_names(documents)
        objects = [object_or_empty(data) for data in documents if self._former]
        self._heads = {name_in(data) for data in objects if data.get("steps")}
        self._requested = {name_in(data) for data in objects}
        for data in objects:
            name, chain = name_in(data) or "", str(data.get("chain"))
            if chain in self._former and self._former.get(name) not in jobs:
                # The chain is renamed, so its steps have its former name, whether or not they were renamed before.
                names = (self._former.get(name, name), name)
                candidates = [f"{self._former[chain]}-{each.removeprefix(f'{chain}-')}" for each in names]
                if former := next((each for each in candidates if each in jobs), ""):
                    self._former[name] = former
        self._pending = {
            old: new
            for new, old in self._former.items()
            if old in jobs and new not in jobs and not (jobs[old].value.steps and new not in self._heads)
        }

    def stored(self, name: str) -> Versioned[Job] | None:
        """Return the stored job that will have this name, as it will be after the renames."""
        former = self._former.get(name, "")
        if name in self._pending and name in self._heads:  # The job becomes a step of a chain that takes its name.
            return None
        stored = self._jobs.get(former if former in self._pending else name)
        return stored and Versioned(after_renames(stored.value, self._pending), stored.revision)

    def add_to(self, plan: JobPlan) -> None:
        """Note in a plan whether its job is renamed. Raises SpecError if the request uses a name that it gives up."""
        job = plan.job
        for parent in job.parents:
            if parent in self._pending:
                raise SpecError([(_parents_field(job), f"{parent} is being renamed: write {self._pending[parent]}")])
        plan.renamed_from = self._former.get(job.name, "")
        if plan.stored is None or self._visibility is None:
            return
        mirror = self._visibility.mirror
        # A rename sets `hash_id` if the job's times would move otherwise. `renamed_from` stands for that field.
        hash_id = plan.stored.value.hash_id
        if (former := self._former.get(job.name)) is None:
            if hash_id and not job.hash_id and was_renamed(mirror, hash_id, job.name):
                _warn_if_times_move(plan, hash_id)
            return
        plan.job = replace(job, hash_id=job.hash_id or hash_id)
        if former in self._pending:
            if former in self._requested and former != job.chain:
                fix = "remove it, and use that name again only after the rename"
                raise SpecError([("renamed_from", f"the job {former} is still defined here: {fix}")])
            plan.former_name = former
        elif former in self._jobs and not (
            former in self._requested or former in plan.stored.value.steps or was_renamed(mirror, former, job.name)
        ):
            problem = f"{former} can't be renamed, because {job.name} exists, too: delete one of them"
            raise SpecError([("renamed_from", problem)])


def _warn_if_times_move(plan: JobPlan, former: str) -> None:
    """Warn if the job, as it is defined now, would get a `hash_id` in a rename."""
    if Rename(former, plan.job.name).job(replace(plan.job, name=former)).hash_id:
        problem = "the job's times move, because they no longer derive from its former name"
        plan.warn("hash_id", f"{problem}. Write hash_id: {former} to keep them, or intended: [hash_id]")


def after_renames(job: Job, new_names: Mapping[str, str]) -> Job:
    """Return the job with the new names for itself, its parents and its chain."""
    for name in (job.name, *job.parents, job.chain, *job.steps, *job.undoes):
        if name in new_names:
            job = Rename(name, new_names[name]).job(job)
    return job


async def warn_about_lookalikes(plans: Mapping[str, JobPlan], others: Mapping[str, Versioned[Job]]) -> None:
    """Warn of each new job that seems to be one of the `others` under a new name."""
    created = [plan for plan in plans.values() if plan.action == "created" and plan.job.executor_config]
    if not created:
        return
    commands = {plan.job.executor_config.get("command") for plan in created}  # This rules out most jobs quickly.
    similar = [each.value for each in others.values() if each.value.executor_config.get("command") in commands]
    names = {key: job.name async for job in cooperatively(similar) if not job.disabled for key in _identities(job)}
    async for plan in cooperatively(created if names else ()):
        if name := next((names[key] for key in _identities(plan.job) if key in names), None):
            plan.warn("name", f"the job does the same as {name}. To rename that job, write renamed_from: {name}")


def _identities(job: Job) -> Iterator[tuple[object, ...]]:
    """Yield what a job has in common with its renamed self. If it has just left the same set, its work is enough."""
    work = job.executor, frozenset(job.executor_config.items())
    yield work, job.schedule, job.timezone, job.parents, frozenset(job.tags.items())
    if job.applied_set:
        yield work, job.applied_set


# ---- Pruning.


def plan_removals(request: ApplyRequest, others: Mapping[str, Versioned[Job]]) -> dict[str, JobPlan]:
    """Return the plans for those of the `others` that belong to the request's set. A chain is disabled as a whole."""
    action: ApplyAction = "deleted" if request.delete else "pruned"
    return {
        name: JobPlan(replace(stored.value, disabled=True, pruned=True), stored, action)
        for name, stored in others.items()
        if stored.value.applied_set == request.applied_set and not stored.value.retired_by
        if request.delete or not (stored.value.pruned or stored.value.chain)
    }


def find_removal_errors(
    request: ApplyRequest,
    plans: Mapping[str, JobPlan],
    removals: Mapping[str, JobPlan],
    visibility: Visibility,
) -> Iterator[str]:
    """Yield why the removals look like a mistake, such as a wrong directory, or are impossible."""
    kept = sum(old.applied_set == request.applied_set for plan in plans.values() if (old := plan.old) and not old.chain)
    lost = sorted(name for name, plan in removals.items() if plan.old and not (plan.old.pruned or plan.old.chain))
    if len(lost) > kept and not request.force:
        share = f"{len(lost)} of the {len(lost) + kept} jobs of the set {request.applied_set}"
        yield f"it would remove {share} ({join_names(lost)}): check that no file is missing, or add --force"
    mirror = visibility.mirror
    renamed = {plan.former_name for plan in plans.values()}
    removed = {*removals, *(step for plan in removals.values() for step in plan.job.steps)}
    dependents = {child for name in removed for child in mirror.dependents.get(name, ())}
    outside = (mirror.jobs[name].value for name in sorted(dependents.difference(plans, removed, renamed)))
    for job in (*(plan.job for plan in plans.values()), *outside):
        parents = [parent for parent in job.parents if parent in removed]
        if parents and (request.delete or not (job.disabled or request.force)):
            name = job.name if job.name in plans or visibility.sees(job.name) else "a job that your roles don't show"
            fix = "remove or change that job, too" + ("" if request.delete else ", or add --force")
            yield f"it would remove {join_names(parents)}, on which {name} depends: {fix}"
