"""Creates, changes and deletes jobs in the store. Each write also records an edit (who, when, and the new definition)
in the same commit, and the leader acts on these edits. A shadow job is scheduled, but starts nothing."""

import contextlib
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from operator import attrgetter

import msgspec
from msgspec.structs import replace

from dkronpy.core.model.auth.audit import AuditAction, ObjectKind, changed_fields
from dkronpy.core.model.chain_version import find_head_fields, with_stamp
from dkronpy.core.model.deleted_job import DeletedJob, TrashId
from dkronpy.core.model.job import Edit, Job, keep_revision
from dkronpy.core.model.job_state import JobState
from dkronpy.core.model.records import IdempotentRequest, TriggerRecord
from dkronpy.core.model.runs.execution import Trigger
from dkronpy.core.model.runs.statistics import RunStatistics
from dkronpy.core.model.used_variables import find_used_variables
from dkronpy.core.planner.results.counters import restore_counters
from dkronpy.core.planner.state.rename import RenameStage
from dkronpy.core.planner.timing.backlog import first_fire_between
from dkronpy.core.planner.timing.fires import cached_next_fire, readable_schedule
from dkronpy.core.schedule.base import END_OF_SCHEDULES_NS
from dkronpy.core.schedule.icalendar import is_slow_to_compile
from dkronpy.core.values.fields import check_name
from dkronpy.core.values.units import TimeNs
from dkronpy.storage.catalog import writing
from dkronpy.storage.catalog.ancestors import find_missing_parents, find_relative_errors, list_guarded_ancestors
from dkronpy.storage.catalog.cascade import Cascade, plan_cascade
from dkronpy.storage.catalog.job_names import state_of
from dkronpy.storage.catalog.keys import encode
from dkronpy.storage.catalog.mirror import Mirror
from dkronpy.storage.catalog.tables import Versioned
from dkronpy.storage.catalog.versions import revise_heads, with_version
from dkronpy.storage.catalog.writers.trash import find_unfinished_undeletion
from dkronpy.storage.catalog.writing import Writer, check_startable, guard_unchanged, is_owned_by_directory
from dkronpy.storage.store.contract import (
    MAX_BACKGROUND_REQUESTS,
    Delete,
    Guard,
    Operation,
    Put,
    list_all,
    split_into_commits,
)
from dkronpy.util.tasks import run_for_each

_MAX_PARTS_OF_DELETION = 15
"""A generous limit for the guards and operations that delete a job and the records with its name."""
_MAX_PARTS_OF_JOINT_DELETION = 256
"""A store may accept more parts, but not more bytes, and each deletion writes an edit and an audit event."""
_EPHEMERAL_AUTHOR = "ephemeral"
_RENAME_STAGES = tuple(RenameStage)
_schedule_fields = attrgetter("schedule", "schedules", "timezone")


@dataclass(frozen=True, slots=True)
class JobWriteResult:
    """The outcome of a write: the job as it is now, whether it is new, and in `run_id` the id of the requested run."""

    job: Versioned[Job]
    created: bool
    run_id: int | None = None


class JobRecordWriter(Writer):
    """Writes jobs. If the caller passes the revision that it has seen as `expect`, a write raises EditConflictError if
    the job has changed since. Otherwise a conflicting write is repeated on the new state."""

    async def put(
        self,
        job: Job,
        *,
        by: str,
        expect: int | None = None,
        run: bool = False,
        traceparent: str = "",
        state: JobState | None = None,
        take: bool = False,
        backdate: TimeNs | None = None,
        dependents: int = 0,
        restoring: bool = False,
        undeleted: TrashId | None = None,
        make: Callable[[Job | None], Job] | None = None,
        whole_chain: bool = False,
    ) -> JobWriteResult:
        """Create or replace a job. With `run`, also request a run. `state` has counters from a backup. `backdate` makes
        a new job due from that time on. A new job doesn't fire before the caller has also written that many
        `dependents` of it. Only when `restoring` may the schedule be in the past. `make` gets the job that is replaced,
        again after each conflict, and returns what to write instead of `job`.

        A step is committed together with the new version of its chain. With `whole_chain`, the caller writes all steps
        and then the chain, and only that last write begins the version.

        A job that was loaded from a directory can only be replaced from that directory, or with `take`. Raises
        ParentNotFoundError, OwnedByDirectoryError, EditConflictError or another JobError."""
        keys, name, given = self._keys, job.name, job
        while True:
            current = self._mirror.jobs.get(name)
            _check_expected(current, expect)
            old = None if current is None else current.value
            now = self._now()
            job = given if make is None else make(old)
            deleted = None if undeleted is None else (keys.trash(*undeleted), self._mirror.trash[undeleted])
            if old is None:
                self._check_not_renaming(name, *_RENAME_STAGES)
            guards = [guard_unchanged(keys.job(name), current)]
            if old is not None:
                if is_owned_by_directory(old, job.source, take):
                    raise writing.OwnedByDirectoryError.job(old)
                self._check_edit(old, job)
                previous_edit = old.since
            elif self._may_have_old_edits(name, now):
                edits = await self.list_edits(name)  # the newest edit is the deletion of an earlier job
                previous_edit = edits[-1].since if edits else 0
            else:
                # A deleted job keeps its state or a tombstone until its edits are gone, so this name has no edits.
                guards.append(Guard(keys.state(name), 0))
                previous_edit = 0
            if backdate is not None and not previous_edit:
                since = min(now, backdate)
            else:
                # Edits are ordered by their time, so this edit must follow the previous one even if a clock was ahead.
                since = max(now, previous_edit + 1)
            job = msgspec.structs.replace(job, since=since, created=since if old is None else old.created)
            heads: list[Job] = []
            if job.steps:
                job = with_version(self._mirror, job, old, is_whole=whole_chain)
            if job.chain or (old is not None and old.chain):
                job = with_stamp(job, old)
                for problem in () if restoring else find_head_fields(job, old):
                    raise writing.JobError(*problem)
                heads = [] if whole_chain else revise_heads(self._mirror, old, job)
            job = keep_revision(job, old)
            if not restoring:
                _check_not_past(job, old)
            guards += self._check_parents(job)
            operations: list[Operation] = []
            for head in heads:
                guards.append(guard_unchanged(keys.job(head.name), self._mirror.jobs[head.name]))
                operations += self._put_revisions([head], by)
            has_no_state = old is None and name not in self._mirror.states
            counts = state if old is None or state is None else self._missing_counts(name, state)
            changed = old is None or counts is not None or _differs(job, old)
            if changed:
                operations += self._put_revisions([job], by, counts, dependents if old is None else 0)
                was_here = old is not None or deleted is not None  # An import also brings a state.
                operations.append(self._audit_write(by, old, job, restored=was_here and state is not None))
                if job.parents and not set(job.parents) <= set(() if old is None else old.parents):
                    # This makes a concurrent deletion of a new parent conflict.
                    operations.append(Put(keys.dependency_marker, f"{since} {name}".encode()))
                if state is not None and has_no_state:
                    # Restart the statistics, because any statistics in the history belong to an earlier job.
                    state = msgspec.structs.replace(state, figures=RunStatistics(origin=since))
                    operations.append(Put(keys.state(name), encode(state)))
            if deleted is not None:
                key, record = deleted
                guards.append(guard_unchanged(key, record))
                operations.append(Put(key, encode(msgspec.structs.replace(record.value, undeleted=job.created))))
            run_id = None
            if run:
                check_startable(job)
                run_id = self._free_run_id(name, now)
                guards.append(Guard(keys.trigger(name, run_id), 0))
                trigger = TriggerRecord(now, Trigger.CREATE, by, asked=since, traceparent=traceparent)
                operations.append(Put(keys.trigger(name, run_id), encode(trigger)))
                operations.append(self._audit(by, AuditAction.RAN, ObjectKind.RUN, name, run=str(run_id)))
            if not operations:
                assert current is not None, "a new job always has operations"
                if await self._confirm_unchanged(keys.job(name), current):
                    await self.use_up_key(IdempotentRequest(name))
                    return JobWriteResult(current, created=False)
                continue
            idempotent_request = IdempotentRequest(name, str(run_id or ""), created=old is None)
            revision = await self._commit(guards, operations, idempotent_request)
            if revision is None:
                continue
            if changed:
                current = Versioned(job, revision)
            assert current is not None, "an unchanged job was stored before"
            return JobWriteResult(current, old is None, run_id)

    async def catch_up_with(self, name: str) -> None:
        """Return once the mirror shows the job, if the store has it."""
        try:
            key = self._keys.job(check_name(name))
        except ValueError:  # No job has such a name.
            return
        await self._catch_up(key)

    async def change(
        self, name: str, edit: Callable[[Job], Job], *, by: str, expect: int | None = None, take: bool = False
    ) -> JobWriteResult:
        """Replace an existing job by `edit(job)`, and detach it from the directory that it was loaded from, if any.
        Raises JobNotFoundError and what `put` raises."""

        def make(old: Job | None) -> Job:
            if old is None:
                raise writing.JobNotFoundError(name)
            job = edit(old)
            return msgspec.structs.replace(job, source="", removed_from="", pruned=job.pruned and job.disabled)

        return await self.put(Job(name), make=make, by=by, expect=expect, take=take)

    async def undelete(self, id: TrashId, job: Job, *, by: str, whole_chain: bool = False) -> JobWriteResult:
        """Create `job` in place of a job in the trash, whose runs and edits the leader then moves back. Raises
        JobNotFoundError, RecordExistsError and what `put` raises."""

        def make(old: Job | None) -> Job:
            if (deleted := self._mirror.trash.get(id)) is None or not deleted.value.is_waiting:
                raise writing.JobNotFoundError(job.name)
            if old is not None:
                raise writing.RecordExistsError("name", f"another job is called {job.name!r} now: rename that first")
            return job

        deleted = self._mirror.trash[id].value
        counters = msgspec.structs.replace(deleted.counters, decided=deleted.since)
        return await self.put(
            job, make=make, by=by, state=counters, restoring=True, undeleted=id, whole_chain=whole_chain
        )

    def _may_have_old_edits(self, name: str, now: TimeNs) -> bool:
        """Return whether a deleted job with this name may have left edits in the store."""
        mirror = self._mirror
        return name in mirror.states or name in mirror.tombstones or mirror.last_job_deletion >= now

    def _check_edit(self, old: Job, new: Job | None) -> None:
        self._check_not_renaming(old.name, RenameStage.RECORDS)
        for hooks in self._hooks:
            hooks.check_edit(self._mirror, old, new)

    def _audit_write(self, by: str, old: Job | None, new: Job, *, restored: bool) -> Put:
        detail = ""
        if restored or old is None:
            action = AuditAction.RESTORED if restored else AuditAction.CREATED
        elif (fields := changed_fields(old, new)) == ("disabled",):
            action = AuditAction.DISABLED if new.disabled else AuditAction.ENABLED
        else:
            action = AuditAction.CHANGED
            detail = ", ".join(fields)
        return self._audit(by, action, ObjectKind.JOB, new.name, detail=detail, version=new.since)

    def _missing_counts(self, name: str, backup: JobState) -> JobState | None:
        """Return a backup's counters if the leader must add them to the job's state, or None if the state has them."""
        state = state_of(self._mirror, name)
        return None if restore_counters(state, backup) == state else backup

    async def delete(
        self,
        name: str,
        *,
        by: str,
        expect: int | None = None,
        source: str = "",
        take: bool = False,
        can_see: Callable[[str], bool] = lambda _: True,
        to_trash: bool = True,
        in_trash: Job | None = None,
    ) -> Versioned[Job]:
        """Delete a job with the records that depend on it. Its runs in flight continue. Once they have ended, its
        history moves to the trash, or without `to_trash` is deleted. `in_trash` is the definition that an undeletion
        brings back, if not the last.

        A job that was loaded from a directory can only be deleted with that directory as `source`, or with `take`.
        Raises JobNotFoundError, OwnedByDirectoryError, EditConflictError or HasDependentsError, which only names the
        jobs that `can_see` accepts."""
        while True:
            dependency_guard = await self._guard_dependencies()
            current = self._require_job(name)
            _check_expected(current, expect)
            if is_owned_by_directory(current.value, source, take):
                raise writing.OwnedByDirectoryError.job(current.value)
            deleted = Versioned(replace(in_trash, since=current.value.since), current.revision) if in_trash else current
            guards, operations, cascade = self._plan_deletion(deleted, by, can_see, to_trash=to_trash)
            if await self._commit_deletion([*guards, dependency_guard], operations, cascade, by) is not None:
                return current

    def _plan_deletion(
        self,
        current: Versioned[Job],
        by: str,
        can_see: Callable[[str], bool] = lambda _: True,
        *,
        to_trash: bool = False,
    ) -> tuple[list[Guard], list[Operation], Cascade]:
        """Return what deletes a job. Raises JobError."""
        keys = self._keys
        name = current.value.name
        self._check_edit(current.value, None)
        check_no_dependents(self._mirror, name, can_see)
        since = max(self._now(), current.value.since + 1)
        edit = encode(Edit(since, by))
        guards = [guard_unchanged(keys.job(name), current)]
        operations = [
            Delete(keys.job(name)),
            Put(keys.edit(name, since), edit),
            self._audit(by, AuditAction.DELETED, ObjectKind.JOB, name, version=since),
        ]
        if (state := self._mirror.states.get(name)) is None:  # without a state, a later leader would miss the deletion
            guards.append(Guard(keys.state(name), 0))
            operations.append(Put(keys.state(name), encode(JobState())))
        elif state.value.has_adopted_deletion or state.value.adopted < current.value.created:
            # The state may belong to an earlier job of this name, and a leader that hasn't seen this job may remove it.
            operations.append(Put(keys.tombstone(name), edit))
        # The rest of an unfinished undeletion stays where it is, and must not get lost.
        if (earlier := find_unfinished_undeletion(self._mirror, name)) is not None or to_trash:
            id = earlier or (name, since)
            counters = restore_counters(JobState(), state_of(self._mirror, name))
            if earlier is not None:
                counters = restore_counters(counters, self._mirror.trash[earlier].value.counters)
            guards.append(guard_unchanged(keys.trash(*id), self._mirror.trash.get(id)))
            used = find_used_variables(current.value, self._mirror.settings.value.env if self._mirror.settings else ())
            record = DeletedJob(current.value, counters, since, by, is_purged=not to_trash, variables=tuple(used))
            operations.append(Put(keys.trash(*id), encode(record)))
        # Each kind of record declares what happens to it when its job is deleted.
        return guards, operations, plan_cascade(self._mirror, name, self._mirror.jobs, attrgetter("job"))

    async def delete_ephemeral(self, edited: Mapping[str, TimeNs]) -> dict[str, writing.JobError]:
        """Delete ephemeral jobs in few commits, and return the errors of those that can't be deleted. `edited` has the
        time of each job's last edit. A job with a newer edit stays, because the leader decides again about that one."""
        await self.delete_independent(edited, by=_EPHEMERAL_AUTHOR)
        refusals: dict[str, writing.JobError] = {}
        for name, since in edited.items():
            while name not in refusals and (current := self._find_unchanged(name, since)) is not None:
                try:
                    await self.delete(name, by=_EPHEMERAL_AUTHOR, expect=current.revision, to_trash=False)
                except writing.EditConflictError, writing.JobNotFoundError:
                    continue
                except writing.JobError as error:
                    refusals[name] = error
        return refusals

    async def delete_independent(self, edited: Mapping[str, TimeNs], *, by: str) -> None:
        """Try once to delete, in few commits, those jobs that concern no other records. Use `delete` for the rest."""
        commits = self._plan_joint_deletions(edited, await self._guard_dependencies(), by)
        await run_for_each(commits, lambda commit: self._commit(*commit), MAX_BACKGROUND_REQUESTS)

    def _plan_joint_deletions(
        self, edited: Mapping[str, TimeNs], dependency_guard: Guard, by: str
    ) -> Iterator[tuple[list[Guard], list[Operation]]]:
        """Yield independent commits that delete those jobs which concern no other records."""
        guards = [dependency_guard]
        operations: list[Operation] = []
        for name, since in edited.items():
            max_parts = min(self._store.max_parts, _MAX_PARTS_OF_JOINT_DELETION)
            if len(guards) + len(operations) + _MAX_PARTS_OF_DELETION > max_parts:
                yield guards, operations
                guards = [dependency_guard]
                operations = []
            if (current := self._find_unchanged(name, since)) is None or current.value.source:
                continue
            with contextlib.suppress(writing.JobError):  # `delete` reports it.
                own_guards, own_operations, cascade = self._plan_deletion(current, by)
                if not cascade.orphans and all(isinstance(each, Delete) for each in cascade.operations):
                    guards += own_guards
                    operations += [*own_operations, *cascade.operations]
        if operations:
            yield guards, operations

    def _find_unchanged(self, name: str, since: TimeNs) -> Versioned[Job] | None:
        current = self._mirror.jobs.get(name)
        return current if current is not None and current.value.since == since else None

    async def purge(self, deleted: Mapping[str, TimeNs]) -> None:
        """Delete the edits, tombstones, links and ping URLs of deleted jobs, up to the time given for each job."""
        keys = self._keys
        old: list[str] = []

        async def prepare(name: str) -> None:
            until = deleted[name]
            if (ping := self._mirror.pings.get(name)) is not None and ping.value.since <= until:
                await self._store.commit([guard_unchanged(keys.ping(name), ping)], [Delete(keys.ping(name))])
            if (tombstone := self._mirror.tombstones.get(name)) is not None and tombstone.value.since <= until:
                key = keys.tombstone(name)
                await self._store.commit([guard_unchanged(key, tombstone)], [Delete(key)])
            links = self._mirror.links.get(name, {})
            old.extend(keys.link(name, id) for id, link in links.items() if link.value.since <= until)

        await run_for_each(deleted, prepare, MAX_BACKGROUND_REQUESTS)
        listings = await self._store.list_each([keys.edit.prefix(name) for name in deleted])
        for (name, until), edits in zip(deleted.items(), listings, strict=True):
            old.extend(entry.key for entry in edits if entry.key <= keys.edit(name, until))
        # The order matters: a job's deletion must remain its newest edit until the others are gone.
        for operations in split_into_commits(map(Delete, old), self._store.max_parts):
            await self._store.commit([], operations)

    async def list_edits(self, name: str) -> list[Edit]:
        """Return every change of a job's definition, oldest first."""
        entries = await list_all(self._store, self._keys.edit.prefix(name))
        return [self._keys.edit.decode(entry.value) for entry in entries]

    async def list_edits_of_each(self, names: Sequence[str]) -> list[list[Edit]]:
        """Like `list_edits`, but read up to a few hundred jobs in a batch."""
        listings = await self._store.list_each([self._keys.edit.prefix(name) for name in names])
        return [[self._keys.edit.decode(entry.value) for entry in entries] for entries in listings]

    async def find_author(self, job: Job) -> str:
        """Return who wrote this definition of a job, or "" if that is no longer known."""
        entry = await self._store.get(self._keys.edit(job.name, job.since))
        return "" if entry is None else self._keys.edit.decode(entry.value).by

    def _check_parents(self, job: Job) -> list[Guard]:
        """Check the job's parents. Return guards that keep its ancestors as they are."""
        if not job.parents:
            return []
        mirror = self._mirror
        excess = find_relative_errors(
            job, mirror.definitions, lambda name: len({job.name, *mirror.dependents.get(name, ())})
        )
        for error in (*find_missing_parents(mirror, job), *excess):
            raise error
        names = list_guarded_ancestors(job, mirror.definitions)
        return [guard_unchanged(self._keys.job(name), self._mirror.jobs[name]) for name in names]


def _differs(job: Job, old: Job) -> bool:
    return job != msgspec.structs.replace(old, since=job.since, same_work_since=job.same_work_since)


def _check_not_past(job: Job, old: Job | None) -> None:
    """Refuse a new schedule that would never fire. Its time may have passed since the job was validated."""
    # Only the validation searches slow rules, because a batch of them would block the event loop here.
    is_slow = is_slow_to_compile([job.schedule, *(entry.schedule for entry in job.schedules)])
    if not is_slow and (problem := describe_past_schedule(job, old, job.since)):
        raise writing.JobError("schedule", problem)


def describe_past_schedule(job: Job, old: Job | None, now: TimeNs) -> str:
    """Return the problem if the job's times differ from those of `old`, and the last has passed, or else ""."""
    if old is not None and _schedule_fields(old) == _schedule_fields(job):
        has_same_delay = (old.spread, old.hash_id) == (job.spread, job.hash_id)
        if has_same_delay or first_fire_between(old, now, END_OF_SCHEDULES_NS) is None:
            return ""
    schedule = readable_schedule(job)
    if schedule is None or cached_next_fire(schedule, now) is not None or (fire := schedule.next(0)) is None:
        return ""
    # The leader only applies the grace period of `@after` to a new job. An edit may keep the time that the job has.
    may_be_late = old is None or first_fire_between(old, fire - 1, fire + 1) is not None
    if may_be_late and now < fire + (schedule.grace or 0):
        return ""
    return f"{job.schedule!r} is in the past: write a future time"


def check_no_dependents(mirror: Mirror, name: str, can_see: Callable[[str], bool], besides: Iterable[str] = ()) -> None:
    """Raise HasDependentsError, which only names the jobs that `can_see` accepts."""
    if dependents := mirror.dependents.get(name, set()).difference(besides):
        visible = ", ".join(sorted(filter(can_see, dependents)))
        hidden = "" if all(map(can_see, dependents)) else "jobs that your roles don't show"
        others = " and ".join(filter(None, (visible, hidden)))
        fix = "delete those first, or remove it from their parents"
        raise writing.HasDependentsError("dependent_jobs", f"job {name!r} is the parent of {others}: {fix}")


def _check_expected(job: Versioned[Job] | None, expect: int | None) -> None:
    if expect is not None and expect != (0 if job is None else job.revision):
        raise writing.EditConflictError("", "the job has changed since it was read: read it again")
