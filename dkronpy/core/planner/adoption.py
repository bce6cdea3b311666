"""Adopts edits of jobs: switches the leader to a job's new definition, or removes a deleted job.

The leader sees an edit some time after it was made. So it first decides the job's past fires (scheduled times), each by
the definition that applied at that time. All changes go into a step, which is one commit of limited size."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import islice, pairwise

import msgspec

from dkronpy.core.model.job import Adoption, Edit, Job, JobState
from dkronpy.core.model.runs.figures import Figures
from dkronpy.core.planner.board import Board
from dkronpy.core.planner.counters import restored
from dkronpy.core.planner.starting import start
from dkronpy.core.planner.step import Step
from dkronpy.core.planner.timing.backlog import decide, takes_long
from dkronpy.core.planner.timing.definitions import Backlog
from dkronpy.core.planner.timing.exclusions import early_fires
from dkronpy.core.values.units import SECOND, TimeNs

LATEST_EDIT = 60 * SECOND
"""The longest time until the leader sees an edit."""
RESULT_KEPT = 600 * SECOND
"""How long the history of an ephemeral job that has succeeded outlives the job, unless its name is used again."""


def adopt_edits(board: Board, step: Step, now: TimeNs) -> None:
    """Decide past fires and adopt edits, job by job, while the step has room."""
    # Edited jobs come first, because no due fire is decided until they are adopted.
    edited = [name for name, backlog in board.backlogs.items() if backlog.edits]
    for name in [*edited, *islice(board.backlogs, step.max_changes)]:
        while name in board.backlogs and step.room(3):
            edits = board.adoption(name)
            spans = board.spans(name, edits)
            if not spans:
                _adopt(board, step, name, edits)
                break
            free_changes = step.max_changes - step.changes - 1
            decisions, position = decide(spans[0], now, board.pause, board.exclusions, min(free_changes, 20))
            for decision in decisions:
                start(board, step, decision, now)
                if not step.room(3):  # A run on many nodes may fill the step.
                    position = decision.last or decision.fire
                    break
            state = board.state(name)
            if edits:
                state = msgspec.structs.replace(state, adopting=Adoption(edits[-1].since, position))
            else:
                state = msgspec.structs.replace(state, decided=position)
            step.set_state(board.states, name, state)
            if decisions and takes_long(spans[0], decisions[-1]):
                return
        if not step.room(3):
            return
    if board.cursor.sweeps and not board.backlogs:
        step.cursor = board.cursor = msgspec.structs.replace(board.cursor, sweeps=())


def _adopt(board: Board, step: Step, name: str, edits: Sequence[Edit]) -> None:
    """Switch the job to the last of these edits. All its past fires must have been decided."""
    backlog, state = board.backlogs[name], board.state(name)
    if not edits:
        del board.backlogs[name]
        return
    since, newest = edits[-1].since, edits[-1].job
    board.queue.changed = True
    settled = board.settled(name, edits)
    if _parent_conditions(backlog.adopted) != _parent_conditions(newest):
        state = msgspec.structs.replace(state, met=())
    deletions = [edit.since for edit in edits if edit.job is None]
    if deletions:
        state = JobState(
            purge=deletions[-1],
            kept=state.spent,
            early=state.early,
            told=state.told,
            # A new job of this name may have missed fires already.
            outage=state.outage if state.outage is not None and state.outage.last > deletions[-1] else None,
            figures=Figures(origin=deletions[-1]),
        )
        board.purging[name] = deletions[-1]
    for edit in edits:
        if edit.restored is not None and (not deletions or edit.since > deletions[-1]):
            state = restored(state, edit.restored)
    state = _apply_shadow_changes(state, [backlog.adopted, *(edit.job for edit in edits)])
    state = msgspec.structs.replace(
        state,
        adopted=since,
        adopting=None,
        decided=max((sweep.to for sweep in board.cursor.sweeps), default=0),
        settled=() if settled is None else settled.since(since),
    )
    state = board.observer.adopted(state, name, newest)
    if newest is None:
        board.forget(name)
    else:
        board.adopt(newest)
        if newest.ephemeral and state.spent:
            board.timeline.remove(name)
            step.spent.append(name)
    later_edits = backlog.edits[len(edits) :]
    if later_edits:
        board.backlogs[name] = Backlog(newest, later_edits)
        board.timeline.remove(name)
    else:
        del board.backlogs[name]
    step.set_state(board.states, name, state)


def _apply_shadow_changes(state: JobState, definitions: Sequence[Job | None]) -> JobState:
    """Update the state for each change of `Job.shadow` in these definitions, which are ordered oldest first."""
    for old, new in pairwise(definitions):
        if old is None or new is None or old.shadow == new.shadow:
            continue
        if old.shadow:
            state = msgspec.structs.replace(state, shadow_until=new.since)
        if state.figures.changes:
            # The history's copy of the statistics has the shadow flag, and is only rewritten if this number grows.
            figures = msgspec.structs.replace(state.figures, changes=state.figures.changes + 1)
            state = msgspec.structs.replace(state, figures=figures)
    return state


def _parent_conditions(job: Job | None) -> object:
    """Return what the job requires of its parents. When that changes, the parents' earlier runs no longer count."""
    dependency = None if job is None else job.dependency
    return None if dependency is None else (dependency.parents, dependency.require)


def forget_deleted(board: Board, step: Step, now: TimeNs) -> None:
    """Delete the histories of deleted jobs that have no runs left, then their states."""
    for name, until in list(board.purging.items()):
        state = board.state(name)
        if any(fires[-1] + LATEST_EDIT > now for fires in (state.settled, early_fires(state)) if fires):
            continue  # A new job of this name may still arrive, and must not repeat these fires.
        if name not in board.jobs and state.told is not None and state.told.after.heard:
            continue  # The alerts need the state to close the job's open incidents.
        if state.kept and name not in board.jobs and now < until + RESULT_KEPT:
            continue
        if all(min(run.group, run.decided) > until for run in board.runs.of_job(name)):
            step.purge.append((name, until))
            del board.purging[name]
    purged = board.inbox.purged
    while purged and step.room(1):
        name = purged.popleft()
        state = board.states.get(name)
        if state is None or name in board.purging:
            continue  # The job has been deleted again, and that purge will be reported too.
        board.folded.pop(name, None)
        if name in board.jobs or name in board.backlogs or name in board.upcoming_edits:
            step.set_state(board.states, name, msgspec.structs.replace(state, purge=0, kept=False))
        else:
            del board.states[name]
            step.states[name] = None
