"""Plans a `dkron import` by comparing each converted job with the server's job of that name, and executes the plan.

A job can be imported as a shadow, which starts no runs. It is then linked to its counterpart in the old scheduler."""

import dataclasses
import json
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence, Set
from dataclasses import dataclass, field
from datetime import datetime
from enum import StrEnum
from typing import Any, Final, NamedTuple
from zoneinfo import ZoneInfo

from dkronpy.api.jobs.admission import Door, admit_one
from dkronpy.api.jobs.dialects import Dialect
from dkronpy.api.jobs.kept_fields import find_kept_fields
from dkronpy.client import Client, Job, NotFound, Refused
from dkronpy.core.model import job as model
from dkronpy.core.model.backup_fields import BackupCounters, parse_counters
from dkronpy.core.model.dependency import DependencyLoopError, find_ancestors
from dkronpy.core.model.job_state import JobState
from dkronpy.core.model.nodes.member import Member, has_zero_count
from dkronpy.core.model.outage import OWNER_CHANNEL
from dkronpy.core.model.references import MAIL_SERVER, Reference, find_references
from dkronpy.core.model.runs.execution_spec import parse_execution
from dkronpy.core.options.executors import EXTERNAL_EXECUTOR
from dkronpy.core.options.hidden_options import mask_hidden_options
from dkronpy.core.planner.chains.graph import find_reachable
from dkronpy.core.planner.placement.targeting import expected_members
from dkronpy.core.planner.results.counters import restore_counters
from dkronpy.core.values.fields import SpecError
from dkronpy.core.values.times import format_rfc3339
from dkronpy.core.values.units import SECOND, TimeNs
from dkronpy.executors.found import installed
from dkronpy.features.migration.importer.changes import ChangeKind
from dkronpy.features.migration.importer.dump import Json
from dkronpy.features.migration.importer.imported_job import SOURCE_METADATA_KEYS, ImportedJob
from dkronpy.features.migration.importer.preview import PREVIEW_FIRE_COUNT, FirePreviewer, PreviewFire, check_executors
from dkronpy.storage.catalog.resources import ClusterResources

_COUNTER_FIELDS: Final = frozenset(BackupCounters.__struct_fields__)
_JOB_DEFAULTS: Final = model.Job(name="").to_document()
MAX_JOBS_PER_REQUEST: Final = 500
MAX_EXECUTIONS_PER_REQUEST: Final = 500
MAX_REQUEST_BYTES: Final = 4 << 20


class ImportAction(StrEnum):
    CREATED = "created"
    CHANGED = "changed"
    """The job exists and differs, and is replaced as requested."""
    UNCHANGED = "unchanged"
    """The job exists already. Its executions are still added."""
    KEPT = "kept"
    """The job exists and differs, and stays as it is."""
    REFUSED = "refused"
    """The job can't be imported; `ImportPlan.problem` says why."""
    GONE = "gone"
    """An earlier import created the job, and the source no longer has it. The job is not deleted."""

    @property
    def is_successful(self) -> bool:
        return self not in (ImportAction.KEPT, ImportAction.REFUSED)


class FireComparison(NamedTuple):
    """The next fires by the source's rules, and by the server's."""

    source: Sequence[PreviewFire]
    here: Sequence[PreviewFire]


@dataclass(slots=True)
class ImportPlan:
    """The plan for one job, and the report on it."""

    job: ImportedJob
    action: ImportAction
    problem: str = ""
    executions: list[Json] = field(default_factory=list[Json])
    left_out: list[str] = field(default_factory=list[str])
    """Executions that can't be imported, and why."""
    fires: FireComparison | None = None
    differs: list[str] = field(default_factory=list[str])
    """The fields in which an existing job differs."""
    has_stale_counters: bool = False
    """Whether an existing job has smaller counts or earlier times than the source."""
    definition: model.Job | None = None
    """The job as it is written, if it is created or changed."""

    @property
    def execution_count(self) -> int:
        """How many executions the import adds."""
        return len(self.executions) + self.job.streamed_run_count

    @property
    def needs_write(self) -> bool:
        """Whether the job or its counters have to be written."""
        needs_counters = self.action is ImportAction.UNCHANGED and self.has_stale_counters
        return needs_counters or self.action in (ImportAction.CREATED, ImportAction.CHANGED)

    @property
    def shadow(self) -> bool:
        return bool(self.job.document.get("shadow"))

    @property
    def needs_counterpart(self) -> bool:
        return self.job.counterpart is not None and self.action.is_successful and self.action is not ImportAction.GONE


def plan_import(
    client: Client, jobs: Iterable[ImportedJob], stored: Mapping[str, Job], *, replace: bool, now: TimeNs
) -> list[ImportPlan]:
    """Return a plan for each job, with its next fires, without writing anything. `stored` are the server's jobs. Jobs
    to write come first, parents before their dependents."""
    installed()  # registers the executors that jobs may have
    previewer = FirePreviewer(client, now)
    checked = check_executors(client, jobs)
    job_plans = [_plan_job(client, job, stored.get(job.name), previewer, replace=replace, now=now) for job in checked]
    _note_missing(client, job_plans)
    _note_missing_nodes(client, [plan for plan in job_plans if plan.job.origin == "Dkron"])
    return _order_by_dependency(job_plans, stored)


def execute_import(client: Client, job_plans: Sequence[ImportPlan], progress: Callable[[int, int], None]) -> None:
    """Write the jobs, their counterparts, then their executions. Calls `progress(executions written, total)`."""
    new = [_document_to_write(plan) for plan in job_plans if plan.needs_write]
    for documents in _batch_jobs(new):
        client.restore(documents)
    for plan in job_plans:
        if plan.needs_counterpart:
            _set_counterpart(client, plan)
    done = 0
    total = sum(len(plan.executions) for plan in job_plans)
    for plan in job_plans:
        for batch in batch_executions(plan.executions):
            try:
                client.add_executions(plan.job.name, batch)
            except NotFound:  # The jobs are running by now, and an ephemeral one deletes itself after a success.
                plan.executions = []
                if not plan.job.document.get("ephemeral"):
                    plan.problem = "it was deleted or renamed during the import, so its executions are missing"
                break
            done += len(batch)
            progress(done, total)


def _batch_jobs(documents: Sequence[Json]) -> Iterator[list[Json]]:
    """Yield the jobs for each request. A chain is never split, because a new parent only waits for the dependents in
    its own request."""
    positions = {document["name"]: index for index, document in enumerate(documents)}
    relatives: dict[str, list[str]] = {name: [] for name in positions}
    for document in documents:
        for parent in filter(positions.__contains__, _parents(document)):
            relatives[document["name"]].append(parent)
            relatives[parent].append(document["name"])
    batch: list[int] = []
    for name in list(positions):
        if name in positions:
            batch += [positions.pop(step) for step in find_reachable(name, relatives.__getitem__)]
        if len(batch) >= MAX_JOBS_PER_REQUEST or (batch and not positions):
            yield [documents[index] for index in sorted(batch)]
            batch = []


def _document_to_write(plan: ImportPlan) -> Json:
    """Return the job's document. An existing job keeps the `shadow` that the server has, because it may have been
    cut over since it was read."""
    if plan.action is ImportAction.CREATED or "shadow" in plan.differs:
        return plan.job.document
    return {field: value for field, value in plan.job.document.items() if field != "shadow"}


def _set_counterpart(client: Client, plan: ImportPlan) -> None:
    assert plan.job.counterpart is not None, "the job is compared"
    try:
        client.set_counterpart(plan.job.name, plan.job.counterpart.to_document())
    except Refused as error:
        if error.status != 400:
            raise
        plan.problem = f"it is a shadow, but can't be compared: {error}"


def _plan_job(
    client: Client, job: ImportedJob, stored: Job | None, previewer: FirePreviewer, *, replace: bool, now: TimeNs
) -> ImportPlan:
    if job.problem:
        return ImportPlan(job, ImportAction.REFUSED, job.problem)
    if stored is not None:
        job = dataclasses.replace(
            job, document=job.document | find_kept_fields(job.document, stored, job.suggested_fields)
        )
    plan = ImportPlan(job, ImportAction.CREATED)
    new: model.Job | None = None
    with_defaults = {name: job.document.get(name, default) for name, default in _JOB_DEFAULTS.items()}
    try:
        # Parsing is skipped if the server already shows the job as the import writes it.
        if stored is None or _differences(stored, with_defaults):
            dialect = Dialect.BACKUP if job.origin in ("Dkron", "dkronpy") else Dialect.FOREIGN
            new = admit_one(job.document, Door(dialect)).job
        if not _COUNTER_FIELDS.isdisjoint(job.document):
            plan.has_stale_counters = _has_stale_counters(stored, parse_counters(job.document))
    except SpecError as error:
        return ImportPlan(job, ImportAction.REFUSED, str(error))
    if stored is not None:
        plan.differs = [] if new is None else _differences(model.parse_job(stored).to_document(), new.to_document())
        if new is not None and not plan.differs and mask_hidden_options(new, new):
            plan.differs = _hidden_differences(client, stored, new)
        if not plan.differs:
            plan.action = ImportAction.UNCHANGED
        elif replace:
            plan.action = ImportAction.CHANGED
        else:
            plan.action = ImportAction.KEPT
            plan.problem = _describe_conflict(job, stored, plan.differs)
    if plan.action in (ImportAction.CREATED, ImportAction.CHANGED):
        plan.definition = new
    if not job.document.get("parent_job") and not job.document.get("depends_on"):
        plan.fires = _preview_fires(job, new, previewer, now)
    for execution in job.executions if plan.action.is_successful else ():
        try:
            parse_execution(execution, job.name)
            plan.executions.append(execution)
        except SpecError as error:
            plan.left_out.append(f"{execution['group']}-{execution['attempt']}-{execution['node_name']}: {error}")
    return plan


def _note_missing(client: Client, job_plans: Iterable[ImportPlan]) -> None:
    """Report what new jobs rely on, but the server does not have."""
    new = [(plan, plan.definition) for plan in job_plans if plan.definition is not None]
    resources = _fetch_resources(client, {reference for _, job in new for reference in find_references(job)})
    for plan, job in new:
        for text in resources.find_missing(job):
            plan.job = plan.job.with_change(ChangeKind.MISSING, text)


def _note_missing_nodes(client: Client, job_plans: Iterable[ImportPlan]) -> None:
    """Report the new jobs whose tags no node has."""
    tagged = [(plan, plan.definition.tags) for plan in job_plans if plan.definition and plan.definition.tags]
    nodes = [Member(one["Name"], "", 0, one["Tags"]) for one in client.members()] if tagged else []
    for plan, tags in tagged:
        if not expected_members(tags, nodes) and not any(map(has_zero_count, tags.values())):
            text = "no node here has its tags, so it does not run: start such a node, or change the tags"
            plan.job = plan.job.with_change(ChangeKind.MISSING, text)


def _fetch_resources(client: Client, needed: Set[Reference]) -> ClusterResources:
    """Ask the server which of the needed resources exist. Resources that this user may not list count as existing."""

    def existing(kind: str, listing: Callable[[], Iterable[Mapping[str, Any]]]) -> set[str]:
        names = {reference.name for reference in needed if reference.kind == kind}
        try:
            return names and {each["name"] for each in listing()}
        except Refused:
            return names

    return ClusterResources(
        calendars=existing("calendar", client.calendars),
        channels=existing("channel", client.channels),
        secrets=existing("secret", client.secrets),
        mail=MAIL_SERVER in needed and _can_mail_owners(client),
    )


def _can_mail_owners(client: Client) -> bool:
    try:
        preview = client.preview_recipients({"notify": [OWNER_CHANNEL], "owner_email": "owner@example.com"})
    except Refused:
        return True
    return any(each["channel"] == OWNER_CHANNEL and not each["fault"] for each in preview["recipients"])


def _has_stale_counters(stored: Mapping[str, Any] | None, counters: JobState) -> bool:
    """Whether an import would raise the counters of an existing job. Jobs managed by a job directory are read-only."""
    if stored is None or stored["source"]:
        return False
    state = parse_counters(stored)
    return restore_counters(state, counters) != state


def _describe_conflict(job: ImportedJob, stored: Mapping[str, Any], fields: Sequence[str]) -> str:
    """Say how an existing job differs, and whether it may be another job of the same name."""
    differs = f"differs in {', '.join(fields)}"
    new_source, old_source = (
        (document.get("metadata") or {}).get(SOURCE_METADATA_KEYS[0], "").partition(", ")[0]
        for document in (job.document, stored)
    )
    recorded = stored["executor"] == EXTERNAL_EXECUTOR  # `dkron record` names its jobs as an import does
    if not new_source or new_source == old_source or recorded:
        return f"exists here and {differs}: --replace changes it"
    source = f"was imported from {old_source}" if old_source else "was not imported"
    fix = "--replace overwrites it. To keep both, import this one alone with --prefix"
    return f"the job with this name here {source} and {differs}: {fix}"


def _differences(old: Mapping[str, Any], new: Json) -> list[str]:
    """Return the fields in which a job differs, except for its place in the source."""
    changed = [name for name, value in new.items() if (value or None) != (old.get(name) or None)]
    if "metadata" in changed and _user_metadata(old["metadata"]) == _user_metadata(new["metadata"]):
        changed.remove("metadata")
    return changed


def _hidden_differences(client: Client, stored: Mapping[str, Any], new: model.Job) -> list[str]:
    """Ask the server whether the job differs in options that the API masks, such as passwords."""
    document = {**stored, "executor_config": new.executor_config, "processors": new.processors}
    try:
        (row,) = client.apply([document], dry_run=True)
    except Refused as error:
        if error.status != 400:
            raise
        return [*mask_hidden_options(new, new)]  # `apply` validates more strictly; assume that all of them differ
    return [change["field"] for change in row["changes"]]


def _user_metadata(metadata: Mapping[str, str] | None) -> Json:
    return {key: value for key, value in (metadata or {}).items() if key not in SOURCE_METADATA_KEYS}


def _order_by_dependency(job_plans: Sequence[ImportPlan], stored: Mapping[str, Job]) -> list[ImportPlan]:
    """Return the plans with parents before their dependents. Reject jobs whose parents can't be imported."""
    ordered: list[ImportPlan] = []
    ready = set(stored)
    waiting = [plan for plan in job_plans if plan.action.is_successful]
    others = [plan for plan in job_plans if not plan.action.is_successful]
    parents = {plan.job.name: _parents(plan.job.document) for plan in waiting}
    while wave := [plan for plan in waiting if ready.issuperset(parents[plan.job.name])]:
        ordered += wave
        ready.update(plan.job.name for plan in wave)
        waiting = [plan for plan in waiting if plan.job.name not in ready]
    missing = {plan.job.name: [name for name in parents[plan.job.name] if name not in ready] for plan in waiting}
    for plan in waiting:
        plan.action = ImportAction.REFUSED
        field = "parent_job" if plan.job.document.get("parent_job") else "depends_on"
        try:
            find_ancestors(plan.job.name, lambda name: missing.get(name, ()))
            plan.problem = f"{field}: {missing[plan.job.name][0]!r} can't be imported either"
        except DependencyLoopError as error:
            plan.problem = f"{field}: {error}"
        plan.executions = []
    return [*ordered, *waiting, *others]


def _parents(document: Json) -> Sequence[str]:
    return model.parse_job(document).parents if document.get("parent_job") or document.get("depends_on") else ()


def _preview_fires(job: ImportedJob, new: model.Job | None, previewer: FirePreviewer, now: TimeNs) -> FireComparison:
    own_fires = previewer.next_fires(job.document, new)
    source_fires = job.source_fires(now, PREVIEW_FIRE_COUNT) if job.source_fires else []
    if [format_rfc3339(fire) for fire in source_fires] == [fire["time"] for fire in own_fires]:
        return FireComparison(own_fires, own_fires)
    zone = ZoneInfo(job.document.get("timezone") or previewer.zone)
    local_times = ((fire, datetime.fromtimestamp(fire // SECOND, zone)) for fire in source_fires)
    previews = [{"time": format_rfc3339(fire), "local": local.isoformat()} for fire, local in local_times]
    return FireComparison(previews, own_fires)


def batch_executions(executions: Iterable[Json]) -> Iterator[list[Json]]:
    """Yield batches of executions that fit in one request each. No batch has two chunks of the same output."""
    batch: list[Json] = []
    size = 0
    for execution in executions:
        length = len(json.dumps(execution))
        is_full = len(batch) == MAX_EXECUTIONS_PER_REQUEST or size + length > MAX_REQUEST_BYTES
        if batch and (is_full or execution.get("output_offset")):
            yield batch
            batch = []
            size = 0
        batch.append(execution)
        size += length
    if batch:
        yield batch
