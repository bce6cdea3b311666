"""The driver for Dkron 1 to 4, and for other dkronpy clusters."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import closing
from typing import Final, TypeVar

from dkronpy.client.values import ClientError, Refused, Unreachable, Untrusted
from dkronpy.core.values.units import SECOND
from dkronpy.features.migration.importer.dump import executions_in, from_documents
from dkronpy.features.migration.model.move import Observation, Subject, Switched
from dkronpy.features.migration.sources.contract import Driver
from dkronpy.features.migration.sources.dkron.api import OldCluster
from dkronpy.features.migration.sources.dkron.importer import is_ours
from dkronpy.features.migration.sources.dkron.readers import json_in, token_advice
from dkronpy.features.migration.sources.dkron.runs import past_runs, time_in
from dkronpy.features.migration.sources.dkron.switch import DkronSwitch

_RECORDED: Final = 2 * SECOND
"""The time (ns) within which a run that has started is stored."""
_LATE: Final = 60 * SECOND
"""How long (ns) after its fire dkronpy starts a run that it has not recorded as waiting, and how long it may have
taken to save the executions of all jobs in a file."""

_Result = TypeVar("_Result", Observation, Switched)


class DkronDriver(Driver):
    def observe(self, subjects: Sequence[Subject]) -> list[Observation]:
        def failed(name: str, why: str, _lasting: bool) -> Observation:
            return Observation(name, problem=why)

        return _by_cluster(subjects, _observe, failed)

    def read(self, data: bytes, subjects: Sequence[Subject], timezone: str) -> list[Observation]:
        try:
            document = json_in(data)
            with_jobs = isinstance(document, dict) and document.keys() == {"jobs", "executions"}
            saved = from_documents(document).executions if with_jobs else executions_in(document)
            end = max((time_in(record, "started_at") for records in saved.values() for record in records), default=0)
            observations: list[Observation] = []
            for subject in subjects:
                if (name := subject.counterpart.name) in saved:
                    job = {"name": name, "executor": subject.job.executor, "processors": subject.job.processors}
                    past = past_runs(saved[name], job, now=end)
                    since = max(subject.since, past.since)
                    until = max(since, end - _LATE, *(each.run.started for each in past.runs))
                    observations.append(Observation(subject.job.name, since, until, past.between(since, until)))
        except ValueError as error:
            expected = 'the answer to GET /v1/jobs/JOB/executions, or several as {"JOB": [execution, …]}'
            raise ValueError(f"{error}. It should be {expected}") from error
        return observations

    def check(self, subjects: Sequence[Subject], *, active: bool) -> list[Switched]:
        def failed(name: str, why: str, lasting: bool) -> Switched:
            return Switched(name, refused=why) if lasting else Switched(name, waiting=why)

        return _by_cluster(subjects, lambda cluster, group: DkronSwitch(cluster, group, active=active).check(), failed)

    def switch(self, subjects: Sequence[Subject], *, active: bool) -> list[Switched]:
        return _by_cluster(
            subjects,
            lambda cluster, group: DkronSwitch(cluster, group, active=active).switch(),
            lambda name, why, _: Switched(name, waiting=why),
        )


def _by_cluster(
    subjects: Sequence[Subject],
    ask: Callable[[OldCluster, Sequence[Subject]], list[_Result]],
    failed: Callable[[str, str, bool], _Result],
) -> list[_Result]:
    """Ask each cluster about its subjects. `failed` gets a job's name, the reason, and whether it lasts."""
    results: dict[str, _Result] = {}
    for url in dict.fromkeys(subject.counterpart.place for subject in subjects):
        group = [subject for subject in subjects if subject.counterpart.place == url]
        try:
            with closing(OldCluster(url, [subject.job for subject in group])) as cluster:
                results |= {result.job: result for result in ask(cluster, group)}
        except (ClientError, ValueError) as error:
            results |= {subject.job.name: failed(subject.job.name, *_explained(url, error)) for subject in group}
    return [results[subject.job.name] for subject in subjects]


def _explained(url: str, error: Exception) -> tuple[str, bool]:
    """Return what has gone wrong, and whether it lasts until somebody acts."""
    match error:
        case Refused(status=401 | 403):
            return f"{token_advice(url, error)} for the agent that asks it", True
        case Refused():
            return f"{url} answers: {error}", error.status < 500
        case Unreachable():
            return str(error), isinstance(error, Untrusted)
        case _:
            return str(error), True


def _observe(cluster: OldCluster, subjects: Sequence[Subject]) -> list[Observation]:
    """Read only the executions of jobs that have run. A run that ends meanwhile is busy first, and counted then."""
    zone = cluster.timezone()
    until = cluster.second - _RECORDED
    busy, jobs = cluster.busy(), cluster.jobs()
    observations: list[Observation] = []
    for subject in subjects:
        name, there = subject.job.name, jobs.get(subject.counterpart.name)
        if there is None:
            observations.append(Observation(name, subject.since, max(subject.since, until), absent=True))
            continue
        since, end, runs = max(subject.since, time_in(there, "created_at")), until, ()
        ended = max(time_in(there, "last_success"), time_in(there, "last_error"))
        if busy is None or there["name"] in busy or there.get("running") or ended > since:
            past = cluster.runs(there, since - _LATE, output=True)
            since, end = max(since, past.since), min([until, *(group - 1 for group in past.waiting)])
            runs = past.between(since, end)
        named = not is_ours(there) and str(there.get("schedule")).startswith("@")  # Dkron ignores their zones
        timezone = "" if named else there.get("timezone") or zone
        observations.append(Observation(name, since, max(since, end), runs, timezone=timezone))
    return observations


DRIVER: Final = DkronDriver()
