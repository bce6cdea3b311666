"""Writes the records of jobs that move here from other schedulers."""

from __future__ import annotations

from collections.abc import Iterator

from dkronpy.catalog.mirror import Mirror
from dkronpy.catalog.writing import JobError, JobNotFound, Writer
from dkronpy.model.activity import Action, ObjectKind
from dkronpy.model.job import Job
from dkronpy.model.moving import Counterpart, Move
from dkronpy.store.contract import Put


def move_of(mirror: Mirror, name: str) -> Move | None:
    """Return the move of a job. An earlier release leaves it in the store when it deletes the job."""
    job, move = mirror.jobs.get(name), mirror.moves.get(name)
    return None if job is None or move is None or move.value.since < job.value.created else move.value


def moving_jobs(mirror: Mirror) -> Iterator[tuple[Job, Move]]:
    """Yield the jobs that have a counterpart."""
    for name in sorted(mirror.moves):
        if (move := move_of(mirror, name)) is not None:
            yield mirror.jobs[name].value, move


class Moves(Writer):
    async def link(self, name: str, counterpart: Counterpart | None, *, by: str) -> None:
        """Set the job's counterpart, or forget it. With another one, the comparison begins anew. Raises JobError."""

        def make(_: Move | None) -> Move | None:
            if name not in self._mirror.jobs:
                raise JobNotFound(name)
            old = move_of(self._mirror, name)
            if old is not None and old.counterpart == counterpart:
                return old
            if old is not None and old.switch is not None:
                raise JobError("", f"job {name!r} is being switched: wait until that is done")
            if counterpart is None:
                return None
            since = max(self._now(), self._mirror.jobs[name].value.created)
            return Move(counterpart, since) if old is None else Move(counterpart, since, cut=old.cut)

        def audit(_old: Move | None, _new: Move | None) -> Put:
            return self._audit(by, Action.CHANGED, ObjectKind.JOB, name, detail="counterpart")

        await self._update(self._keys.move, name, make, audit)
