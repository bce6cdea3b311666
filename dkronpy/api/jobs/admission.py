"""Decides what the documents of a write become. Every door through which jobs come in calls `admit`, for one job or
many, and adds no check of its own. Nothing here writes. `dkron apply --check` uses it, and must start quickly."""

from collections import ChainMap, Counter
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import chain
from typing import TYPE_CHECKING, Final, NamedTuple

from msgspec.structs import replace

from dkronpy.api.base.known_names import ANY_NAMES, KnownNames, MatchingNames
from dkronpy.api.base.schemas import JOB_FIELDS
from dkronpy.api.jobs.apply_chains import ChainReplacement, guard_approvals
from dkronpy.api.jobs.apply_notes import describe_additions, describe_default_nodes
from dkronpy.api.jobs.apply_plan import JobPlan, RequestedRenames, choose_action
from dkronpy.api.jobs.chain_documents import ChainDocuments, add_heads, without_steps
from dkronpy.api.jobs.default_nodes import with_default_nodes
from dkronpy.api.jobs.dialects import Dialect
from dkronpy.api.jobs.validation import MAX_ERRORS, find_warnings, name_in, read_job
from dkronpy.core.model.apply_request import ApplyRequest
from dkronpy.core.model.auth.roles import Permission
from dkronpy.core.model.chain_index import ChainIndex
from dkronpy.core.model.dependency import topological_layers
from dkronpy.core.model.graph_checks import JobGraph, find_graph_errors
from dkronpy.core.model.job import Job
from dkronpy.core.model.unknown_fields import MAX_REPORTED_FIELDS, find_unknown_fields, has_option
from dkronpy.core.options.options import FieldProblem, Problems
from dkronpy.core.planner.state.rename import Rename
from dkronpy.core.values.fields import SpecError
from dkronpy.core.values.scalars import object_or_empty
from dkronpy.core.values.units import TimeNs
from dkronpy.storage.catalog.ancestors import find_missing_parents, find_relative_errors
from dkronpy.storage.catalog.tables import Versioned
from dkronpy.util.work import IncrementalWork, finish

if TYPE_CHECKING:
    from dkronpy.api.base.visibility import Visibility

FILE_FIELDS: Final = frozenset((*JOB_FIELDS, "renamed_from"))
"""The `other_fields` of jobs in files."""
_BATCH_JOBS: Final = 64
_UNKNOWN_VARIABLES: Final = MatchingNames(lambda name: not name.startswith("PARENT_"))


@dataclass(slots=True)
class Door:
    """How documents are meant, and who sends them."""

    dialect: Dialect
    known: KnownNames = ANY_NAMES
    now: TimeNs = 0
    """With 0, no schedule is in the past."""
    visibility: Visibility | None = None
    """The stored jobs, as the caller sees them. Without it, no parent counts as missing."""
    refusals: Callable[[Job | None, Job], Sequence[FieldProblem]] = lambda _old, _new: ()
    """Returns why the caller's roles forbid a job in place of the stored one."""
    stored: dict[str, Job] = field(default_factory=dict[str, Job])
    """The stored jobs, if there is no `visibility`."""
    other_fields: Collection[str] | None = None
    """The fields that a document may have besides a job's own. With None, all unknown fields are ignored."""
    is_tolerant: bool = False
    """Whether unknown fields are only errors if they look like slips of the pen."""
    removed: Collection[str] = ()
    """Stored jobs that count as deleted."""
    request: ApplyRequest | None = None
    """What files ask for besides their jobs. Only with this are stored chains replaced."""
    is_trial: bool = False
    """Whether nothing is saved, so that the stored steps of a chain which the documents lack are in nobody's way."""


class Rejection(NamedTuple):
    """A mistake in the document at a `position`."""

    position: int
    field: str
    message: str


@dataclass(slots=True)
class AdmittedJobs:
    """What to write, or why not. Only of a backup may the `plans` be written although there are `errors`."""

    plans: dict[str, JobPlan] = field(default_factory=dict[str, JobPlan])
    """By name, in the order of the documents."""
    batches: list[list[str]] = field(default_factory=list[list[str]])
    """The names of the plans, as `order_in_batches` returns them."""
    removals: dict[str, JobPlan] = field(default_factory=dict[str, JobPlan])
    """The stored jobs that the documents replace under other names."""
    errors: list[Rejection] = field(default_factory=list[Rejection])
    documents: Sequence[object] = ()
    """Those that were given, with the heads that follow from them. The `position` of a plan is among these."""

    @property
    def problems(self) -> list[FieldProblem]:
        """The errors, with fields such as `jobs.0.schedule`."""
        found = [(f"jobs.{index}.{field}".rstrip("."), text) for index, field, text in self.errors[:MAX_ERRORS]]
        return found if len(found) < MAX_ERRORS else [*found, ("", f"these are the first {MAX_ERRORS} problems")]


def admit(documents: Sequence[object], door: Door) -> IncrementalWork[AdmittedJobs]:
    """Decide what to write for jobs as they came: decoded JSON objects, or the `Job` of one that was stored before."""
    given = len(documents)
    firsts: list[int] = []
    if door.dialect is Dialect.BACKUP or (door.request and door.request.chains):
        documents, firsts = add_heads(documents, lambda name: door.request is None or name in door.request.chains)
    admitting = _Admitting(documents, door)
    result = admitting.result
    result.documents = documents
    yield from _decide(admitting, documents, door)
    for plan in result.plans.values():
        if plan.position >= given and plan.old is None:  # Its times have derived from the name of the first step.
            first = plan.job.steps[0]
            plan.job = Rename(first, plan.job.name).job(replace(plan.job, name=first))
    positions = [*range(given), *firsts]
    result.errors = [each._replace(position=positions[each.position]) for each in result.errors]
    return result


def _decide(admitting: _Admitting, documents: Sequence[object], door: Door) -> IncrementalWork[None]:
    result = admitting.result
    for index, data in enumerate(documents):
        if len(result.errors) >= MAX_ERRORS and door.dialect is not Dialect.BACKUP:
            return
        admitting.read(index, data)
        yield
    if result.errors and door.dialect is not Dialect.BACKUP and admitting.chains.is_too_large:
        return  # Checking those together would take long.
    while True:
        count = len(result.plans)
        yield from admitting.check_together()
        if door.dialect is not Dialect.BACKUP or len(result.plans) == count:  # Else dependents have lost parents.
            break
    for plan in chain(result.plans.values(), result.removals.values()):
        admitting.complete(plan)
        yield
    if door.visibility is not None and door.visibility.access.allows(Permission.EDIT):
        guard_approvals(result.plans, result.removals, door.visibility)


def admit_one(document: object, door: Door, others: Sequence[object] = ()) -> JobPlan:
    """Return the plan for a job, as if the `others` were written with it. It may have `refusals`. Raises SpecError."""
    result = finish(admit((document, *others), door))
    if result.errors:
        places = ["", *(f"with_jobs.{index}" for index in range(len(others)))]
        raise SpecError([(".".join(filter(None, (places[at], field))), text) for at, field, text in result.errors])
    return next(iter(result.plans.values()))


def order_in_batches(plans: Mapping[str, JobPlan]) -> list[list[str]]:
    """Return the names of the jobs in batches to be written one after the other. The jobs of a batch can be written at
    the same time, because their parents are stored or in an earlier batch. Chains are finished before others are begun,
    because the leader holds back a new job, and checks it in every turn, until its dependents are written."""
    parents = {name: (*plan.job.parents, *plan.job.steps) for name, plan in plans.items()}
    for name, plan in plans.items():
        if plan.job.first_step and plan.job.chain in plans:  # It gets its nodes from these.
            parents[name] += plans[plan.job.chain].job.parents
    if any(parents.values()):
        return topological_layers(parents, _BATCH_JOBS)
    names = [*plans]
    return [names[start : start + _BATCH_JOBS] for start in range(0, len(names), _BATCH_JOBS)]


def _name_of(document: object) -> str:
    return document.name if isinstance(document, Job) else name_in(document) or ""


class _Admitting:
    def __init__(self, documents: Sequence[object], door: Door) -> None:
        self.result = AdmittedJobs()
        self._door = door
        self._plans = self.result.plans
        self._mirror = None if door.visibility is None else door.visibility.mirror
        self._definitions = door.stored if self._mirror is None else self._mirror.definitions
        self._coming: Collection[str] = {*map(_name_of, documents)}
        self._positions: dict[str, int] = {}
        self.chains = ChainDocuments(documents, self._definitions)
        self._renames: RequestedRenames | None = None
        if "renamed_from" in (door.other_fields or ()):
            self._renames = RequestedRenames(documents, door.visibility)

    # ---- Each document by itself.

    def read(self, index: int, data: object) -> None:
        try:
            name = self._claim(_name_of(data), index)
            plan = self._read(index, data, name)
            if plan.job.name != name:  # A name that was too long has been shortened.
                plan = self._read(index, data, self._claim(plan.job.name, index))
            if self._renames is not None:
                self._renames.add_to(plan)
        except SpecError as error:
            self.result.errors += [Rejection(index, *each) for each in error.errors]
        else:
            self._plans[plan.job.name] = plan

    def _claim(self, name: str, index: int) -> str:
        if name and (first := self._positions.setdefault(name, index)) != index:
            raise SpecError([("name", f"{name!r} is also the name of jobs.{first}: keep one")])
        return name

    def _read(self, index: int, given: object, name: str) -> JobPlan:
        door = self._door
        stored = None if isinstance(given, Job) else self._find_stored(name)
        old = None if stored is None else stored.value
        errors, unknown = self._find_unknown_fields(given, old)
        dialect = door.dialect.of_document(given)
        try:
            data = without_steps(given, old, door.request) if old and old.steps and door.request else given
            chain_name = object_or_empty(given).get("chain") or (old and old.chain)
            known = self.chains.with_variables(door.known, str(chain_name)) if chain_name else door.known
            job, as_written, notes = read_job(data, dialect, known, door.now, old, self._find_missing_parents)
        except SpecError as error:
            fields = dict(errors)
            raise SpecError([*errors, *(each for each in error.errors if each[0] not in fields)]) from None
        if errors:
            raise SpecError([*errors])
        plan = JobPlan(job, stored, position=index, dialect=dialect)
        if unknown or notes:
            fields = dict(unknown)
            plan.warnings += [each for each in unknown if each[0] not in job.intended]
            plan.warnings += [each for each in notes if each[0] not in fields][:MAX_REPORTED_FIELDS]
        if door.request is not None:
            plan.notes += describe_additions(job, as_written, object_or_empty(given), old)
        return plan

    def _find_stored(self, name: str) -> Versioned[Job] | None:
        if self._door.visibility is None:
            return Versioned(self._definitions[name], 0) if name in self._definitions else None
        return self._door.visibility.get_job(name) if self._renames is None else self._renames.stored(name)

    def _find_unknown_fields(self, data: object, old: Job | None) -> tuple[Problems, Problems]:
        """Return errors and warnings. The `old` job may keep an unknown option, because earlier releases ignored it."""
        others = self._door.other_fields
        if others is None or not (unknown := find_unknown_fields(Job, data, others)):
            return [], []
        wrong = find_unknown_fields(Job, data, others, only_near_misses=True) if self._door.is_tolerant else unknown
        return [each for each in wrong if old is None or not has_option(old, each[0])], unknown

    def _find_missing_parents(self, job: Job) -> Problems:
        if (visibility := self._door.visibility) is None or not job.parents:
            return []
        missing = find_missing_parents(visibility.mirror, job, visibility.sees_parent, self._coming)
        return [(error.field, str(error)) for error in missing]

    # ---- The jobs together.

    def check_together(self) -> IncrementalWork[None]:
        """Order and place the jobs, and drop those that don't fit with the others."""
        plans = self._plans
        if self._door.dialect is Dialect.BACKUP:
            self._coming = plans
            self._keep_chains_whole()
        jobs = ChainMap({name: plan.job for name, plan in plans.items()}, self._definitions)
        dependents = Counter[str]()
        for plan in [plan for plan in plans.values() if plan.job.parents]:
            for parent in plan.job.parents:
                if parent not in dependents and self._mirror is not None:
                    dependents[parent] = len(self._mirror.dependents.get(parent, set()).difference(plans))
                dependents[parent] += 1
            excess = find_relative_errors(plan.job, jobs, dependents.__getitem__)
            self._reject(plan, self._find_missing_parents(plan.job) or [(each.field, str(each)) for each in excess])
            yield
        self.result.batches = order_in_batches(plans)
        for name in chain.from_iterable(self.result.batches):  # Parents come first.
            plan = plans[name]
            try:
                if plan.dialect.chooses_nodes and not plan.job.tags:
                    plan.job = jobs[name] = with_default_nodes(plan.job, plan.old, jobs)
                    plan.notes += describe_default_nodes(plan.job, plan.old)
            except SpecError as error:
                self._reject(plan, error.errors)
            yield
        if self._door.dialect is Dialect.BACKUP or not self.result.errors:
            self._check_graph()

    def _keep_chains_whole(self) -> None:
        """Restore all of a chain or nothing. Its other stored steps stay, because a restore deletes nothing."""
        plans = self._plans
        for name, problem in [*self.chains.list_broken(self._positions.keys() - plans.keys())]:
            if name in plans:
                self._reject(plans[name], [("chain", problem)])
        for plan in plans.values():
            if plan.job.steps and plan.old is not None:
                others = (each for each in plan.old.steps if each not in plans)
                plan.job = replace(plan.job, steps=tuple(dict.fromkeys((*plan.job.steps, *others))))

    def _check_graph(self) -> None:
        door, plans, mirror = self._door, self._plans, self._mirror
        variables = _UNKNOWN_VARIABLES if door.known.variables is None else door.known.variables
        jobs = {name: plan.job for name, plan in plans.items()}
        if door.visibility is None or mirror is None:
            graph = JobGraph(door.stored, {}, ChainIndex(), variables)
            # The server may have the rest of a chain.
            whole = {"", *(name for name, job in jobs.items() if job.steps and jobs.keys() >= {*job.steps})}
            errors = find_graph_errors(graph, {name: job for name, job in jobs.items() if job.chain_name in whole})
        elif door.request or any(
            job.parents or job.chain_name or name in mirror.dependents or name in mirror.chains
            for name, job in jobs.items()
        ):
            conflicts = ()
            if door.request:
                replacement = ChainReplacement(door.request, plans, door.visibility)
                self.result.removals, conflicts = replacement.plan_removals(), replacement.find_errors()
            gone = {*door.removed, *self.result.removals, *(plan.former_name for plan in plans.values())} - {""}
            if door.is_trial:
                gone.update(step for name, job in jobs.items() if job.steps for step in mirror.chains.get(name, ()))
            graph = JobGraph(mirror.definitions, mirror.dependents, mirror.chains, variables)
            errors = chain(conflicts, find_graph_errors(graph, dict.fromkeys(gone) | jobs, door.visibility.sees))
        else:
            return
        for plan, option, message in [(plans[name], *problem) for name, *problem in errors]:
            if plan.dialect in (Dialect.BACKUP, Dialect.FOREIGN) and option.startswith("executor_config."):
                plan.warn(option, message)  # The job was stored like this, so it can be stored again.
            else:
                self._reject(plan, [(option, message)])

    def _reject(self, plan: JobPlan, problems: Iterable[FieldProblem]) -> None:
        for problem in problems:
            self.result.errors.append(Rejection(plan.position, *problem))
            self._plans.pop(plan.job.name, None)

    def complete(self, plan: JobPlan) -> None:
        """Add what depends on the caller, and the warnings."""
        door = self._door
        if name := plan.job.chain:
            plan.head = self._plans[name].job if name in self._plans else self._definitions.get(name)
        if plan.action != "deleted":
            if door.visibility is not None:
                plan.job = door.visibility.mark_private_parents(plan.job)
            if door.request is not None:
                choose_action(plan, door.request.applied_set)
            if door.dialect is not Dialect.BACKUP:
                plan.warnings += find_warnings(plan.job)
        if plan.action != "unchanged":
            plan.refusals = door.refusals(self._definitions.get(plan.job.name), plan.job)
