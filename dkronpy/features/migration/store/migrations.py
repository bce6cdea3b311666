"""Writes the records of jobs that are migrated from other schedulers, for the API and the leader.

A job's counterpart is the same job in the old scheduler, which runs it while `Job.shadow` is true. A cutover moves the
job to the other side; `model/cutover_rules.py` explains its steps."""

from collections.abc import Callable, Iterator, Mapping, Sequence

from msgspec.structs import replace

from dkronpy.core.model.auth.audit import AuditAction, ObjectKind
from dkronpy.core.model.job import Job
from dkronpy.core.planner.chains.graph import find_reachable
from dkronpy.core.values.units import TimeNs
from dkronpy.features.migration.kinds import COMPARISONS, MIGRATIONS
from dkronpy.features.migration.model.cutover_rules import (
    build_final_revisions,
    build_waiting_revision,
    estimate_duration,
)
from dkronpy.features.migration.model.migration import Counterpart, Cutover, Migration
from dkronpy.storage.catalog import writing
from dkronpy.storage.catalog.job_names import ancestors_of, state_of
from dkronpy.storage.catalog.keys import encode
from dkronpy.storage.catalog.mirror import Mirror
from dkronpy.storage.store.contract import Delete, Operation, Put

_Update = tuple[Sequence[Job], Migration]
"""The new revisions of a job and its new migration, which are committed together."""


def get_migration(mirror: Mirror, name: str) -> Migration | None:
    job = mirror.jobs.get(name)
    migration = mirror.table(MIGRATIONS).get(name)
    # Earlier releases leave the record behind when they delete a job. It must not apply to a new job of that name.
    return None if job is None or migration is None or migration.value.since < job.value.created else migration.value


def migrating_jobs(mirror: Mirror) -> Iterator[tuple[Job, Migration]]:
    for name in sorted(mirror.table(MIGRATIONS)):
        if (migration := get_migration(mirror, name)) is not None:
            yield mirror.jobs[name].value, migration


def root_ancestors(mirror: Mirror, job: Job) -> list[Job]:
    """Return the job's ancestors that have no parents."""
    return [ancestor for ancestor in ancestors_of(mirror, job) if not ancestor.parents]


def chain_of(mirror: Mirror, job: Job) -> list[Job]:
    """Return the job and all jobs that run after it or as its steps, which move with it."""

    def started_by(name: str) -> tuple[str, ...]:
        return (*mirror.dependents.get(name, ()), *mirror.chains.get(name, ()))

    return [mirror.jobs[name].value for name in find_reachable(job.name, started_by)]


class MigrationWriteHooks(writing.WriteHooks):
    def check_edit(self, mirror: Mirror, old: Job, new: Job | None) -> None:
        """Reject an edit or a deletion that would let the job run on both sides or on neither."""
        if (migration := get_migration(mirror, old.name)) is None:
            return
        if old.awaits_cutover and migration.switch is not None:
            raise _cutover_in_progress_error(old, migration)
        if new is not None and new.name != old.name:
            fix = f"run dkron compare --forget {old.name} first"
            raise writing.WrongSchedulerError("name", f"job {old.name!r} is still tied to its old scheduler: {fix}")
        if new is not None and new.shadow != old.shadow:
            if old.shadow:
                text = f"the old scheduler still runs job {old.name!r}: dkron cut-over {old.name} stops it there"
            else:
                text = f"nobody would run job {old.name!r}: dkron give-back {old.name} returns it to its old scheduler"
            fix = f"To change only this side, run dkron compare --forget {old.name} first"
            raise writing.WrongSchedulerError("shadow", f"{text}. {fix}")


def is_rolling_back(job: Job, cutover: Cutover | None) -> bool:
    """Whether the job's cutover leads to the old scheduler."""
    return not job.shadow or (cutover is not None and cutover.resume_only)


def _cutover_in_progress_error(job: Job, migration: Migration) -> writing.WrongSchedulerError:
    command = f"dkron {'give-back' if is_rolling_back(job, migration.switch) else 'cut-over'} {job.name}"
    return writing.WrongSchedulerError("", f"job {job.name!r} is being switched: {command} waits until that is done")


class MigrationWriter(writing.Writer):
    async def set_counterpart(self, name: str, counterpart: Counterpart | None, *, by: str) -> None:
        """Set the job's counterpart, or remove it. A counterpart that differs in more than its `definition` restarts
        the comparison. Raises JobError."""

        def make(_: Migration | None) -> Migration | None:
            job = self._require_job(name).value
            old = get_migration(self._mirror, name)
            if old is not None and old.counterpart == counterpart:
                return old
            if old is not None and old.switch is not None:
                raise _cutover_in_progress_error(job, old)
            if counterpart is None:
                return None
            user = job.executor_config.get("su", "") if job.executor == "shell" else None
            if old is not None and replace(old.counterpart, definition=counterpart.definition) == counterpart:
                return replace(old, counterpart=counterpart, user=user)
            return Migration(counterpart, max(self._now(), job.created), cut=0 if old is None else old.cut, user=user)

        def audit(_old: Migration | None, _new: Migration | None) -> Put:
            return self._audit(by, AuditAction.CHANGED, ObjectKind.JOB, name, detail="counterpart")

        _, migration = await self._update(MIGRATIONS, name, make, audit)
        if migration is None:
            await self._store.commit([], [Delete(self._keys.of(COMPARISONS)(name))])

    # ---- Requests from users. These methods raise JobError.

    async def request_cutover(self, name: str, *, shadow: bool, by: str, by_hand: bool) -> None:
        """Request a cutover, unless the job is already on the requested side. With `by_hand`, the fires wait at once,
        and the user completes the cutover instead of the leader."""

        def change(job: Job, migration: Migration) -> _Update:
            if migration.switch is not None and is_rolling_back(job, migration.switch) != shadow:
                raise _cutover_in_progress_error(job, migration)
            shadows = [step.name for step in self._mirror.chains.get(name, {}).values() if step.shadow]
            if shadows and not shadow:
                fix = f"first run dkron job edit {shadows[0]} --set shadow=false, as it only runs when the chain does"
                raise writing.WrongSchedulerError("shadow", f"nobody would run the step {shadows[0]}: {fix}")
            if job.shadow == shadow:
                if not shadow and not migration.cut:
                    fix = "to keep only this one, stop it there"
                    raise writing.WrongSchedulerError("", f"job {name!r} runs on both sides: {fix}")
                return (), migration
            if job.source:
                raise writing.OwnedByDirectoryError.job(job)
            cutover = migration.switch or Cutover(self._now(), by)
            if not by_hand:
                return (), replace(migration, switch=cutover, failure="")
            edits = () if job.awaits_cutover else (build_waiting_revision(job, self._now()),)
            return edits, replace(migration, switch=replace(cutover, by_hand=True, waiting=""), failure="")

        await self._change(name, change, by)

    async def request_resumption(self, name: str, *, by: str) -> None:
        """Request that the old scheduler resumes a shadow's stopped counterpart."""

        def change(job: Job, migration: Migration) -> _Update:
            if not job.shadow or migration.switch is not None:
                raise _cutover_in_progress_error(job, migration)
            return (), replace(migration, switch=Cutover(self._now(), by, resume_only=True), failure="")

        await self._change(name, change, by)

    async def end_manual_cutover(self, name: str, cutover_time: TimeNs | None, *, by: str) -> None:
        """End a manual cutover at the time that the user reports, or cancel it if the time is None."""

        def change(job: Job, migration: Migration) -> _Update:
            cutover = migration.switch
            if cutover is None:
                raise writing.WrongSchedulerError("", f"job {name!r} is not being switched")
            if not cutover.by_hand and (job.awaits_cutover or cutover_time is not None):
                fix = "continue with --by-hand first"
                raise writing.WrongSchedulerError("", f"the leader is switching job {name!r}: {fix}")
            if not job.awaits_cutover:
                return (), replace(migration, switch=None)
            if cutover_time is not None and cutover_time < job.since:
                fix = "leave it out, and backfill what did not run"
                raise writing.WrongSchedulerError("at", f"is before the fires began to wait: {fix}")
            return self._end_cutover(job, migration, {} if cutover_time is None else {"": cutover_time})

        await self._change(name, change, by)

    # ---- The leader's steps. They write nothing if the stored job no longer equals `expected`.

    async def begin_cutover(self, expected: Job, nodes: Sequence[str]) -> None:
        """Let the job's fires wait until these nodes have stopped or resumed the old job."""
        await self._advance(
            expected,
            lambda job, migration, cutover: (
                (build_waiting_revision(job, self._now()),),
                replace(migration, switch=replace(cutover, nodes=tuple(nodes), waiting="")),
            ),
        )

    async def record_wait_reason(self, expected: Job, waiting: str) -> None:
        await self._advance(
            expected, lambda _, migration, cutover: ((), replace(migration, switch=replace(cutover, waiting=waiting)))
        )

    async def finish_cutover(self, expected: Job, cutover_times: Mapping[str, TimeNs]) -> None:
        """Move the job to the other side, given the cutover time of each node."""
        await self._advance(expected, lambda job, migration, _: self._end_cutover(job, migration, cutover_times))

    async def cancel_cutover(self, expected: Job, failure: str) -> None:
        """Leave the job on its side, which also gets the fires that have waited."""

        def change(job: Job, migration: Migration, _: Cutover) -> _Update:
            edits = build_final_revisions(job, {}, self._now()) if job.awaits_cutover else ()
            return edits, replace(migration, switch=None, failure=failure)

        await self._advance(expected, change)

    async def follow_parents(self, expected: Job, *, by: str) -> None:
        """Move a dependent job to the other side, where its parents are."""

        def change(job: Job, migration: Migration) -> _Update:
            if job != expected:
                return (), migration
            return self._end_cutover(job, migration, {"": self._now()})

        await self._change(expected.name, change, by)

    async def _advance(self, expected: Job, change: Callable[[Job, Migration, Cutover], _Update]) -> None:
        def unless_changed(job: Job, migration: Migration) -> _Update:
            cutover = migration.switch
            if job != expected or cutover is None or cutover.by_hand:
                return (), migration
            return change(job, migration, cutover)

        await self._change(expected.name, unless_changed)

    def _end_cutover(self, job: Job, migration: Migration, cutover_times: Mapping[str, TimeNs]) -> _Update:
        latest = max(cutover_times.values(), default=migration.cut)
        if migration.switch is not None and migration.switch.resume_only:
            return (), replace(migration, switch=None, cut=self._now())
        chain = chain_of(self._mirror, job)
        exclusive_for = 0
        if not all(step.may_overlap for step in chain):
            exclusive_for = estimate_duration(state_of(self._mirror, step.name) for step in chain)
        revisions = build_final_revisions(job, cutover_times, self._now(), exclusive_for)
        return revisions, replace(migration, switch=None, cut=latest)

    async def _change(self, name: str, change: Callable[[Job, Migration], _Update], by: str = "") -> None:
        """Commit the update that `change` returns. `by` defaults to the user who requested the cutover."""
        key = self._keys.of(MIGRATIONS)(name)
        while True:
            job = self._require_job(name).value
            migration = get_migration(self._mirror, name)
            if migration is None:
                fix = "import it with --shadow, or edit its shadow"
                raise writing.WrongSchedulerError("", f"job {name!r} has no old scheduler: {fix}")
            stored = self._mirror.table(MIGRATIONS)[name]
            edits, new = change(job, migration)
            if not edits and new == migration:
                # The in-memory mirror may lag, so only the store can confirm that there is nothing to change.
                if await self._confirm_unchanged(key, stored):
                    return
                continue
            author = by or ("" if migration.switch is None else migration.switch.by)
            operations: list[Operation] = [Put(key, encode(new))]
            if edits:
                operations += self._put_revisions(edits, author)
            if event := _describe_for_audit(job, migration, edits[-1] if edits else job, new):
                action, detail = event
                operations.append(self._audit(author, action, ObjectKind.JOB, name, detail=detail))
            guards = [
                writing.guard_unchanged(self._keys.job(name), self._mirror.jobs[name]),
                writing.guard_unchanged(key, stored),
            ]
            if await self._commit(guards, operations) is not None:
                return


def _describe_for_audit(job: Job, migration: Migration, new_job: Job, new: Migration) -> tuple[AuditAction, str] | None:
    scheduler = migration.counterpart.scheduler
    if new_job.shadow != job.shadow:
        return AuditAction.SWITCHED, f"{'given back to' if new_job.shadow else 'cut over from'} {scheduler}"
    if new.cut != migration.cut:
        return AuditAction.SWITCHED, f"resumed at {scheduler}"
    if new.switch is None:
        return AuditAction.SWITCHED, f"called off: {new.failure}" if new.failure else "called off"
    if migration.switch is None or new.switch.by_hand != migration.switch.by_hand:
        way = f"give it back to {scheduler}" if is_rolling_back(job, new.switch) else f"cut it over from {scheduler}"
        return AuditAction.SWITCHED, f"asked to {way}{' by hand' if new.switch.by_hand else ''}"
    return None
