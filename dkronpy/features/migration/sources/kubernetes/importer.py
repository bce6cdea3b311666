"""Converts Kubernetes CronJobs to dkronpy jobs, for `dkron import kubernetes`. Fields without an equivalent are
reported by their path. A *place* says where an object is in its file.

Sources: the API reference of batch/v1, and robfig/cron v3, which the CronJob controller uses for schedules."""

import re
from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping
from itertools import chain, pairwise
from typing import Any, Final, cast

from dkronpy.core.model.names import UniqueNameGenerator, is_numbered_variant, to_job_name
from dkronpy.core.values.scalars import as_text, scalar_text
from dkronpy.core.values.units import SECOND, DurationNs, parse_duration
from dkronpy.core.values.zone_names import load_zone, suggest_zone_name
from dkronpy.features.migration.importer import imported_job
from dkronpy.features.migration.importer.changes import ChangeKind
from dkronpy.features.migration.importer.dump import DkronDialect
from dkronpy.features.migration.importer.imported_job import ImportedJob, SourceFires, with_name
from dkronpy.features.migration.model.definitions import DISABLED, fingerprint
from dkronpy.features.migration.model.migration import Counterpart, Fingerprint, OldScheduler
from dkronpy.features.migration.sources.dkron.schedules import NAMED_SCHEDULES, dkron_fires, translate_schedule
from dkronpy.features.migration.sources.kubernetes import pods
from dkronpy.features.migration.sources.kubernetes.pods import (
    boolean_at,
    integer_at,
    note_left_out,
    objects_at,
    text_at,
)
from dkronpy.util.files.documents import FileDocument, read_documents
from dkronpy.util.kubernetes.objects import Object, object_at

CUTOVER_ANNOTATION: Final = "dkronpy/switched"
"""This annotation on a CronJob says when dkronpy last suspended or resumed it."""
_CONCURRENCY_POLICIES: Final = {"Allow": "allow", "Forbid": "queue_newest", "Replace": "cancel_other"}
_SCHEDULE_MACROS: Final = frozenset(NAMED_SCHEDULES) - {"@minutely"}
# The fields that are imported.
_SPEC_FIELDS: Final = ("schedule", "timeZone", "concurrencyPolicy", "startingDeadlineSeconds", "suspend", "jobTemplate")
_JOB_FIELDS: Final = ("backoffLimit", "activeDeadlineSeconds", "template", "ttlSecondsAfterFinished")
_MAX_METADATA_CHARS: Final = 1000
_MAX_METADATA_ENTRIES: Final = 90
_HELM_TEMPLATE_PATTERN: Final = re.compile(
    r"\{\{-?\s*(?:\.(?:Values|Release|Chart|Capabilities|Template)\b|include\s|template\s)"
)


def parse_manifests(text: str, source: str) -> list[FileDocument]:
    """Return the objects of a file with their places. Raises ValueError."""
    fix = "render it first: helm template CHART | dkron import kubernetes -"
    if _HELM_TEMPLATE_PATTERN.search(text):
        raise ValueError(f"{source} is a template of Helm: {fix}")
    try:
        return read_documents(text, source)
    except ValueError as error:
        if "{{" not in text:
            raise
        raise ValueError(f"{error}. If it is a template of Helm, {fix}") from error


def read_cron_jobs(
    documents: Iterable[tuple[str, object]], prefix: str, runtime: str, note: Callable[[str], None] = lambda _: None
) -> list[ImportedJob]:
    """Convert the CronJobs among `documents`, which are (place, object). `note` gets a message about other objects.

    `runtime` is a command that runs containers, such as `docker`, or `kubernetes` to keep running the pods there. With
    "", a pod that is just one command runs directly on the node, and other pods stay in Kubernetes."""
    names = UniqueNameGenerator(prefix)
    jobs: list[ImportedJob] = []
    others = Counter[str]()
    for place, manifest in flatten_lists(documents):
        if manifest.get("kind") != "CronJob":
            others[str(manifest.get("kind") or "without a kind")[:80]] += 1
            continue
        draft = ImportedJob("", {}, "Kubernetes", place)
        try:
            _convert_cron_job(draft, manifest, names, runtime)
        except ValueError as error:
            draft.name = draft.name or names.generate(f"item-{len(jobs) + 1}")
            draft.problem = f"{place}: {error}"
        jobs.append(draft.build())
    if others:
        kinds = ", ".join(f"{count} {kind}" for kind, count in others.items())
        note(f"only CronJobs are imported. Left out: {kinds}")
    return jobs


def keep_stored_names(imported: Iterable[ImportedJob], stored: Iterable[Object], prefix: str) -> list[ImportedJob]:
    """Give the jobs the names that an earlier import gave them. CronJobs with the same name in several namespaces get
    numbered names, which must not change. `stored` has all jobs on the server."""
    stored_names: defaultdict[str, list[str]] = defaultdict(list)
    for job in stored:
        if full_name := _full_name(job):
            stored_names[full_name].append(job["name"])
    names = UniqueNameGenerator(prefix, chain.from_iterable(stored_names.values()))
    result: list[ImportedJob] = []
    for job in imported:
        # Without its namespace, as in files for `kubectl apply`, a CronJob can only be recognised by its name.
        if full_name := _full_name(job.document):
            name = full_name.partition("/")[2]
            base_name = to_job_name(prefix + name)
            former = next((old for old in stored_names[full_name] if is_numbered_variant(old, base_name)), "")
            result.append(with_name(job, former or names.generate(name)))
        else:
            result.append(job)
    return result


def _full_name(job: Mapping[str, Any]) -> str:
    """Return the namespace and name of the CronJob that a job was imported from; empty if unknown."""
    return (job.get("metadata") or {}).get("imported_name", "")


def flatten_lists(documents: Iterable[tuple[str, object]]) -> Iterator[tuple[str, Object]]:
    """Yield (place, object) for each document. A List is replaced by its items."""
    for place, document in documents:
        if not isinstance(document, dict):
            continue
        manifest: Object = document
        items = manifest.get("items")
        if str(manifest.get("kind")).endswith("List") and isinstance(items, list):
            listed: list[object] = items
            yield from flatten_lists((f"{place}, items[{index}]", item) for index, item in enumerate(listed))
        else:
            yield place, manifest


def _convert_cron_job(draft: ImportedJob, manifest: Object, names: UniqueNameGenerator, runtime: str) -> None:
    metadata = object_at(manifest, "metadata")
    name = text_at(metadata, "name") or text_at(metadata, "generateName")
    if not name:
        raise ValueError("metadata.name: is missing")
    draft.name = names.generate(name)
    spec = object_at(manifest, "spec")
    job_template = object_at(spec, "jobTemplate", "spec.")
    job = object_at(job_template, "spec", "spec.jobTemplate.")
    _convert_schedule(draft, spec)
    _convert_policies(draft, spec, job)
    pods.add_executor(draft, job_template, text_at(metadata, "namespace"), runtime)
    entries = {**object_at(metadata, "labels"), **object_at(metadata, "annotations")}
    draft.was_cut_over = entries.pop(CUTOVER_ANNOTATION, None) is not None and draft.document["disabled"]
    texts = {key: scalar_text(value) or "" for key, value in entries.items()}
    fitting = {key: value for key, value in texts.items() if key and max(len(key), len(value)) <= _MAX_METADATA_CHARS}
    if texts != fitting:
        keys = ", ".join(key for key in texts if key not in fitting)
        draft.add_change(ChangeKind.LEFT_OUT, f"some labels and annotations are too long and are not imported: {keys}")
    if surplus := [*fitting][_MAX_METADATA_ENTRIES:]:
        note = f"only {_MAX_METADATA_ENTRIES} labels and annotations fit, so these are not imported"
        draft.add_change(ChangeKind.LEFT_OUT, f"{note}: {', '.join(surplus)}")
    draft.document["metadata"] = dict(list(fitting.items())[:_MAX_METADATA_ENTRIES], imported_from=draft.location)
    if namespace := text_at(metadata, "namespace"):
        draft.document["metadata"]["imported_name"] = f"{namespace}/{name}"
    if text_at(metadata, "name"):
        definition = fingerprint_cron_job(manifest)
        draft.counterpart = Counterpart(
            OldScheduler.KUBERNETES, name, namespace, schedule=draft.schedule, definition=definition
        )
    note_left_out(draft, spec, _SPEC_FIELDS, "spec.")
    note_left_out(draft, job, _JOB_FIELDS, "jobTemplate.spec.")


def fingerprint_cron_job(manifest: Object) -> Fingerprint:
    """Return the fingerprint of a CronJob. The API server adds defaults to the template of its Jobs, so a manifest that
    doesn't come from there only tells a part of that. Raises ValueError."""
    spec = object_at(manifest, "spec")
    template = object_at(spec, "jobTemplate")
    pod = object_at(object_at(object_at(template, "spec"), "template"), "spec")
    containers = objects_at(pod, "containers")
    parts = {
        **{key: spec.get(key) for key in ("schedule", "timeZone", "startingDeadlineSeconds")},
        **{key: [each.get(key) or None for each in containers] for key in ("image", "command", "args", "workingDir")},
        "env": [
            [text_at(entry, "name"), text_at(entry, "value")]
            for each in containers
            for entry in objects_at(each, "env")
        ],
        "concurrencyPolicy": text_at(spec, "concurrencyPolicy") or "Allow",
    }
    if "uid" in object_at(manifest, "metadata"):
        parts["jobTemplate"] = template
    return fingerprint({**_with_texts(parts), DISABLED: boolean_at(spec, "suspend")})


def _with_texts(value: Any) -> Any:
    """Return a value with texts for its numbers and booleans, whose types depend on the file's format."""
    if isinstance(value, dict):
        return {key: _with_texts(each) for key, each in cast("Object", value).items()}
    return [*map(_with_texts, cast("list[object]", value))] if isinstance(value, list) else as_text(value)


def _convert_schedule(draft: ImportedJob, spec: Object) -> None:
    draft.schedule = text_at(spec, "schedule")
    schedule, zone = split_zone(draft.schedule, text_at(spec, "timeZone"))
    if not schedule:
        raise ValueError("spec.schedule: is missing")
    if not zone:
        zone = "UTC"
        note = "it has no timeZone: the controller used its own, usually UTC, so it becomes UTC"
        draft.add_change(ChangeKind.ZONE, note)
    if load_zone(zone) is None:
        raise ValueError(f"spec.timeZone: there is no time zone {zone[:64]!r}: {suggest_zone_name(zone[:64])}")
    is_macro = schedule.startswith("@")
    # Dkron 4 uses the same cron library, so its translation applies, with an extra first field for the seconds.
    with_seconds = schedule if is_macro else f"0 {schedule}"
    if not is_macro and len(schedule.split()) != 5:
        raise ValueError(f"spec.schedule: {schedule!r} must have five fields")
    if "~" in schedule or (is_macro and schedule.split()[0] not in (*_SCHEDULE_MACROS, "@every")):
        raise ValueError(f"spec.schedule: Kubernetes rejects {schedule!r}")
    try:
        text, changes = translate_schedule(with_seconds, zone, DkronDialect.V4, job=draft.name, now=0)
    except ValueError as error:
        raise ValueError(f"spec.schedule: {error}") from error
    draft.changes += tuple(change for change in changes if change.kind is not ChangeKind.NAMED_ZONE)
    draft.document |= {"schedule": text.removeprefix("0 ") if not is_macro else text, "timezone": zone}
    draft.source_fires = make_fire_function(schedule, zone)


def split_zone(schedule: str, zone: str) -> tuple[str, str]:
    """Return a CronJob's schedule and its time zone, which may be a part of the schedule."""
    match = re.match(r"(?:CRON_)?TZ=(\S+)\s+(.*)", schedule, re.DOTALL)
    return (match[2], match[1]) if match else (schedule, zone)


def make_fire_function(schedule: str, zone: str) -> SourceFires | None:
    """Return a function that computes a CronJob's fires. Return None for `@every`, which counts from the last fire."""
    if schedule.startswith("@every"):
        return None
    fields = NAMED_SCHEDULES.get(schedule, f"0 {schedule}")  # the controller uses the zone for macros like @daily, too
    return lambda after, count: dkron_fires(fields, zone, DkronDialect.V4, job="", after=after, count=count)


def _convert_policies(draft: ImportedJob, spec: Object, job: Object) -> None:
    policy = text_at(spec, "concurrencyPolicy") or "Allow"
    if policy not in _CONCURRENCY_POLICIES:
        raise ValueError(f"spec.concurrencyPolicy: {policy!r} must be one of {', '.join(_CONCURRENCY_POLICIES)}")
    deadline = integer_at(spec, "startingDeadlineSeconds")
    window = imported_job.UNLIMITED_CATCHUP_WINDOW if deadline is None else f"{min(deadline, 3650 * 86400)}s"
    concurrency = _CONCURRENCY_POLICIES[policy]
    if policy == "Forbid" and deadline is not None and _has_gap_over(draft, deadline * SECOND):
        # dkronpy's queued runs have no deadline, so skipping the fire is closer to what Kubernetes does.
        concurrency = "forbid"
        late = f"Forbid started a fire up to {deadline} s late when the earlier run had ended"
        draft.add_change(ChangeKind.MEANING, f"{late} (startingDeadlineSeconds); here it is skipped")
    retries = integer_at(job, "backoffLimit")
    # The default of 6 retries and their delays are those of Kubernetes' Job controller.
    draft.document |= {
        "concurrency": concurrency,
        "catchup": {"window": window, "policy": "latest"},
        "retries": min(6 if retries is None else retries, 100),
        "retry": {"initial": "10s", "factor": 2, "maximum": "6m", "on": "any"},
        "disabled": boolean_at(spec, "suspend"),
    }
    if retries is not None and retries > 100:
        draft.add_change(ChangeKind.MEANING, f"backoffLimit: {retries} becomes 100 retries, the maximum")


def _has_gap_over(draft: ImportedJob, span: DurationNs) -> bool:
    """Return whether two consecutive fires can be more than `span` apart, judging by the first fires after 1970."""
    if draft.source_fires is None:
        return parse_duration(draft.schedule.rpartition(" ")[2]) > span
    samples = (draft.source_fires(0, count) for count in (2, 20))  # two are nearly always enough
    return any(after - before > span for times in samples for before, after in pairwise(times))
