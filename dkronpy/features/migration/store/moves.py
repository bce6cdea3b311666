"""Writes the records of jobs that move here from other schedulers, and the revisions that switch them."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence

from msgspec.structs import replace

from dkronpy.core.model.auth.activity import Action, ObjectKind
from dkronpy.core.model.job import Job
from dkronpy.features.migration.kinds import COMPARISONS, MOVES
from dkronpy.features.migration.model.move import Counterpart, Move, Switch
from dkronpy.features.migration.model.switching import revisions, waiting_revision
from dkronpy.storage.catalog.job_names import ancestors_of
from dkronpy.storage.catalog.keys import encode
from dkronpy.storage.catalog.mirror import Mirror
from dkronpy.storage.catalog.writing import JobNotFound, Owned, WriteHooks, Writer, WrongSide, guard
from dkronpy.storage.store.contract import Delete, Operation, Put


def move_of(mirror: Mirror, name: str) -> Move | None:
    """Return the move of a job. An earlier release leaves it in the store when it deletes the job."""
    job, move = mirror.jobs.get(name), mirror.table(MOVES).get(name)
    return None if job is None or move is None or move.value.since < job.value.created else move.value


def moving_jobs(mirror: Mirror) -> Iterator[tuple[Job, Move]]:
    """Yield the jobs that have a counterpart."""
    for name in sorted(mirror.table(MOVES)):
        if (move := move_of(mirror, name)) is not None:
            yield mirror.jobs[name].value, move


def roots_of(mirror: Mirror, job: Job) -> list[Job]:
    """Return the job's ancestors that have no parents."""
    return [above for above in ancestors_of(mirror, job) if not above.parents]


class MoveWriteHooks(WriteHooks):
    def check_edit(self, mirror: Mirror, old: Job, new: Job | None) -> None:
        """Raise WrongSide if an edit, or a deletion, would let the job run on both sides or on none."""
        if (move := move_of(mirror, old.name)) is None:
            return
        if old.waits and move.switch is not None:
            raise _being_switched(old)
        if new is not None and new.shadow != old.shadow:
            if old.shadow:
                text = f"the old scheduler still runs job {old.name!r}: dkron take {old.name} stops it there"
            else:
                text = f"nobody would run job {old.name!r}: dkron give-back {old.name} returns it to its old scheduler"
            raise WrongSide("shadow", f"{text}. To change only this side, run dkron compare --forget {old.name} first")


def _being_switched(job: Job) -> WrongSide:
    command = "take" if job.shadow else "give-back"
    return WrongSide("", f"job {job.name!r} is being switched: dkron {command} {job.name} waits until that is done")


class Moves(Writer):
    async def link(self, name: str, counterpart: Counterpart | None, *, by: str) -> None:
        """Set the job's counterpart, or forget it. With another one, the comparison begins anew. Raises JobError."""

        def make(_: Move | None) -> Move | None:
            job, old = self._job(name), move_of(self._mirror, name)
            if old is not None and old.counterpart == counterpart:
                return old
            if old is not None and old.switch is not None:
                raise _being_switched(job)
            if counterpart is None:
                return None
            return Move(counterpart, max(self._now(), job.created), cut=0 if old is None else old.cut)

        def audit(_old: Move | None, _new: Move | None) -> Put:
            return self._audit(by, Action.CHANGED, ObjectKind.JOB, name, detail="counterpart")

        _, move = await self._update(MOVES, name, make, audit)
        if move is None:
            await self._store.commit([], [Delete(self._keys.of(COMPARISONS)(name))])

    # ---- What people ask for. These raise JobError.

    async def ask(self, name: str, *, shadow: bool, by: str, by_hand: bool) -> None:
        """Request that the job changes sides, unless it is there already. `by_hand` lets its fires wait at once, and
        also takes a switch out of the leader's hands."""

        def change(job: Job, move: Move) -> tuple[Sequence[Job], Move]:
            if job.shadow == shadow:
                if move.switch is not None:
                    raise _being_switched(job)
                if not shadow and not move.cut:
                    raise WrongSide("", f"job {name!r} runs on both sides: to keep only this one, stop it there")
                return (), move
            if job.source:
                raise Owned.job(job)
            switch = move.switch or Switch(self._now(), by)
            if not by_hand:
                return (), replace(move, switch=switch, failure="")
            begun = () if job.waits else (waiting_revision(job, self._now()),)
            return begun, replace(move, switch=replace(switch, by_hand=True, waiting=""), failure="")

        await self._change(name, change, by)

    async def end_by_hand(self, name: str, cut: int | None, *, by: str) -> None:
        """End a switch where a person has cut it (ns), or without a cut call it off."""

        def change(job: Job, move: Move) -> tuple[Sequence[Job], Move]:
            switch = move.switch
            if switch is None:
                raise WrongSide("", f"job {name!r} is not being switched")
            if not switch.by_hand and (job.waits or cut is not None):
                raise WrongSide("", f"the leader is switching job {name!r}: take that over with --by-hand first")
            if not job.waits:
                return (), replace(move, switch=None)
            if cut is not None and cut < job.since:
                raise WrongSide("at", "is before the fires began to wait: leave it out, and backfill what did not run")
            return self._ended(job, move, {} if cut is None else {"": cut})

        await self._change(name, change, by)

    # ---- What the leader does. `seen` is the job as it has seen it: if that has changed, nothing is written.

    async def begin(self, seen: Job, nodes: Sequence[str]) -> None:
        """Let the job's fires wait until these nodes have switched their old schedulers."""
        await self._advance(
            seen,
            lambda job, move, switch: (
                (waiting_revision(job, self._now()),),
                replace(move, switch=replace(switch, nodes=tuple(nodes), waiting="")),
            ),
        )

    async def note(self, seen: Job, waiting: str) -> None:
        """Record why the switch is not done yet."""
        await self._advance(seen, lambda _, move, switch: ((), replace(move, switch=replace(switch, waiting=waiting))))

    async def finish(self, seen: Job, cuts: Mapping[str, int]) -> None:
        """Move the job to the other side. `cuts` says where each node's old scheduler has cut (ns)."""
        await self._advance(seen, lambda job, move, _: self._ended(job, move, cuts))

    async def call_off(self, seen: Job, failure: str) -> None:
        """Leave the job on its side, with the fires that have waited."""

        def change(job: Job, move: Move, _: Switch) -> tuple[Sequence[Job], Move]:
            return revisions(job, {}, self._now()) if job.waits else (), replace(move, switch=None, failure=failure)

        await self._advance(seen, change)

    async def follow(self, seen: Job, *, by: str) -> None:
        """Move a dependent job to the other side, where its parents are."""
        await self._change(
            seen.name, lambda job, move: self._ended(job, move, {"": self._now()}) if job == seen else ((), move), by
        )

    async def _advance(self, seen: Job, change: Callable[[Job, Move, Switch], tuple[Sequence[Job], Move]]) -> None:
        def unless_changed(job: Job, move: Move) -> tuple[Sequence[Job], Move]:
            switch = move.switch
            return ((), move) if job != seen or switch is None or switch.by_hand else change(job, move, switch)

        await self._change(seen.name, unless_changed)

    def _ended(self, job: Job, move: Move, cuts: Mapping[str, int]) -> tuple[Sequence[Job], Move]:
        return revisions(job, cuts, self._now()), replace(move, switch=None, cut=max(cuts.values(), default=move.cut))

    async def _change(self, name: str, change: Callable[[Job, Move], tuple[Sequence[Job], Move]], by: str = "") -> None:
        """Write the revisions and the move that `change` returns, in one commit. The default of `by` is who has asked
        for the switch."""
        keys, mirror = self._keys, self._mirror
        while True:
            job, move = self._job(name), move_of(mirror, name)
            if move is None:
                raise WrongSide("", f"job {name!r} has no old scheduler: import it with --shadow, or edit its shadow")
            edits, new = change(job, move)
            if not edits and new == move:
                if await self._confirm(keys.of(MOVES)(name), mirror.table(MOVES)[name]):
                    return
                continue
            who = by or ("" if move.switch is None else move.switch.by)
            operations: list[Operation] = [Put(keys.of(MOVES)(name), encode(new))]
            if edits:
                operations += self._put_revisions(edits, who)
            if act := _act(job, move, edits[-1] if edits else job, new):
                operations.append(self._audit(who, act[0], ObjectKind.JOB, name, detail=act[1]))
            guards = [guard(keys.job(name), mirror.jobs[name]), guard(keys.of(MOVES)(name), mirror.table(MOVES)[name])]
            if await self._commit(guards, operations) is not None:
                return

    def _job(self, name: str) -> Job:
        if name not in self._mirror.jobs:
            raise JobNotFound(name)
        return self._mirror.jobs[name].value


def _act(job: Job, move: Move, new_job: Job, new: Move) -> tuple[Action, str] | None:
    """Return what the audit log says about a change."""
    scheduler = move.counterpart.scheduler
    if new_job.shadow != job.shadow:
        return Action.SWITCHED, f"{'given back to' if new_job.shadow else 'taken from'} {scheduler}"
    if new.switch is None:
        return Action.SWITCHED, f"called off: {new.failure}" if new.failure else "called off"
    if move.switch is None or new.switch.by_hand != move.switch.by_hand:
        way = f"take it from {scheduler}" if job.shadow else f"give it back to {scheduler}"
        return Action.SWITCHED, f"asked to {way}{' by hand' if new.switch.by_hand else ''}"
    return None
