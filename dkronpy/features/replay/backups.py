"""Reads a cluster's jobs and past executions from a backup file, as input for `dkron replay`."""

from collections import defaultdict
from collections.abc import Iterable, Sequence
from typing import Any

from dkronpy.core.model.job import Job
from dkronpy.core.model.job_state import JobState
from dkronpy.core.model.records import ClusterSettings, Cursor
from dkronpy.core.model.runs.execution import Execution, ExecutionKey, ExecutionState
from dkronpy.core.values.units import TimeNs
from dkronpy.features.replay import recording
from dkronpy.features.replay.recording import ClusterRecording, RecordedJob, StoredDocuments
from dkronpy.features.standby.kinds import PAIRING
from dkronpy.storage.backup.file import BackupExecution, BackupHeader, BackupLine, BackupValue
from dkronpy.storage.catalog.keys import Keys

_NEEDED_RECORD_KINDS = frozenset(
    {"timezone", "jobs", "edits", "states", "runs", "cursor", "calendars", "groups", "pause", "standby", "activity"}
    | {"roles", "settings", "executors"}
)


def read_recording_from_backup(lines: Iterable[BackupLine], source: str, start: TimeNs) -> ClusterRecording:
    """Return what a backup says about the time from `start` on."""
    keys = Keys("", [PAIRING])
    version = ""
    stored: defaultdict[str, dict[Any, Any]] = defaultdict(dict)
    executions: defaultdict[str, dict[ExecutionKey, Execution]] = defaultdict(dict)
    older: set[tuple[str, tuple[ExecutionState, ...]]] = set()
    for line in lines:
        match line:
            case BackupHeader():
                version = line.version
            case BackupValue(key, value):
                kind_name, name, rest = keys.split(keys.root + key)
                if kind_name in _NEEDED_RECORD_KINDS:
                    stored[kind_name][keys.kinds[kind_name].id(name, rest)] = keys.kinds[kind_name].decode(value)
            case BackupExecution(execution):  # newest first
                # Of the older executions, the newest of each category is kept. It shows how far the history goes back.
                if execution.run_id < start - recording.LOOKBACK_NS:
                    if (execution.job, recording.retention_category(execution)) in older:
                        continue
                    older.add((execution.job, recording.retention_category(execution)))
                executions[execution.job][execution.key] = execution
            case _:
                continue
    for (name, _), run in stored["runs"].items():
        for execution in run.unpack():
            executions[name].setdefault(execution.key, execution)
    edits: defaultdict[str, list[Job | None]] = defaultdict(list)
    for (name, _), edit in sorted(stored["edits"].items()):
        edits[name].append(edit.job)
    jobs: dict[str, RecordedJob] = {}
    for name, job in stored["jobs"].items():
        definitions = recording.definitions_since_creation(edits[name]) or [job]
        state = stored["states"].get(name, JobState())
        decided = _decided_until(stored["cursor"].get(None, Cursor(0)), definitions, state)
        jobs[name] = RecordedJob(definitions, list(executions[name].values()), state, decided)
    pairing = stored["standby"].get(None)
    since = 0 if pairing is None else recording.scheduling_since(pairing.since, standby=pairing.is_dormant)
    pauses = recording.collect_pauses(stored["activity"].values(), stored["pause"].get(None))
    zone = stored["timezone"].get(None)
    documents = StoredDocuments(
        [job.to_document() for job in stored["jobs"].values()],
        [role.to_document() for role in stored["roles"].values()],
        stored["settings"].get(None, ClusterSettings()).env,
        [*stored["executors"].values()],
    )
    calendars, groups = stored["calendars"], stored["groups"]
    return ClusterRecording(source, version, jobs, calendars, groups, pauses, since, zone=zone, documents=documents)


def _decided_until(cursor: Cursor, definitions: Sequence[Job], state: JobState) -> TimeNs:
    """Return the time up to which the leader has decided all fires of a job."""
    # A sweep is a backlog of fires that the leader has yet to decide. An edit that it hasn't adopted holds it up, too.
    sweeps = (max(sweep.start - 1, state.decided) for sweep in cursor.sweeps)
    unadopted = (job.since - 1 for job in definitions if job.since > state.adopted)
    return min((cursor.decided_until(definitions[0].name), *sweeps, *unadopted))
