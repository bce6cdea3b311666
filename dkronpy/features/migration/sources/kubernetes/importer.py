"""Turns Kubernetes' CronJobs into jobs.

Source: the API reference of batch/v1, and robfig/cron v3, which the controller uses for schedules. Fields without an
equivalent are reported by path.
"""

from __future__ import annotations

import re
from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping
from itertools import chain, pairwise
from typing import Any, Final

from dkronpy.core.model.names import Names, is_made_from, name_for
from dkronpy.core.schedule.zone_names import advice, known_zone
from dkronpy.core.values.scalars import text_of
from dkronpy.core.values.units import SECOND, parse_duration
from dkronpy.features.migration.importer.changes import ChangeKind
from dkronpy.features.migration.importer.dump import Dialect
from dkronpy.features.migration.importer.mapped import ANY_AGE, JobDraft, Mapped, SourceFires, renamed
from dkronpy.features.migration.model.move import Counterpart, OldScheduler
from dkronpy.features.migration.sources.dkron.schedules import NAMED, fires, translated
from dkronpy.features.migration.sources.kubernetes.pods import (
    Object,
    add_executor,
    boolean_at,
    note_left_out,
    object_at,
    text_at,
    whole_at,
)
from dkronpy.util.files.documents import Document, read_documents

_POLICIES: Final = {"Allow": "allow", "Forbid": "queue_newest", "Replace": "cancel_other"}
_NAMES: Final = frozenset(NAMED) - {"@minutely"}
_SPEC: Final = frozenset(
    {"schedule", "timeZone", "concurrencyPolicy", "startingDeadlineSeconds", "suspend", "jobTemplate"}
)
_JOB: Final = frozenset({"backoffLimit", "activeDeadlineSeconds", "template", "ttlSecondsAfterFinished"})
_HELM: Final = re.compile(r"\{\{-?\s*(?:\.(?:Values|Release|Chart|Capabilities|Template)\b|include\s|template\s)")


def manifests(text: str, source: str) -> list[Document]:
    """Return the objects of a file with their places. Raises ValueError."""
    fix = "render it first: helm template CHART | dkron import kubernetes -"
    if _HELM.search(text):
        raise ValueError(f"{source} is a template of Helm: {fix}")
    try:
        return read_documents(text, source)
    except ValueError as error:
        if "{{" not in text:
            raise
        raise ValueError(f"{error}. If it is a template of Helm, {fix}") from error


def read_cron_jobs(
    documents: Iterable[tuple[str, object]], prefix: str, runtime: str, note: Callable[[str], None] = lambda _: None
) -> list[Mapped]:
    """Return the jobs of the CronJobs in manifests, given as (place, object). Calls `note` with a message on objects of
    other kinds.

    `runtime` is the command that runs containers, such as `docker`, or `kubernetes`, where they stay in the cluster. If
    it is "", commands run directly on the node, and pods that are more than a command stay in the cluster."""
    names = Names(prefix)
    jobs: list[Mapped] = []
    others = Counter[str]()
    for place, manifest in listed_objects(documents):
        if manifest.get("kind") != "CronJob":
            others[str(manifest.get("kind") or "without a kind")[:80]] += 1
            continue
        draft = JobDraft("", "Kubernetes", place)
        try:
            _job(draft, manifest, names, runtime)
        except ValueError as error:
            draft.name = draft.name or names.new(f"item-{len(jobs) + 1}")
            draft.problem = f"{place}: {error}"
        jobs.append(draft.done())
    if others:
        kinds = ", ".join(f"{count} {kind}" for kind, count in others.items())
        note(f"only CronJobs are imported. Left out: {kinds}")
    return jobs


def with_former_names(found: Iterable[Mapped], stored: Iterable[Mapping[str, Any]], prefix: str) -> list[Mapped]:
    """Return the jobs under the names that they have on the server. CronJobs of several namespaces can have the same
    name, and are numbered. `stored` are all jobs on the server."""
    known: defaultdict[str, list[str]] = defaultdict(list)
    for job in stored:
        if full_name := _full_name(job):
            known[full_name].append(job["name"])
    names = Names(prefix, chain.from_iterable(known.values()))
    named: list[Mapped] = []
    for job in found:
        # Without its namespace, as in files for `kubectl apply`, a CronJob can only be recognised by its name.
        if full_name := _full_name(job.document):
            name = full_name.partition("/")[2]
            first = name_for(prefix + name)
            former = next((own for own in known[full_name] if is_made_from(own, first)), "")
            named.append(renamed(job, former or names.new(name)))
        else:
            named.append(job)
    return named


def _full_name(job: Mapping[str, Any]) -> str:
    """Return the namespace and name of the CronJob that a job was imported from; empty if unknown."""
    return (job.get("metadata") or {}).get("imported_name", "")


def listed_objects(documents: Iterable[tuple[str, object]]) -> Iterator[tuple[str, Object]]:
    """Yield the objects with their places, and for a list its items."""
    for place, document in documents:
        if not isinstance(document, dict):
            continue
        manifest: Object = document
        items = manifest.get("items")
        if str(manifest.get("kind")).endswith("List") and isinstance(items, list):
            listed: list[object] = items
            yield from listed_objects((f"{place}, items[{index}]", item) for index, item in enumerate(listed))
        else:
            yield place, manifest


def _job(draft: JobDraft, manifest: Object, names: Names, runtime: str) -> None:
    metadata = object_at(manifest, "metadata")
    name = text_at(metadata, "name") or text_at(metadata, "generateName")
    if not name:
        raise ValueError("metadata.name: is missing")
    draft.name = names.new(name)
    spec = object_at(manifest, "spec")
    job_template = object_at(spec, "jobTemplate", "spec.")
    job = object_at(job_template, "spec", "spec.jobTemplate.")
    _when(draft, spec)
    _policies(draft, spec, job)
    add_executor(draft, job_template, text_at(metadata, "namespace"), runtime)
    texts = {
        key: text_of(value) or ""
        for key in ("labels", "annotations")
        for key, value in object_at(metadata, key).items()
    }
    fitting = {key: value for key, value in texts.items() if 0 < len(key) <= 1000 and len(value) <= 1000}
    if texts != fitting:
        draft.note(
            ChangeKind.LEFT_OUT,
            f"some labels and annotations are too long and are not imported: {', '.join({*texts} - {*fitting})}",
        )
    draft.document["metadata"] = {**dict(list(fitting.items())[:90]), "imported_from": draft.place}
    if namespace := text_at(metadata, "namespace"):
        draft.document["metadata"]["imported_name"] = f"{namespace}/{name}"
    if text_at(metadata, "name"):
        draft.counterpart = Counterpart(OldScheduler.KUBERNETES, name, namespace, schedule=draft.schedule)
    note_left_out(draft, spec, _SPEC, "spec.")
    note_left_out(draft, job, _JOB, "jobTemplate.spec.")


def _when(draft: JobDraft, spec: Object) -> None:
    draft.schedule = text_at(spec, "schedule")
    schedule, zone = split_zone(draft.schedule, text_at(spec, "timeZone"))
    if not schedule:
        raise ValueError("spec.schedule: is missing")
    if not zone:
        zone = "UTC"
        draft.note(ChangeKind.ZONE, "it has no timeZone: the controller used its own, usually UTC, so it becomes UTC")
    if known_zone(zone) is None:
        raise ValueError(f"spec.timeZone: there is no time zone {zone[:64]!r}: {advice(zone[:64])}")
    named = schedule.startswith("@")
    full = schedule if named else f"0 {schedule}"
    if not named and len(schedule.split()) != 5:
        raise ValueError(f"spec.schedule: {schedule!r} must have five fields")
    if "~" in schedule or (named and schedule.split()[0] not in (*_NAMES, "@every")):
        raise ValueError(f"spec.schedule: Kubernetes rejects {schedule!r}")
    try:
        text, changes = translated(full, zone, Dialect.V4, job=draft.name, now=0)
    except ValueError as error:
        raise ValueError(f"spec.schedule: {error}") from error
    draft.changes += [change for change in changes if change.kind is not ChangeKind.NAMED_ZONE]
    draft.document |= {"schedule": text.removeprefix("0 ") if not named else text, "timezone": zone}
    draft.source_fires = controller_fires(schedule, zone)


def split_zone(schedule: str, zone: str) -> tuple[str, str]:
    """Return a CronJob's schedule and its time zone, which may be a part of the schedule."""
    match = re.match(r"(?:CRON_)?TZ=(\S+)\s+(.*)", schedule, re.DOTALL)
    return (match[2], match[1]) if match else (schedule, zone)


def controller_fires(schedule: str, zone: str) -> SourceFires | None:
    """Return the fires of a CronJob; None if they count from its last one."""
    if schedule.startswith("@every"):
        return None
    fields = NAMED.get(schedule, f"0 {schedule}")  # the controller also uses the zone for names
    return lambda after, count: fires(fields, zone, Dialect.V4, job="", after=after, count=count)


def _policies(draft: JobDraft, spec: Object, job: Object) -> None:
    policy = text_at(spec, "concurrencyPolicy") or "Allow"
    if policy not in _POLICIES:
        raise ValueError(f"spec.concurrencyPolicy: {policy!r} must be one of {', '.join(_POLICIES)}")
    deadline = whole_at(spec, "startingDeadlineSeconds")
    window = ANY_AGE if deadline is None else f"{min(deadline, 3650 * 86400)}s"
    concurrency = _POLICIES[policy]
    if policy == "Forbid" and deadline is not None and _pauses(draft, deadline * SECOND):
        # A waiting run has no deadline here.
        concurrency = "forbid"
        late = f"Forbid started a fire up to {deadline} s late when the earlier run had ended"
        draft.note(ChangeKind.MEANING, f"{late} (startingDeadlineSeconds); here it is skipped")
    retries = whole_at(job, "backoffLimit")
    draft.document |= {
        "concurrency": concurrency,
        "catchup": {"window": window, "policy": "latest"},
        "retries": min(6 if retries is None else retries, 100),
        "retry": {"initial": "10s", "factor": 2, "maximum": "6m", "on": "any"},
        "disabled": boolean_at(spec, "suspend"),
    }
    if retries is not None and retries > 100:
        draft.note(ChangeKind.MEANING, f"backoffLimit: {retries} becomes 100 retries, the maximum")


def _pauses(draft: JobDraft, span: int) -> bool:
    """Whether more than `span` (ns) can lie between two fires, judged by the first ones after 1970."""
    if draft.source_fires is None:
        return parse_duration(draft.schedule.rpartition(" ")[2]) > span
    few_then_more = (draft.source_fires(0, count) for count in (2, 20))  # two are nearly always enough
    return any(after - before > span for times in few_then_more for before, after in pairwise(times))
