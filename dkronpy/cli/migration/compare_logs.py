"""`dkron compare --log`: reads copies of old schedulers' records, and sends what they say to the cluster."""

from __future__ import annotations

import gzip
import io
import zlib
from collections.abc import Iterator, Sequence
from typing import Final

import msgspec
from msgspec.structs import replace

from dkronpy.cli.base.context import CommandError, Context, Exit
from dkronpy.cli.base.files import display_name, read_data
from dkronpy.cli.base.output import plain
from dkronpy.core.model.job import Job
from dkronpy.core.model.nodes.member import value_of
from dkronpy.core.schedule import ScheduleError, local_zone
from dkronpy.core.schedule.zones import zone
from dkronpy.core.values.fields import validated
from dkronpy.core.values.times import parse_rfc3339
from dkronpy.features.migration.model.move import OUTPUT_TAIL, Counterpart, Observation, OldRun, OldScheduler, Subject
from dkronpy.features.migration.sources.contract import driver_of
from dkronpy.util.files.text import read_bytes

PIECE: Final = 300_000
"""About how many bytes of observations one request has."""
_UNPACKED: Final = 1 << 30
_GZIP: Final = b"\x1f\x8b"


def send_logs(context: Context, files: Sequence[str], names: Sequence[str], *, node: str, timezone: str) -> None:
    """Send what the files say about the named jobs, or about all jobs of their machines. Raises CommandError."""
    try:
        timezone = zone(timezone or local_zone()).name
    except ScheduleError as error:
        raise CommandError(f"--timezone: {error}", Exit.USAGE) from error
    subjects = _subjects(context, names)
    observations = [seen for file in files for seen in _read(file, list(subjects.values()), timezone)]
    machines = sorted({seen.node for seen in observations if seen.node})
    if node and len(machines) > 1:
        raise CommandError(f"--node names one machine, but the records are of {', '.join(machines)}", Exit.USAGE)
    if node:
        observations = [
            _on(node, seen) if subjects[seen.job].counterpart.per_machine else seen for seen in observations
        ]
    for problem in dict.fromkeys(seen.problem for seen in observations if seen.problem):
        context.note(f"dkron: {plain(problem)}")
    usable = [seen for seen in observations if not seen.problem and seen.until > subjects[seen.job].since]
    wanted = usable if names else _of_their_machines(context, usable, subjects)
    if not wanted:
        where = f" on {', '.join(machines)}" if machines else ""
        raise CommandError(
            plain(f"the records have nothing about a compared job{where} since its comparison began"),
            notes=("If the machine has another name here, give it with --node, or name the jobs.",),
        )
    for batch in _batches(wanted):
        context.client.add_observations(msgspec.to_builtins(batch))
    runs, jobs = sum(len(seen.runs) for seen in wanted), len({seen.job for seen in wanted})
    context.note(f"dkron: read {runs} run{'s' * (runs != 1)} of {jobs} job{'s' * (jobs != 1)}")


def _subjects(context: Context, names: Sequence[str]) -> dict[str, Subject]:
    client = context.client
    comparisons = [client.comparison(name) for name in names] or client.comparisons()
    jobs = {job["name"]: job for job in client.jobs()}
    subjects = {
        name: Subject(validated(Job, jobs[name]), validated(Counterpart, each["counterpart"]), parse_rfc3339(since))
        for each in comparisons
        if (since := each["since"]) and (name := each["job"]) in jobs and not each["follows"]
    }
    if not subjects:
        raise CommandError("no job has a counterpart to be compared with: import the jobs with --shadow first")
    return subjects


def _read(file: str, subjects: Sequence[Subject], timezone: str) -> list[Observation]:
    """Return what the drivers that understand the file read in it."""
    try:
        data = read_data(file)
        if data.startswith(_GZIP):
            with gzip.open(io.BytesIO(data)) as unpacked:
                data = read_bytes(unpacked, _UNPACKED)  # pyrefly: ignore
    except (OSError, EOFError, ValueError, zlib.error) as error:
        why = getattr(error, "strerror", None) or error
        raise CommandError(f"cannot read {display_name(file)}: {why}", Exit.USAGE) from error
    by_scheduler: dict[OldScheduler, list[Subject]] = {}
    for subject in subjects:
        by_scheduler.setdefault(subject.counterpart.scheduler, []).append(subject)
    observations: list[Observation] = []
    faults: list[str] = []
    for scheduler, its in by_scheduler.items():
        try:
            observations += driver_of(scheduler).read(data, its, timezone)
        except ValueError as error:
            faults.append(plain(f"{scheduler}: {error}"))
    if len(faults) == len(by_scheduler):
        raise CommandError(f"{display_name(file)} has no records of the old scheduler", Exit.USAGE, tuple(faults))
    return observations


def _on(node: str, seen: Observation) -> Observation:
    return replace(seen, node=node, runs=tuple(replace(run, node=node) for run in seen.runs))


def _of_their_machines(
    context: Context, observations: Sequence[Observation], subjects: dict[str, Subject]
) -> list[Observation]:
    """Leave out what a machine's records say about the jobs of other machines, which may have the same commands."""
    tags = {member["Name"]: member["Tags"] for member in context.client.members()}
    has_run = {(seen.job, seen.node) for seen in observations if seen.runs}

    def belongs(name: str, node: str) -> bool:
        job, counterpart = subjects[name].job, subjects[name].counterpart
        if node and counterpart.nodes:
            return node in counterpart.nodes
        if node in tags:
            return all(tags[node].get(key) == value_of(value) for key, value in job.tags.items())
        if (name, node) in has_run:
            return True
        return any(each["node"] == node and each["from_file"] for each in context.client.comparison(name)["machines"])

    belonging = {pair for pair in {(seen.job, seen.node) for seen in observations} if belongs(*pair)}
    return [seen for seen in observations if (seen.job, seen.node) in belonging]


def _batches(observations: Sequence[Observation]) -> Iterator[list[Observation]]:
    """Yield the observations in portions that fit a request, oldest first."""
    batch: list[Observation] = []
    size = 0
    for seen in sorted(observations, key=lambda seen: seen.since):
        for piece in _pieces(seen):
            batch.append(piece)
            size += len(msgspec.json.encode(piece))
            if size >= PIECE // 2:
                yield batch
                batch = []
                size = 0
    if batch:
        yield batch


def _pieces(seen: Observation) -> Iterator[Observation]:
    since, size = seen.since, 0
    runs: list[OldRun] = []
    for run in seen.runs:
        if size >= PIECE // 2 and since < runs[-1].started < run.started:
            yield replace(seen, since=since, until=runs[-1].started, runs=tuple(runs))
            since, size = runs[-1].started, 0
            runs = []
        runs.append(replace(run, output=run.output[-OUTPUT_TAIL:]) if run.output else run)
        size += len(msgspec.json.encode(runs[-1]))
    yield replace(seen, since=since, runs=tuple(runs))
