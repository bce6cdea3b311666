"""The tables of the mirror: the store's decoded records by kind, and the indexes that are derived from them."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from itertools import zip_longest
from typing import Any, Final

import msgspec

from dkronpy.core.model.auth.credentials import Link, LinkSecret
from dkronpy.core.model.auth.indexes import JobIndex
from dkronpy.core.model.chain_index import ChainIndex
from dkronpy.core.model.cluster_zone import ClusterZone
from dkronpy.core.model.deleted_job import DeletedJob, trash_name
from dkronpy.core.model.job import Edit, Job
from dkronpy.core.model.job_state import JobState
from dkronpy.core.model.nodes.limits import NodeLimits
from dkronpy.core.model.records import ClusterSettings, Cursor, Epoch, Pause, RunPart, RunRecord, TriggerRecord
from dkronpy.core.model.references import Reference, find_references, may_have_references
from dkronpy.core.model.runs.execution import Execution, ExecutionKey
from dkronpy.core.model.shared_values import with_shared_values
from dkronpy.core.options import executors
from dkronpy.core.planner.definitions.teams import Teams
from dkronpy.core.planner.state.rename import Rename, RenameStage
from dkronpy.core.planner.state.state_table import EncodedState, is_notable
from dkronpy.core.schedule.zones import set_default_zone
from dkronpy.core.values.units import TimeNs
from dkronpy.storage.catalog.compiler import ScheduleCompiler
from dkronpy.storage.catalog.keys import Keys
from dkronpy.storage.catalog.kinds import AnyKind, RecordKind
from dkronpy.storage.store.contract import StoreEntry, StoreEvent

_NO_JOB: Final = Job(name="")
MAX_DECODED_STATES = 20_000
"""With more jobs than this, the mirror encodes their states, unless they are notable."""


class Versioned[Record](msgspec.Struct, frozen=True, gc=False):
    """A record and the store's revision of it."""

    value: Record
    revision: int


class RecordChange(msgspec.Struct, frozen=True, gc=False):
    """A change of a record. `kind`, `name` and `key` are the three parts of the record's key, such as "triggers", a job
    name and a run id. Missing parts are empty. `old` and `new` are the values, or None for an absent record."""

    kind: str
    name: str
    key: str
    old: Any
    new: Any


class ForeignValueError(Exception):
    """A key of the keyspace has a value that no server writes: another program uses the keyspace."""


def decode_record[Record](kind: RecordKind[Any, Record], key: str, value: bytes) -> Record:
    try:
        return kind.decode(value)
    except (msgspec.DecodeError, UnicodeDecodeError) as error:
        fix = "if a Dkron 1 keeps its keys there, choose another keyspace"
        raise ForeignValueError(f"{key} in the store is not dkronpy's ({error}): {fix}") from error


class RunRecords(Mapping[tuple[str, int], Versioned[RunRecord]]):
    """The runs by job name and run id, each with its parts. The revision is that of the run's own record."""

    def __init__(self, stored: Mapping[tuple[str, int], Versioned[RunRecord]]) -> None:
        self._stored = stored
        self._parts: dict[tuple[str, int], dict[ExecutionKey, RunPart]] = {}

    def __getitem__(self, id: tuple[str, int]) -> Versioned[RunRecord]:
        return self.with_parts(id, self._stored[id])

    def __contains__(self, id: object) -> bool:
        return id in self._stored

    def __iter__(self) -> Iterator[tuple[str, int]]:
        return iter(self._stored)

    def __len__(self) -> int:
        return len(self._stored)

    def with_parts(self, id: tuple[str, int], stored: Versioned[RunRecord]) -> Versioned[RunRecord]:
        if not stored.value.stamp:
            return stored
        return Versioned(stored.value.with_parts(self._parts.get(id, {}).values()), stored.revision)

    def set_part(self, key: ExecutionKey, part: RunPart | None) -> None:
        parts = self._parts.setdefault(key.run_key, {})
        if part is None:
            parts.pop(key, None)
        else:
            parts[key] = part
        if not parts:
            del self._parts[key.run_key]


class MirrorTables:
    """Applies changes to the tables and indexes. The subclass `Mirror` gets these changes from the store."""

    def __init__(self, keys: Keys) -> None:
        self.keys = keys
        self._tables = {kind.name: dict[Any, Versioned[Any]]() for kind in keys.kinds.values() if kind.mirrored}
        self.jobs = self.table(keys.job)
        self.states = self.table(keys.state)
        self.tombstones = self.table(keys.tombstone)
        self.trash = self.table(keys.trash)
        self.run_records = RunRecords(self.table(keys.run))
        """The runs in flight, by job name and run id."""
        self.triggers = self.table(keys.trigger)
        """The requests to run a job, by job name and run id."""
        self.host_reports = self.table(keys.host_report)
        """The reports about external runs, by job name and the run's external id."""
        self.pings = self.table(keys.ping)
        self.kills = self.table(keys.kill)
        self.clears = self.table(keys.clear)
        self.imported = self.table(keys.imported)
        self.backfills = self.table(keys.backfill)
        """The newest backfill of each job that has had one."""
        self.renames = self.table(keys.rename)
        self.drains = self.table(keys.drain)
        self.concurrency_groups = self.table(keys.concurrency_group)
        self.calendars = self.table(keys.calendar)
        self.secrets = self.table(keys.secret)
        self.sessions = self.table(keys.session)
        """The sessions of users, including expired sessions."""
        self.users = self.table(keys.user)
        self.roles = self.table(keys.role)
        """The roles that are not built in."""
        self.tokens = self.table(keys.token)
        """The API tokens, including expired and revoked tokens."""
        self.executors = self.table(keys.executor)
        """The descriptions of the executors that plug-ins on the nodes provide."""
        self.audit_events = self.table(keys.audit_event)
        """The recent audit events by id. The ids sort by time."""

        # Derived from the records above.
        self.definitions: dict[str, Job] = {}
        """The jobs without their revisions. A new leader can copy a million of these without blocking."""
        self.job_index = JobIndex(self.definitions)
        self.executions: dict[str, dict[ExecutionKey, Versioned[Execution]]] = {}
        """The executions of the runs that are still in the store, by job."""
        self.triggers_by_job: dict[str, dict[int, TriggerRecord]] = {}
        """The triggers by job and run id. One job may have a million for later times."""
        self.immediate_triggers: dict[tuple[str, int], TriggerRecord] = {}
        """The triggers that are not for a later time, which include those of chains and reruns."""
        self.dependents: dict[str, set[str]] = {}
        """The names of each job's dependent jobs."""
        self.chains = ChainIndex()
        self.hash_ids: dict[str, set[str]] = {}
        """The names of the jobs that have each `hash_id`."""
        self.processors: dict[str, set[str]] = {}
        """The names of the jobs that use each processor."""
        self.references: dict[Reference, set[str]] = {}
        """The names of the jobs that refer to each calendar, channel, secret and so on."""
        self.jobs_with_source = 0
        """The number of jobs that were loaded from a directory."""
        self.disabled: set[str] = set()
        self.shadows: set[str] = set()
        self.with_retention: dict[str, Versioned[Job]] = {}
        """The jobs that have their own limits for the history, also deleted ones, by the name that their runs have."""
        self.trash_by_job: dict[str, dict[int, DeletedJob]] = {}
        self.outages: set[str] = set()
        """The names of the jobs that have failed and not recovered yet."""
        self.notable_states: dict[str, JobState] = {}
        """The states for which `is_notable` holds. Search these instead of `states`, which may have to be decoded."""
        self.unadopted: dict[str, None] = {}
        """The jobs whose states show that the leader has yet to adopt their definitions or deletions."""
        self.newest_job_time: TimeNs = 0
        """No job has a later `since`."""
        self.open_renames: dict[str, Rename] = {}
        """The renames that have not ended, by id."""
        self.links: dict[str, dict[str, Versioned[Link]]] = {}
        """Signed links, by job and id."""
        self.compiler = ScheduleCompiler(self.definitions.values)
        self.last_job_deletion: TimeNs = 0
        """The time of the newest deletion of a job that the watch has shown."""
        self._teams: Teams | None = None

    def table[Id, Record](self, kind: RecordKind[Id, Record]) -> dict[Id, Versioned[Record]]:
        """Return all records of a kind that is mirrored."""
        return self._tables[kind.name]

    def get[Id, Record](self, kind: RecordKind[Id, Record], id: Id) -> Versioned[Record] | None:
        """Return a record of any kind that is mirrored."""
        return self._tables[kind.name].get(id)

    @property
    def node_limits(self) -> dict[str, NodeLimits]:
        """The restrictions on what each node may run, by node name. Unrestricted nodes are left out."""
        return {node: record.value for node, record in self.table(self.keys.node_limits).items()}

    @property
    def teams(self) -> Teams:
        if self._teams is None:
            self._teams = Teams(stored.value for stored in self.roles.values())
        return self._teams

    @property
    def past_renames(self) -> list[Rename]:
        """The renames that have changed a job's name, oldest first."""
        return sorted((stored.value for stored in self.renames.values() if stored.value.at), key=lambda one: one.at)

    def renames_in(self, *stages: RenameStage) -> dict[str, Rename]:
        return {id: rename for id, rename in self.open_renames.items() if rename.stage in stages}

    @property
    def cursor(self) -> Versioned[Cursor] | None:
        return self.get(self.keys.cursor, None)

    @property
    def pause(self) -> Versioned[Pause] | None:
        return self.get(self.keys.pause, None)

    @property
    def settings(self) -> Versioned[ClusterSettings] | None:
        return self.get(self.keys.settings, None)

    @property
    def zone(self) -> ClusterZone | None:
        """The cluster's time zone, or None until a leader has recorded it."""
        return None if (stored := self.get(self.keys.zone, None)) is None else stored.value

    @property
    def link_secret(self) -> Versioned[LinkSecret] | None:
        return self.get(self.keys.link_secret, None)

    @property
    def epoch(self) -> Versioned[Epoch] | None:
        return self.get(self.keys.epoch, None)

    def in_flight(self) -> Iterator[Execution]:
        """Yield every execution that has not ended."""
        for runs in self.executions.values():
            for execution in runs.values():
                if not execution.value.state.is_final:
                    yield execution.value

    def _renumber_records(self, revision_of: Callable[[str], int]) -> None:
        for name, table in self._tables.items():
            key = self.keys.kinds[name].key
            for id, record in table.items():
                table[id] = msgspec.structs.replace(record, revision=revision_of(key(id)))
        for (job, run_id), run in self.run_records.items():
            self._set_executions(job, str(run_id), run, run)
        for (job, id), link in self.table(self.keys.link).items():
            self.links[job][id] = link

    def _apply_event(self, event: StoreEvent | StoreEntry) -> Sequence[RecordChange]:
        kind_name, name, rest = self.keys.split(event.key)
        kind: AnyKind | None = self.keys.kinds.get(kind_name)
        if kind is None:
            return ()
        record: Any = None if event.value is None else decode_record(kind, event.key, event.value)
        match kind_name:
            case "runs":
                return self._set_run(name, rest, None if record is None else Versioned(record, event.revision))
            case "runparts":
                return self._set_run_part(kind.id(name, rest), record, event.revision)
            case "states":
                return self._set_state(name, record, event.revision)
            case "jobs":
                return self._set_job(name, record, event.revision)
            case "edits" if record is not None:
                return (self._note_edit(name, rest, record),)
            case _ if not kind.mirrored:  # only passed on to the listeners
                return () if record is None else (RecordChange(kind_name, name, rest, None, record),)
            case _:
                pass
        new = None if record is None else Versioned(record, event.revision)
        old = _replace(self._tables[kind_name], kind.id(name, rest), new)
        before = None if old is None else old.value
        match kind_name:
            case "links":
                _replace_nested(self.links, name, rest, new)
            case "trash":
                _replace_nested(self.trash_by_job, name, int(rest), record)
                job = None if record is None else Versioned(record.job, event.revision)
                self._index_retention(trash_name((name, int(rest))), job)
            case "triggers":
                _replace_nested(self.triggers_by_job, name, int(rest), record)
                is_immediate = record is not None and not record.is_planned
                _replace(self.immediate_triggers, (name, int(rest)), record if is_immediate else None)
            case "renames" if record is not None and record.stage is not RenameStage.ENDED:
                self.open_renames[name] = record
            case "renames":
                self.open_renames.pop(name, None)
            case "roles":
                self._teams = None
            case "executors":
                executors.register_from_cluster(name, record)
            case "timezone":
                set_default_zone(record)
            case _:
                pass
        # The values count, too: after the store was restored, a revision may come again with another value.
        return () if old == new else (RecordChange(kind_name, name, rest, before, record),)

    def _set_job(self, name: str, job: Job | None, revision: int) -> Sequence[RecordChange]:
        if job is None:
            new = None
            self.definitions.pop(name, None)
        else:
            job = with_shared_values(job)
            name = job.name if job.name == name else name  # All tables share one string.
            new = Versioned(job, revision)
            self.definitions[name] = job
            self.newest_job_time = max(self.newest_job_time, job.since)
            self.compiler.update_job(job)
        old = _replace(self.jobs, name, new)
        if job is not None or name not in self.states:  # A deleted job's runs keep its name until its state goes.
            self._index_retention(name, new)
        before = None if old is None else old.value
        self.job_index.update(name, before, job)
        self._index_job(name, before or _NO_JOB, job or _NO_JOB)
        state = self.states.get(name)
        self._index_adoption(name, job, None if state is None else state.value)
        return () if old == new else (RecordChange("jobs", name, "", before, job),)

    def _index_retention(self, name: str, job: Versioned[Job] | None) -> None:
        _replace(self.with_retention, name, None if job is None or job.value.retention == _NO_JOB.retention else job)

    def _note_edit(self, name: str, key: str, edit: Edit) -> RecordChange:
        """Return the change for an edit. The leader keeps its definition, so that is the mirror's own if possible."""
        if edit.job is None:
            self.last_job_deletion = max(self.last_job_deletion, edit.since)
        elif (job := self.definitions.get(name)) is not None and job == edit.job:
            edit = msgspec.structs.replace(edit, job=job)
            name = job.name
        return RecordChange("edits", name, key, None, edit)

    def _set_state(self, name: str, state: JobState | None, revision: int) -> Sequence[RecordChange]:
        job = self.definitions.get(name)
        if job is not None and job.name == name:
            name = job.name  # All tables share one string.
        new: Any = None if state is None else Versioned(state, revision)
        if state is None and job is None:
            self._index_retention(name, None)
        self.outages.discard(name)
        if state is not None and is_notable(state):
            self.notable_states[name] = state
            if state.outage is not None and not state.outage.ended:
                self.outages.add(name)
        else:
            self.notable_states.pop(name, None)
            if state is not None and len(self.jobs) > MAX_DECODED_STATES:
                with suppress(OverflowError):  # Such a state stays as it is.
                    new = EncodedState.of(state, revision)
        old = _replace(self.states, name, new)
        before = None if old is None else old.value
        self._index_adoption(name, job, state)
        is_same = before == state and (old is None or old.revision == revision)
        return () if is_same else (RecordChange("states", name, "", before, state),)

    def _index_adoption(self, name: str, job: Job | None, state: JobState | None) -> None:
        if job is None:
            is_adopted = state is None or state.has_adopted_deletion
        else:
            is_adopted = job.since == (0 if state is None else state.adopted)
        if is_adopted:
            self.unadopted.pop(name, None)
        else:
            self.unadopted[name] = None

    def _set_run(self, job: str, run_id: str, new: Versioned[RunRecord] | None) -> list[RecordChange]:
        id = job, int(run_id)
        old = _replace(self._tables["runs"], id, new)
        with_parts = self.run_records.with_parts
        return self._set_executions(job, run_id, old and with_parts(id, old), new and with_parts(id, new))

    def _set_run_part(self, key: ExecutionKey, part: RunPart | None, revision: int) -> Sequence[RecordChange]:
        """Listeners only hear of the executions that a part changes, as if its run had been written."""
        old = _replace(self.table(self.keys.run_part), key, None if part is None else Versioned(part, revision))
        run = self.table(self.keys.run).get(key.run_key)
        stamp = 0 if run is None else run.value.stamp
        applies = part is not None and part.stamp == stamp
        is_undone = not applies and old is not None and old.value.stamp == stamp  # by a rename or a restore
        before = self.run_records[key.run_key] if is_undone else None
        self.run_records.set_part(key, part)
        if before is not None:
            return self._set_executions(key.job, str(key.run_id), before, self.run_records[key.run_key])
        if run is None or part is None or not applies:
            return ()
        changed = msgspec.structs.replace(run.value, executions=(part.execution,))
        return self._set_executions(key.job, str(key.run_id), None, Versioned(changed, revision))

    def _set_executions(
        self, job: str, run_id: str, before: Versioned[RunRecord] | None, after: Versioned[RunRecord] | None
    ) -> list[RecordChange]:
        """Replace the executions of one run. Return a change for each execution that differs."""
        executions = self.executions.setdefault(job, {})
        old, new = _differing_executions(
            None if before is None else before.value, None if after is None else after.value
        )
        gone = dict.fromkeys(execution.key for execution in old)
        changes: list[RecordChange] = []
        for execution in new:
            key = execution.key
            gone.pop(key, None)
            was = executions.get(key)
            if after is not None and (was is None or was.value != execution):
                executions[key] = Versioned(execution, after.revision)
                changes.append(RecordChange("runs", job, run_id, was and was.value, execution))
        changes += [RecordChange("runs", job, run_id, executions.pop(key).value, None) for key in gone]
        if not executions:
            del self.executions[job]
        return changes

    def _index_job(self, name: str, old: Job, new: Job) -> None:
        """Bring what is derived from the jobs up to date. Most jobs are in none of the indexes."""
        self.jobs_with_source += bool(new.source) - bool(old.source)
        if old.disabled != new.disabled:
            self.disabled ^= {name}
        if old.shadow != new.shadow:
            self.shadows ^= {name}
        if old.parent_job != new.parent_job or old.depends_on != new.depends_on:
            _update_index(self.dependents, name, {*old.parents}, {*new.parents})
        self.chains.note_edit(old, new)
        if old.hash_id != new.hash_id:
            _update_index(self.hash_ids, name, {old.hash_id} - {""}, {new.hash_id} - {""})
        if old.processors or new.processors:
            _update_index(self.processors, name, {*old.processors}, {*new.processors})
        if may_have_references(old) or may_have_references(new):
            _update_index(self.references, name, find_references(old), find_references(new))


def _update_index[Id](index: dict[Id, set[str]], job: str, before: set[Id], after: set[Id]) -> None:
    """Move a job in an index from the keys `before` to the keys `after`."""
    for key in before - after:
        jobs = index[key]
        jobs.discard(job)
        if not jobs:
            del index[key]
    for key in after - before:
        index.setdefault(key, set()).add(job)


def _replace[Id, Record](table: dict[Id, Record], id: Id, new: Record | None) -> Record | None:
    old = table.get(id)
    if new is not None:
        table[id] = new
    elif old is not None:
        del table[id]
    return old


def _replace_nested[Id, Record](by_job: dict[str, dict[Id, Record]], job: str, id: Id, new: Record | None) -> None:
    _replace(by_job.setdefault(job, {}), id, new)
    if not by_job[job]:
        del by_job[job]


def _differing_executions(
    old: RunRecord | None, new: RunRecord | None
) -> tuple[Sequence[Execution], Sequence[Execution]]:
    """Return the executions of two versions of a run, without those that stay. A result changes one of hundreds."""
    if old is None or new is None or len(old.executions) == 1 or (old.env, old.origin) != (new.env, new.origin):
        return () if old is None else old.executions, () if new is None else new.unpack()
    pairs = [(was, now) for was, now in zip_longest(old.executions, new.executions) if was is not now and was != now]
    changed = tuple(now for _, now in pairs if now is not None)
    return [was for was, _ in pairs if was is not None], RunRecord(changed, new.env, new.origin).unpack()
