"""Validates a job by itself, for `admission.py`. Beyond the model's checks, this checks schedules, tags, options, the
names that it refers to, and the current time."""

from collections.abc import Callable, Iterable, Iterator
from typing import Any, Final, NamedTuple, cast

import msgspec

from dkronpy.api.base.known_names import ALL_NAMES, KnownNames, find_unknown_names
from dkronpy.api.jobs.dialects import Dialect, amend, translate
from dkronpy.api.jobs.kept_fields import with_kept_fields, with_kept_values, without_removed_options
from dkronpy.api.jobs.timing_mistakes import find_timing_errors, find_timing_mistakes
from dkronpy.core.model.calendar import Blackout
from dkronpy.core.model.chain_version import find_head_fields
from dkronpy.core.model.job import Job, parse_job
from dkronpy.core.model.job_variables import (
    find_variable_errors,
    may_name_values,
    with_body_placeholders,
    with_env_placeholders,
)
from dkronpy.core.model.near_misses import find_near_misses
from dkronpy.core.model.nodes.member import split_tag_count
from dkronpy.core.model.plain_secrets import find_plaintext_secrets
from dkronpy.core.model.references import may_have_references
from dkronpy.core.model.runs.files import NO_FILES_IN_STORE, find_file_options
from dkronpy.core.options import executors
from dkronpy.core.options.dkron_compat import Notes
from dkronpy.core.options.hidden_options import NOTHING_HIDDEN_MESSAGE, find_marker_fields
from dkronpy.core.options.http import find_slow_pattern
from dkronpy.core.options.options import OptionType, option_types
from dkronpy.core.options.processors import PROCESSORS, check_processors
from dkronpy.core.options.script_fields import find_script_mistakes
from dkronpy.core.options.text_mistakes import find_misplaced_placeholders, find_text_mistakes
from dkronpy.core.planner.timing.exclusions import Exclusions, blackout_spans
from dkronpy.core.planner.timing.fires import (
    cached_next_fire,
    compile_schedule,
    has_one_fire_left,
    readable_schedule,
)
from dkronpy.core.schedule import Schedule, ScheduleError
from dkronpy.core.schedule.icalendar import check_rule_budget
from dkronpy.core.schedule.zones import add_time_offsets
from dkronpy.core.values.fields import SpecError
from dkronpy.core.values.scalars import object_or_empty, scalar_text
from dkronpy.core.values.units import TimeNs, parse_bytes
from dkronpy.storage.catalog.writers.jobs import describe_past_schedule

MAX_BULK_BYTES: Final = 64 << 20
MAX_ERRORS: Final = 1000
MAX_JOB_BYTES: Final = 128_000
"""The size of a job is limited because its commit contains it twice: as the job and as the edit."""
MIN_MEMORY_BYTES: Final = 1 << 20
"""A `mem_limit` below this is probably meant in megabytes."""
_RESTORED_BUDGET_SCALE: Final = 10
"""Releases up to 0.3.0 had no budget for rules, so a backup may have more of them than a new job."""


class ReadJob(NamedTuple):
    job: Job
    as_written: Job
    """The job before it got the options that it keeps or that are new defaults, and the meaning of its texts."""
    amendments: Notes
    """What was amended or will be ignored for Dkron's sake."""


def validate_job(data: object, dialect: Dialect, known: KnownNames, *, now: TimeNs, old: Job | None = None) -> Job:
    """Like `read_job`, for jobs that are only looked at. Those that are to be written go through `admit`."""
    return read_job(data, dialect, known, now, old).job


def read_job(
    data: object,
    dialect: Dialect,
    known: KnownNames,
    now: TimeNs,
    old: Job | None = None,
    check: Callable[[Job], executors.Problems] = lambda _: [],
) -> ReadJob:
    """Return the job that a decoded JSON object describes, in the short or the long form. Raises SpecError with every
    problem, including those that `check` finds.

    `old` is the stored job of that name. Its unchanged schedule, executor options and processors are not checked again,
    and it supplies what `kept_fields.py` says."""
    if isinstance(data, Job):  # It was stored before, so only what it refers to can be missing.
        own_errors = [*find_variable_errors(data, ALL_NAMES)]
        lost = (each for each in find_variable_errors(data, known.variables or ()) if each not in own_errors)
        if errors := [*find_unknown_names(data, None, known), *lost, *check(data)]:
            raise SpecError(errors)
        return ReadJob(data, data, [])
    if not isinstance(data, dict):
        return ReadJob(job := parse_job(data), job, [])  # This raises the error.
    document, notes = translate(data, dialect)
    document = with_kept_fields(document, old)
    if dialect is not Dialect.BACKUP:
        try:
            return ReadJob(*_check(document, dialect, known, now, old, check, amended=False), notes)
        except SpecError:  # A request is only amended if it is invalid, so that a stored job can be saved as it is.
            if not dialect.amends:
                raise
    job, as_written = _check(amend(document, dialect, notes), dialect, known, now, old, check, amended=True)
    return ReadJob(job, as_written, [*notes, *check_processors(job.processors)])


def _check(
    data: dict[str, Any],
    dialect: Dialect,
    known: KnownNames,
    now: TimeNs,
    old: Job | None,
    check: Callable[[Job], executors.Problems],
    *,
    amended: bool,
) -> tuple[Job, Job]:
    unchecked = find_marker_fields(data)
    if unchecked and dialect is not Dialect.OFFLINE:
        raise SpecError([(field, NOTHING_HIDDEN_MESSAGE) for field in unchecked])
    given = data
    data, unreadable = _with_offsets(without_removed_options(data))

    def complete(job: Job) -> Job:
        job = with_kept_values(job, given, old, dialect)
        return job if dialect.is_foreign else _with_own_meaning(job, old, known)

    def find_errors(job: Job) -> Iterator[tuple[str, str]]:
        yield from () if job.steps else _executor_errors(job, old, dialect, known)
        yield from () if dialect is Dialect.BACKUP and not job.first_step else find_head_fields(job, old)
        if too_slow := find_budget_errors(job, old, restoring=dialect is Dialect.BACKUP):
            yield from too_slow
            return
        yield from _timing_errors(job, old, dialect, now, unreadable)
        yield from find_unknown_names(job, old, known)
        yield from check(job)
        has_invalid_parameters = data.get("parameters") and not job.parameters  # They have their own errors.
        if dialect is not Dialect.BACKUP and not has_invalid_parameters:
            yield from _variable_errors(job, old, dialect, known)
        if job.processors and dialect is not Dialect.BACKUP:
            yield from _processor_errors(job, old, only_packages=amended)
        for tag, value in job.tags.items():
            try:
                split_tag_count(value)
            except ValueError as error:
                yield f"tags.{tag}", str(error)

    def is_reported(job: Job, field: str) -> bool:
        """An unreadable option has its own error, and is then left out of the job. It is not missing."""
        option = field.removeprefix("executor_config.")
        is_left_out = option not in job.executor_config and object_or_empty(data.get("executor_config")).get(option)
        return not (is_left_out or field in unchecked)

    as_written = parse_job(data, lambda job: (e for e in find_errors(complete(job)) if is_reported(job, e[0])))
    job = complete(as_written)
    if len(msgspec.json.encode(job)) > MAX_JOB_BYTES:
        raise SpecError([("", f"the job is too large: at most {MAX_JOB_BYTES} bytes are allowed")])
    if old is not None and old.every_node is None and job.every_node == old.runs_on_every_node and not old.tags:
        job = msgspec.structs.replace(job, every_node=None)  # The API shows None as true or false, which is no edit.
    return job, as_written


def _with_own_meaning(job: Job, old: Job | None, known: KnownNames) -> Job:
    """Write into a job what its texts mean here, but not in other schedulers. Texts that `old` has stay as they are."""
    if not may_name_values(job):
        return job
    cluster = known.variables or ()
    job = with_env_placeholders(job, old, cluster)
    converted = with_body_placeholders(job, old, cluster, known.secrets)
    if not job.intended:
        return converted
    # If `intended` is there to excuse another text in an option, it isn't meant for the objects beside that.
    excused = {field for field, _ in find_near_misses(converted, cluster, known.secrets)}
    return with_body_placeholders(job, old, cluster, known.secrets, kept={*job.intended} - excused)


def _variable_errors(job: Job, old: Job | None, dialect: Dialect, known: KnownNames) -> executors.Problems:
    """Return the errors that `old` doesn't have. Even unchanged options have new ones if a parameter is removed."""

    def find(job: Job) -> list[tuple[str, str]]:
        errors = [*find_variable_errors(job, ALL_NAMES if known.variables is None else known.variables)]
        mistakes = () if dialect.is_foreign else find_near_misses(job, known.variables or (), known.secrets)
        return errors + [(field, message) for field, message in mistakes if field not in job.intended]

    if not (may_have_references(job) or may_name_values(job)):
        return []
    errors = find(job)
    kept = find(old) if errors and old is not None else []
    return [error for error in dict.fromkeys(errors) if error not in kept]


def _executor_errors(job: Job, old: Job | None, dialect: Dialect, known: KnownNames) -> Iterator[tuple[str, str]]:
    """Yield the errors in the executor and its options, unless they are unchanged."""
    if old is not None and (old.executor, old.executor_config) == (job.executor, job.executor_config):
        return
    yield from _option_errors(job, old, dialect)
    for option in () if dialect is Dialect.BACKUP else find_file_options(job.executor_config):
        if job.executor != "shell":
            yield f"executor_config.{option}", f"the executor {job.executor} can't leave or get files: use shell"
        elif not known.keeps_files:
            yield f"executor_config.{option}", NO_FILES_IN_STORE


def _option_errors(job: Job, old: Job | None, dialect: Dialect) -> executors.Problems:
    config = job.executor_config
    restoring = dialect is Dialect.BACKUP
    mistakes = [*find_script_mistakes(job.executor, config)]
    # Even a restore may not store a file's name: whoever applied an export of the job would upload that file.
    if mistakes and (not restoring or (job.executor == "shell" and not config.get("command"))):
        return mistakes
    excused = restoring or (dialect is Dialect.DKRON and not config)
    if excused and (not job.executor or executors.find_executor(job.executor)):
        return []
    is_old_pattern = old is not None and old.executor_config.get("expectBody") == config.get("expectBody")
    if not is_old_pattern and (too_slow := find_slow_pattern(job.executor, config)):
        return too_slow
    if problems := executors.check_executor_config(job.executor, config):
        return problems
    mistakes = [*find_misplaced_placeholders(job.executor, config)]
    if not dialect.is_foreign:
        mistakes += find_text_mistakes(job.executor, config)
    return [(field, message) for field, message in mistakes if field not in job.intended]


def _timing_errors(
    job: Job, old: Job | None, dialect: Dialect, now: TimeNs, unreadable: executors.Problems
) -> executors.Problems:
    if errors := validate_timing(job)[1]:
        return [*dict.fromkeys((*unreadable, *errors))]  # an unknown time zone is in both
    if problem := describe_past_schedule(job, old, now):
        may_have_run = job.ephemeral and old is None
        errors = [("schedule", f"{problem}, or leave the job out if it has already run" if may_have_run else problem)]
    elif dialect is not Dialect.BACKUP:
        errors = find_timing_errors(job, old, dialect)
    return [*unreadable, *errors]


def _processor_errors(job: Job, old: Job | None, *, only_packages: bool) -> executors.Problems:
    changed = {name: new for name, new in job.processors.items() if old is None or old.processors.get(name) != new}
    return check_processors({n: new for n, new in changed.items() if not only_packages or n in PROCESSORS.known})


def _with_offsets(data: dict[str, Any]) -> tuple[dict[str, Any], list[tuple[str, str]]]:
    """Return a job's JSON object with its times in RFC 3339, and any errors in them. Errors remove all times."""
    try:
        return cast("dict[str, Any]", add_time_offsets(data)), []
    except SpecError as error:
        times = ("starts_at", "expires_at", "blackouts")
        return {field: value for field, value in data.items() if field not in times}, error.errors


def find_budget_errors(job: Job, old: Job | None = None, *, restoring: bool = False) -> list[tuple[str, str]]:
    """Return an error if the job's schedules and blackouts would take too long to search, unless `old` has the same."""
    if not (job.schedules or job.blackouts or "=" in job.schedule):  # Only rules can be slow, and each has a "=".
        return []
    texts = _schedule_texts(job) | blackout_texts(job.blackouts)
    if old is not None and texts == _schedule_texts(old) | blackout_texts(old.blackouts):
        return []
    try:
        shortened = {field: text[:MAX_JOB_BYTES] for field, text in texts.items()}  # longer ones are invalid anyway
        check_rule_budget(shortened, scale=_RESTORED_BUDGET_SCALE if restoring else 1)
    except ScheduleError as error:
        return [(error.field, str(error))]
    return []


def validate_timing(job: Job) -> tuple[Schedule, list[tuple[str, str]]]:
    """Return the job's schedule, and every problem in its schedules, time zones and blackouts as (field, message). The
    schedule leaves out what has a problem."""
    errors: list[tuple[str, str]] = []
    while True:
        try:
            schedule = compile_schedule(job)
            if job.blackouts:
                blackout_spans(job.blackouts, job.timezone)
        except ScheduleError as error:
            errors.append((error.field, str(error)))
            # Compiling stops at the first error, so reset the invalid field and look for further errors.
            corrected = _reset_field(job, error.field)
            assert corrected != job, "the error blames a valid field, so this loop would never end"
            job = corrected
        else:
            return schedule, errors


def _schedule_texts(job: Job) -> dict[str, str]:
    """Return the job's schedules by field."""
    texts = {f"schedules.{index}.schedule": entry.schedule for index, entry in enumerate(job.schedules)}
    return {"schedule": job.schedule, **texts} if job.schedule else texts


def blackout_texts(blackouts: Iterable[Blackout]) -> dict[str, str]:
    """Return the schedules of recurring blackouts by field."""
    return {f"blackouts.{index}.schedule": each.schedule for index, each in enumerate(blackouts) if each.schedule}


_VALID_DEFAULTS: Final[dict[str, Any]] = {"schedule": "@manually", "timezone": "", "schedules": ()}


def _reset_field(job: Job, field: str) -> Job:
    """Return the job with a valid value in a field such as `schedules.0.timezone`."""
    first, *place = field.split(".")
    if not place:
        return msgspec.structs.replace(job, **{first: _VALID_DEFAULTS[first]})
    index = int(place[0])
    name = place[1]
    entries = getattr(job, first)
    entry = msgspec.structs.replace(entries[index], **{name: _VALID_DEFAULTS[name]})
    return msgspec.structs.replace(job, **{first: (*entries[:index], entry, *entries[index + 1 :])})


def find_warnings(job: Job) -> list[tuple[str, str]]:
    """Return likely mistakes in a job that can be stored, as (field, message with the fix)."""
    return [(field, message) for field, message in _find_mistakes(job) if field not in job.intended]


def find_last_fire_warnings(job: Job, exclusions: Exclusions) -> list[tuple[str, str]]:
    """Warn if a stored job's last fire is excluded or has passed. No alert would say that such a job never starts."""
    if not job.is_scheduled or "schedule" in job.intended or (schedule := readable_schedule(job)) is None:
        return []
    fire = cached_next_fire(schedule, job.since)
    if fire is None and schedule.grace is None and schedule.next(0) is not None:
        return [("schedule", "has no fire left, so the job only runs when you start it: write a future time")]
    if fire is not None and (exclusion := exclusions.find(job, fire)) and has_one_fire_left(job):
        return [("schedule", f"has one fire left, which {exclusion.description} excludes: change one of them")]
    return []


def _find_mistakes(job: Job) -> list[tuple[str, str]]:
    warnings = [*find_timing_mistakes(job), *find_plaintext_secrets(job)]
    config = job.executor_config
    if job.private_parents and any("PARENT" in text for text in config.values()):
        problem = f"the job gets no return data from {', '.join(job.private_parents)}, whose output your roles hide"
        field = "parent_job" if job.parent_job else "depends_on"
        warnings.append((field, f"{problem}: let somebody who may read it change this job"))
    if job.steps:
        return warnings
    if problems := executors.config_warnings(job.executor, config):
        return [*warnings, *problems]
    if (executor := executors.find_executor(job.executor)) is None:
        return warnings
    limit = config.get("mem_limit") if option_types(executor).get("mem_limit") is OptionType.SIZE else None
    if limit and 0 < parse_bytes(limit) < MIN_MEMORY_BYTES:
        problem = f"{limit} is less than most programs need, and a run that uses more is killed"
        warnings.append(("executor_config.mem_limit", f"{problem}: write a size such as 512MB"))
    # Only jobs from other schedulers, backups and earlier releases can have these.
    for find in (find_script_mistakes, find_misplaced_placeholders, find_text_mistakes):
        warnings += find(job.executor, config)
    return [*warnings, *find_near_misses(job)]


def name_in(data: object) -> str | None:
    """Return the field `name` of a decoded JSON object; None if it is missing or not a name."""
    return scalar_text(data.get("name")) if isinstance(data, dict) else None
