"""Reads the runs of migrated jobs from the database of the scheduler dsari, for comparison with this cluster.

Users must stop and resume the jobs manually. dsari can't disable a single job, and reloading its configuration drops
the waiting runs and triggers of all other jobs."""

from __future__ import annotations

import tempfile
import time
from collections import defaultdict
from collections.abc import Sequence
from itertools import chain
from pathlib import Path
from typing import Final

from msgspec.structs import replace

from dkronpy.core.schedule import local_zone
from dkronpy.core.values.units import SECOND, TimeNs
from dkronpy.features.dsari.config import parse
from dkronpy.features.dsari.config_files import read
from dkronpy.features.dsari.values import InvalidConfig
from dkronpy.features.migration.model.move import OUTPUT_TAIL, Observation, OldRun, Subject, Switched
from dkronpy.features.migration.sources.contract import Driver
from dkronpy.features.migration.sources.dsari.importer import find_place
from dkronpy.features.migration.sources.dsari.runs import COLUMNS, DsariRun, Runs, read_rows
from dkronpy.features.migration.sources.dsari.transfer import OutputError, output_tail

_STORE_LAG_NS: Final = 10 * SECOND
"""How long dsari may take to record that a run has started."""
_IN_FLIGHT_EXIT_CODE: Final = -1
"""Stands in for the exit code of a run that has none yet."""
_SQLITE_MAGIC: Final = b"SQLite format 3\0"


class DsariDriver(Driver):
    def observe(self, subjects: Sequence[Subject]) -> list[Observation]:
        directories: defaultdict[str, list[Subject]] = defaultdict(list)
        for subject in subjects:
            directories[subject.counterpart.place].append(subject)
        by_job = {each.job: each for location, group in directories.items() for each in _observe(Path(location), group)}
        return [by_job[subject.job.name] for subject in subjects]

    def read(self, data: bytes, subjects: Sequence[Subject], timezone: str) -> list[Observation]:
        fix = "name a copy of dsari.sqlite3 from dsari's data directory"
        if not data.startswith(_SQLITE_MAGIC):
            raise ValueError(f"it is not a database of SQLite: {fix}")
        with tempfile.NamedTemporaryFile() as copy:
            copy.write(data)
            copy.flush()
            try:
                runs = _RecordedRuns(copy.name, subjects, 0)
            except ValueError as error:
                raise ValueError(f"{str(error).replace(copy.name, 'it')}: {fix}") from error
        return [runs.observation(each, runs.newest, None) for each in subjects if each.counterpart.name in runs.jobs]

    def check(self, subjects: Sequence[Subject], *, active: bool) -> list[Switched]:
        return [Switched(each.job.name, refused=_describe_manual_cutover(each, active=active)) for each in subjects]

    def switch(self, subjects: Sequence[Subject], *, active: bool) -> list[Switched]:
        return self.check(subjects, active=active)


DRIVER: Final = DsariDriver()


def _describe_manual_cutover(subject: Subject, *, active: bool) -> str:
    command, change = ("give-back", "restore") if active else ("take", "remove")
    job, counterpart = subject.job.name, subject.counterpart
    return (
        f"dsari can't switch a single job. At a time when no run waits there, run `dkron {command} --by-hand {job}`, "
        f'{change} the schedule of "{counterpart.name}" in {counterpart.place}, send SIGHUP to dsari-daemon, '
        f"and run `dkron {command} --done {job}`"
    )


def _observe(directory: Path, subjects: Sequence[Subject]) -> list[Observation]:
    """Return what the dsari with this configuration directory did."""
    until = time.time_ns() - _STORE_LAG_NS
    try:
        if not directory.exists():
            return [Observation(each.job.name, each.since, max(each.since, until), absent=True) for each in subjects]
        merged = read(directory)
        zones = {job.name: job.timezone or local_zone() for job in parse(merged).jobs}
        location = find_place(directory, merged.values, None, "")
        recorded = _RecordedRuns(location.database, subjects, min(subject.since for subject in subjects))
    except InvalidConfig as error:
        problem = f"dsari's configuration in {directory} can't be used: {error.problems[0]}"
    except (OSError, ValueError) as error:
        problem = str(error)
    else:
        return [
            replace(
                recorded.observation(subject, until, location.data_dir),
                timezone=zones.get(subject.counterpart.name, ""),
                absent=subject.counterpart.name not in zones,
            )
            for subject in subjects
        ]
    return [Observation(subject.job.name, problem=problem) for subject in subjects]


class _RecordedRuns:
    """Loads the jobs' runs that are in flight or have ended after `since`. Raises ValueError."""

    def __init__(self, database: str, subjects: Sequence[Subject], since: TimeNs) -> None:
        # Runs in flight are read first. A run that ends in between then appears twice instead of not at all.
        columns = ("job_name", "run_id", "schedule_time", "start_time", "trigger_type")
        in_flight = [
            (job, run, due, start, start, _IN_FLIGHT_EXIT_CODE, trigger, "", "")
            for job, run, due, start, trigger in read_rows(database, "runs_running", columns)
        ]
        with Runs(chain(in_flight, read_rows(database, "runs", COLUMNS, ended_after=since))) as runs:
            names = {subject.counterpart.name for subject in subjects} & runs.jobs.keys()
            self.jobs = {name: {run.id: run for run in runs.of(name)}.values() for name in names}
            """The runs by dsari's job name. If a run appears twice, the finished record comes last and wins."""
            self.newest = runs.newest

    def observation(self, subject: Subject, until: TimeNs, data_dir: Path | None) -> Observation:
        runs = sorted(self.jobs.get(subject.counterpart.name, ()), key=lambda run: run.started)
        within = (run for run in runs if run.trigger_type == "schedule" and subject.since < run.started <= until)
        old = tuple(_to_old_run(run, data_dir) for run in within)
        return Observation(subject.job.name, subject.since, max(subject.since, until), old)


def _to_old_run(run: DsariRun, data_dir: Path | None) -> OldRun:
    if run.exit_code == _IN_FLIGHT_EXIT_CODE:
        return OldRun(run.started, fire=run.fire, running=True)
    return OldRun(
        run.started,
        fire=run.fire,
        finished=run.finished,
        success=run.exit_code == 0,
        exit_code=run.exit_code,
        output=None if data_dir is None else _read_output(run, data_dir),
    )


def _read_output(run: DsariRun, data_dir: Path) -> str | None:
    try:
        tail = output_tail(data_dir, run, 4 * OUTPUT_TAIL)  # a character has up to four bytes
    except OutputError:  # the run is still compared, without its output
        return None
    return None if tail is None else tail.decode(errors="replace")[-OUTPUT_TAIL:]
