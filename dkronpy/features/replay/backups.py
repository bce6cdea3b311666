"""Reads a recording from a backup."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Sequence
from typing import Any

from dkronpy.core.model.job import Job, JobState
from dkronpy.core.model.nodes.order import Key
from dkronpy.core.model.records import Cursor
from dkronpy.core.model.runs.execution import Execution, State
from dkronpy.features.replay.recording import (
    BEFORE,
    JobRecord,
    Recording,
    kind,
    pauses_of,
    scheduling_since,
    since_creation,
)
from dkronpy.features.standby.kinds import PAIRING
from dkronpy.storage.backup.file import Header, Line, Run, Value
from dkronpy.storage.catalog.keys import Keys

_KINDS = frozenset(
    {"timezone", "jobs", "edits", "states", "runs", "cursor", "calendars", "groups", "pause", "standby", "activity"}
)


def from_backup(lines: Iterable[Line], source: str, start: int) -> Recording:
    """Return what a backup says about the time from `start` (ns) on."""
    keys, version = Keys("", [PAIRING]), ""
    stored: defaultdict[str, dict[Any, Any]] = defaultdict(dict)
    executions: defaultdict[str, dict[Key, Execution]] = defaultdict(dict)
    older: set[tuple[str, tuple[State, ...]]] = set()
    for line in lines:
        match line:
            case Header():
                version = line.version
            case Value(key, value):
                what, name, rest = keys.split(keys.root + key)
                if what in _KINDS:
                    stored[what][keys.kinds[what].id(name, rest)] = keys.kinds[what].decode(value)
            case Run(execution):  # newest first
                if execution.group < start - BEFORE:
                    if (execution.job, kind(execution)) in older:
                        continue
                    older.add((execution.job, kind(execution)))
                executions[execution.job][execution.key] = execution
            case _:
                continue
    for (name, _), run in stored["runs"].items():
        for execution in run.unpacked():
            executions[name].setdefault(execution.key, execution)
    edits: defaultdict[str, list[Job | None]] = defaultdict(list)
    for (name, _), edit in sorted(stored["edits"].items()):
        edits[name].append(edit.job)
    jobs: dict[str, JobRecord] = {}
    for name, job in stored["jobs"].items():
        definitions, state = since_creation(edits[name]) or [job], stored["states"].get(name, JobState())
        decided = _decided(stored["cursor"].get(None, Cursor(0)), definitions, state)
        jobs[name] = JobRecord(definitions, list(executions[name].values()), state, decided)
    pairing = stored["standby"].get(None)
    return Recording(
        source,
        version,
        jobs,
        stored["calendars"],
        stored["groups"],
        pauses_of(stored["activity"].values(), stored["pause"].get(None)),
        0 if pairing is None else scheduling_since(pairing.since, standby=pairing.dormant),
        zone=stored["timezone"].get(None),
    )


def _decided(cursor: Cursor, definitions: Sequence[Job], state: JobState) -> int:
    """Return the time (ns) up to which the leader has decided all fires of a job."""
    sweeps = (max(sweep.start - 1, state.decided) for sweep in cursor.sweeps)
    unadopted = (job.since - 1 for job in definitions if job.since > state.adopted)
    return min((cursor.after(definitions[0].name), *sweeps, *unadopted))
