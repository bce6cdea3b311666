"""Implements `dkron compare --log`, which sends the runs in a log of the old scheduler, such as cron, to the cluster.

A subject is a migrating job with its counterpart in the old scheduler. An observation lists the runs that the old
scheduler made of one job, on one machine, in one period."""

import gzip
import io
import zlib
from collections.abc import Iterator, Sequence
from functools import cache
from typing import Final

import msgspec
from msgspec.structs import replace

from dkronpy.console.context import CommandContext, CommandError, UsageError, as_usage_error
from dkronpy.console.files import display_name, read_data
from dkronpy.console.output import sanitize
from dkronpy.core.model.job import Job
from dkronpy.core.model.nodes.member import strip_tag_count
from dkronpy.core.schedule import local_zone
from dkronpy.core.schedule.zones import get_zone
from dkronpy.core.values.fields import parse_document
from dkronpy.core.values.times import parse_rfc3339
from dkronpy.features.migration.model.migration import (
    OUTPUT_TAIL_CHARS,
    Counterpart,
    MigratingJob,
    Observation,
    OldRun,
    OldScheduler,
)
from dkronpy.features.migration.sources.contract import load_driver
from dkronpy.util.files.kinds import GZIP_MAGIC
from dkronpy.util.files.text import read_bytes
from dkronpy.util.plain_text import pluralize

TARGET_REQUEST_BYTES: Final = 300_000
_MAX_UNPACKED_BYTES: Final = 1 << 30


def send_logs(context: CommandContext, files: Sequence[str], names: Sequence[str], *, node: str, timezone: str) -> None:
    """Send the logged runs of the named jobs, by default of all jobs on the logs' machines. Raises CommandError."""
    with as_usage_error("--timezone: "):
        timezone = get_zone(timezone or local_zone()).name
    subjects = _fetch_subjects(context, names)
    observations = [observation for file in files for observation in _read_log(file, list(subjects.values()), timezone)]
    machines = sorted({observation.node for observation in observations if observation.node})
    if node and len(machines) > 1:
        raise UsageError(f"--node names one machine, but the records are of {', '.join(machines)}")
    if node:
        observations = [
            observation.on_node(node) if subjects[observation.job].counterpart.is_per_machine else observation
            for observation in observations
        ]
    for problem in dict.fromkeys(observation.problem for observation in observations if observation.problem):
        context.warn(problem)
    usable = [item for item in observations if not item.problem and item.until > subjects[item.job].since]
    relevant = usable if names else _drop_foreign_observations(context, usable, subjects)
    if not relevant:
        where = f" on {', '.join(machines)}" if machines else ""
        raise CommandError(
            sanitize(f"the records have nothing about a compared job{where} since its comparison began"),
            notes=("If the machine has another name here, give it with --node, or name the jobs.",),
        )
    for batch in _split_into_batches(relevant):
        context.client.add_observations(msgspec.to_builtins(batch))
    runs = sum(len(observation.runs) for observation in relevant)
    jobs = len({observation.job for observation in relevant})
    context.note(f"dkron: read {pluralize(runs, 'run')} of {pluralize(jobs, 'job')}")


def _fetch_subjects(context: CommandContext, names: Sequence[str]) -> dict[str, MigratingJob]:
    client = context.client
    comparisons = [client.comparison(name) for name in names] or client.comparisons()
    jobs = {job["name"]: job for job in client.jobs()}
    subjects = {
        name: MigratingJob(
            parse_document(Job, jobs[name]), parse_document(Counterpart, each["counterpart"]), parse_rfc3339(since)
        )
        for each in comparisons
        if (since := each["since"]) and (name := each["job"]) in jobs and not each["follows"]
    }
    if not subjects:
        raise CommandError("no job has a counterpart to be compared with: import the jobs with --shadow first")
    return subjects


def _read_log(file: str, subjects: Sequence[MigratingJob], timezone: str) -> list[Observation]:
    """Parse a log in the format of each scheduler that the subjects come from. Raises CommandError if none fits."""
    try:
        data = read_data(file)
        if data.startswith(GZIP_MAGIC):
            with gzip.open(io.BytesIO(data)) as unpacked:
                data = read_bytes(unpacked, _MAX_UNPACKED_BYTES)  # pyrefly: ignore
    except (OSError, EOFError, ValueError, zlib.error) as error:
        why = getattr(error, "strerror", None) or error
        raise UsageError(f"cannot read {display_name(file)}: {why}") from error
    by_scheduler: dict[OldScheduler, list[MigratingJob]] = {}
    for subject in subjects:
        by_scheduler.setdefault(subject.counterpart.scheduler, []).append(subject)
    observations: list[Observation] = []
    errors: list[str] = []
    for scheduler, scheduler_subjects in by_scheduler.items():
        try:
            observations += load_driver(scheduler).read_log(data, scheduler_subjects, timezone)
        except ValueError as error:
            errors.append(sanitize(f"{scheduler}: {error}"))
    if len(errors) == len(by_scheduler):
        raise UsageError(f"{display_name(file)} has no records of the old scheduler", errors)
    return observations


def _drop_foreign_observations(
    context: CommandContext, observations: Sequence[Observation], subjects: dict[str, MigratingJob]
) -> list[Observation]:
    """Drop observations of jobs that don't belong on the observed machine, but match because of an equal command."""
    tags = {member["Name"]: member["Tags"] for member in context.client.members()}
    has_run = {(observation.job, observation.node) for observation in observations if observation.runs}

    @cache  # the last resort below asks the server
    def is_job_of_node(name: str, node: str) -> bool:
        job = subjects[name].job
        counterpart = subjects[name].counterpart
        if node and counterpart.nodes:
            return node in counterpart.nodes
        if node in tags:
            return all(tags[node].get(key) == strip_tag_count(value) for key, value in job.tags.items())
        if (name, node) in has_run:
            return True
        return any(each["node"] == node and each["from_file"] for each in context.client.comparison(name)["machines"])

    return [observation for observation in observations if is_job_of_node(observation.job, observation.node)]


def _split_into_batches(observations: Sequence[Observation]) -> Iterator[list[Observation]]:
    """Yield the observations in portions that fit a request, oldest first."""
    batch: list[Observation] = []
    size = 0
    for observation in sorted(observations, key=lambda observation: observation.since):
        for piece in _split_observation(observation):
            batch.append(piece)
            size += len(msgspec.json.encode(piece))
            # The last piece can add another half of a request, so a batch ends at half the size.
            if size >= TARGET_REQUEST_BYTES // 2:
                yield batch
                batch = []
                size = 0
    if batch:
        yield batch


def _split_observation(observation: Observation) -> Iterator[Observation]:
    """Split a large observation into consecutive periods, and shorten the output of its runs."""
    since = observation.since
    size = 0
    runs: list[OldRun] = []
    for run in observation.runs:
        # Runs that started at the same instant must stay in the same period.
        if size >= TARGET_REQUEST_BYTES // 2 and since < runs[-1].started < run.started:
            yield replace(observation, since=since, until=runs[-1].started, runs=tuple(runs))
            since = runs[-1].started
            size = 0
            runs = []
        runs.append(replace(run, output=run.output[-OUTPUT_TAIL_CHARS:]) if run.output else run)
        size += len(msgspec.json.encode(runs[-1]))
    yield replace(observation, since=since, runs=tuple(runs))
