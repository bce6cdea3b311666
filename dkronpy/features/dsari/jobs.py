"""Converts jobs in the format of the scheduler dsari into dkronpy's jobs, for job directories and `dkron import`."""

import json
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Any, Final, NamedTuple

import msgspec

from dkronpy.api.base.known_names import KnownNames, with_names
from dkronpy.api.jobs.admission import Door, admit
from dkronpy.api.jobs.dialects import Dialect
from dkronpy.api.jobs.merge_patch import merge_patch
from dkronpy.core.model import names as job_names
from dkronpy.core.model.job import Concurrency, HashMethod, Job
from dkronpy.core.planner.starting.run_variables import JOB_GROUP_KEY
from dkronpy.core.schedule.hashing import weekday_change_note
from dkronpy.core.values.units import SECOND, TimeNs, format_duration
from dkronpy.features.alerts.model.untagged import ANY_SERVER_TAGS
from dkronpy.features.dsari.config import DsariConfig, DsariJob, parse_config
from dkronpy.features.dsari.config_files import MergedConfig, read_config_files
from dkronpy.features.dsari.rules import RuleTranslation, translate_rule
from dkronpy.features.dsari.values import DsariConfigError, DsariProblem
from dkronpy.storage.catalog.writers.jobs import describe_past_schedule
from dkronpy.util.work import finish

# ---- Job names.


def unique_names(config: DsariConfig, stored: Iterable[Job] = ()) -> dict[str, str]:
    """Map dsari's job names to valid, unique names in dkronpy. Names that would collide are numbered.

    The `stored` jobs come from earlier versions of the configuration. They keep their names, because their history
    belongs to the name. For the same reason, the name of a removed job is not reused."""
    former: dict[str, str] = {}
    removed: list[str] = []
    for job in stored:
        original = job.hash_id or job.name
        # A `hash_id` from which the name is not derived was set for other reasons.
        if job_names.is_numbered_variant(job.name, job_names.to_job_name(original)):
            former[original] = job.name
            removed += [job.name] if job.removed_from else []
    chosen = {job.name: former[job.name] for job in config.jobs if job.name in former}
    names = job_names.UniqueNameGenerator(taken=[*chosen.values(), *removed])
    new = [job.name for job in config.jobs if job.name not in chosen]
    # Names that are valid here come first, so that they stay as they are.
    for original in sorted(new, key=lambda name: job_names.to_job_name(name) != name):
        chosen[original] = names.generate(original)
    return chosen


# ---- Job definitions.

_DSARI_KEYS: Final = {
    "schedule": "schedule",
    "timezone": "schedule_timezone",
    "concurrency_groups": "concurrency_groups",
    "executor_config.command": "command",
    "executor_config.env": "environment",
}
"""Maps the fields of dkronpy's jobs to dsari's keys, for error messages."""
_TIMING_FIELDS: Final = ("schedule", "timezone", "hash", "hash_id")
"""If one of these fields is set under the key `dkron`, the job's schedule is not translated."""


class DsariJobDocument(NamedTuple):
    """A converted job. `value` is its JSON for the API, and `original` its name in dsari. An import doesn't overwrite
    the `suggested_fields` of an existing job."""

    name: str
    original: str
    file: str
    value: dict[str, Any]
    suggested_fields: tuple[str, ...]
    translation: RuleTranslation


class JobDirectoryContent(NamedTuple):
    """The checked content of a job directory. `jobs` are ready to be stored."""

    merged: MergedConfig
    config: DsariConfig
    documents: list[DsariJobDocument]
    jobs: dict[str, Job]
    warnings: tuple[DsariProblem, ...]


def load_job_directory(
    directory: Path, names: KnownNames, *, source: str, now: TimeNs, stored: Iterable[Job] = ()
) -> JobDirectoryContent:
    """Read and check a job directory. Its jobs belong to `source`. `stored` are the cluster's jobs. Raises
    DsariConfigError with all problems."""
    merged = read_config_files(directory)
    config = parse_config(merged)
    known = {job.name: job for job in stored}
    converted = convert_jobs(config, [job for job in known.values() if source in (job.source, job.removed_from)], known)
    names = names._replace(groups=with_names(names.groups, config.groups))
    # The door has no clock, because a time in the past is not always an error.
    admission = finish(admit([each.value for each in converted], Door(Dialect.FOREIGN, names, stored=known)))
    jobs: dict[str, Job] = {}
    problems = [DsariProblem(_locate(converted[index], field), text) for index, field, text in admission.errors]
    warnings = [*config.warnings]
    for plan in admission.plans.values():
        document, job, old = converted[plan.position], plan.job, plan.old
        if past := describe_past_schedule(job, old, now):
            if old is None and job.ephemeral:  # It has probably run, and was then deleted.
                text = "is in the past, so this ephemeral job is left out: remove it, or write a future time"
                warnings.append(DsariProblem(_locate(document, "schedule"), text))
            else:
                problems.append(DsariProblem(_locate(document, "schedule"), past))
        else:
            jobs[job.name] = msgspec.structs.replace(job, source=source)
            warnings += [DsariProblem(_locate(document, field), text) for field, text in plan.warnings]
            warnings += [DsariProblem(_locate(document, "schedule"), text) for text in document.translation.differences]
            if job.hash is HashMethod.DSARI and (text := weekday_change_note(job.schedule, job.hash_id or job.name)):
                warnings.append(DsariProblem(_locate(document, "schedule"), text))
    if problems:
        raise DsariConfigError(problems)
    return JobDirectoryContent(merged, config, converted, jobs, tuple(warnings))


def convert_jobs(
    config: DsariConfig, stored: Iterable[Job] = (), running: Mapping[str, Job] | None = None
) -> list[DsariJobDocument]:
    """Convert all jobs. The `stored` jobs, from earlier versions of the configuration, keep their names. The jobs in
    `running` keep their run times as long as their schedule is unchanged."""
    names = unique_names(config, stored)
    converted: list[DsariJobDocument] = []
    for job in config.jobs:
        explicit = config.extra.keys() | job.extra.keys()
        only_new = tuple(field for field in job_names.RECIPIENT_FIELDS if field not in explicit)
        name = names[job.name]
        own_times = not explicit.isdisjoint(_TIMING_FIELDS)
        schedule = RuleTranslation(job.schedule) if own_times else _translate_schedule(job, (running or {}).get(name))
        value = _build_document(name, schedule.schedule, job, config)
        converted.append(DsariJobDocument(name, job.name, job.file, value, only_new, schedule))
    return converted


def _translate_schedule(job: DsariJob, old: Job | None) -> RuleTranslation:
    """Translate the job's schedule, unless a release up to 0.2.0 has stored the same RRULE untranslated."""
    new = translate_rule(job.schedule, job.timezone, job.name)
    if old is None or new.schedule == job.schedule or (old.schedule, old.timezone) != (job.schedule, job.timezone):
        return new
    fix = f"to move it to dsari's, add dkron: {{schedule: {json.dumps(new.schedule)}}}"
    difference = f"the job keeps the times that it has had here, which are not dsari's: {fix}"
    return RuleTranslation(job.schedule, (difference,))


def _locate(document: DsariJobDocument, field: str) -> str:
    """Return where a job's field is in the directory."""
    job = f"{document.file}: jobs.{document.original}"
    for own_field, dsari_key in _DSARI_KEYS.items():
        if field == own_field or field.startswith(f"{own_field}."):
            return f"{job}.{dsari_key}{field[len(own_field) :]}"
    return f"{job}.dkron.{field}" if field else job


def _build_document(name: str, schedule: str, job: DsariJob, config: DsariConfig) -> dict[str, Any]:
    value: dict[str, Any] = {
        "schedule": schedule or "@manually",
        "timezone": job.timezone,
        "hash": HashMethod.DSARI.value,
        # By default on any one server, because dsari runs a job on one machine.
        "tags": {} if "tags" in config.extra or "tags" in job.extra else ANY_SERVER_TAGS,
        "concurrency": Concurrency.ALLOW if job.concurrent else Concurrency.QUEUE_NEWEST,
        "concurrency_groups": list(job.groups),
        "metadata": {JOB_GROUP_KEY: job.job_group} if job.job_group else {},
        "executor": "shell",
        "executor_config": _executor_config(job, config),
    }
    if not job.reported:
        value["metadata"]["render_reports"] = "false"
    if job.concurrent:
        value["queue_limit"] = 1
    if (mailto := {**config.environment, **job.environment}.get("MAILTO")) is not None:
        value |= job_names.fields_from_mailto(mailto)
    if name != job.name:
        value |= {"displayname": job.name, "hash_id": job.name}
    for extra in (config.extra, job.extra):
        value = merge_patch(value, {key: part for key, part in extra.items() if key != "name"})
    return {"name": name, **value}


def _executor_config(job: DsariJob, config: DsariConfig) -> Mapping[str, str]:
    flags = {
        "clean_env": True,
        "run_dir": True,
        "output_file": True,
        "append_run": job.append_run,
        "jenkins_env": job.jenkins,
        "kill_on_shutdown": config.kill_runs,
    }
    options = {"command": job.command, "kill_grace": format_duration(int(job.grace * SECOND))}
    if job.max_execution:
        options["timeout"] = format_duration(int(job.max_execution * SECOND))
    if env := {**config.environment, **job.environment}:
        options["env"] = json.dumps(env, ensure_ascii=False)
    return options | {key: "true" for key, on in flags.items() if on}
