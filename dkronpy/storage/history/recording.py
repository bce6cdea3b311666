"""Writes and deletes executions and figures in a database, by the rules that every history follows."""

from __future__ import annotations

from collections.abc import Sequence

from dkronpy.core.model.runs.execution import Execution
from dkronpy.core.model.runs.figures import JobFigures
from dkronpy.storage.history.rules import covers, keeps, merged, outcome
from dkronpy.storage.history.tables import DayChange, Key, Tables


async def write_executions(tables: Tables, executions: Sequence[Execution]) -> None:
    """Write executions as `History.write` describes."""
    if not executions:
        return
    idle_jobs = {execution.job for execution in executions if not execution.state.ran}
    limits = await tables.merge_limits(idle_jobs) if idle_jobs else {}
    days: list[DayChange] = []
    changed: dict[Key, Execution] = {}
    if limits:
        known = await tables.executions({execution.key for execution in executions})
    else:
        winners = _winners(executions)
        added, known = await tables.add(list(winners.values()))
        if added:
            days = [day for key in added for day in _day_changes(None, winners[key])]
            executions = [execution for execution in executions if execution.key not in added]
    for new in executions:
        old = known.get(new.key)
        if old is not None and keeps(old, new):
            continue
        if not new.state.ran and new.group <= limits.get(new.job, -1):
            await tables.put(list(changed.values()), days)
            changed.clear()
            days.clear()
            previous = None if old else await tables.previous(new.job, new.state, new.group)
            if previous is not None and covers(previous, new):
                continue
            await tables.put([new], _day_changes(old, new))
            await merge_neighbours(tables, new.job, new.group, limits[new.job])
            known = await tables.executions({execution.key for execution in executions})
            continue
        days += _day_changes(old, new)
        changed[new.key] = known[new.key] = new
    await tables.put(list(changed.values()), days)


def _winners(executions: Sequence[Execution]) -> dict[Key, Execution]:
    """Return the record that remains of each key when all are written in order."""
    winners: dict[Key, Execution] = {}
    for new in executions:
        key = new.key
        old = winners.get(key)
        if old is None or not keeps(old, new):
            winners[key] = new
    return winners


async def remove_executions(tables: Tables, keys: Sequence[Key]) -> None:
    """Delete executions with their output, and merge skipped or missed fires that have become neighbours."""
    if not keys:
        return
    await tables.remove(keys)
    limits = await tables.merge_limits({key[0] for key in keys})
    for job, group in dict.fromkeys(key[:2] for key in keys):
        if group <= limits.get(job, -1):
            await merge_neighbours(tables, job, group, limits[job])
    if limits:
        await tables.drop_merge_limits(limits)


async def merge_neighbours(tables: Tables, job: str, group: int, limit: int) -> None:
    """Merge the records right before, at and right after `group` where they are fires that did not run for the same
    reason. `limit` is the job's merge limit."""
    older: Execution | None = None
    for newer in await tables.neighbours(job, group):
        both = merged(older, newer) if older and newer.group <= limit else None
        if both:
            await tables.put([both])
            await tables.remove([newer.key])
        older = both or newer


def _day_changes(old: Execution | None, new: Execution) -> list[DayChange]:
    """Return how the counters of days change when `new` replaces `old`."""
    changes: list[DayChange] = []
    for execution, sign in ((old, -1), (new, 1)):
        if execution is not None and (counted := outcome(execution)):
            date, success, failed = counted
            changes.append((new.key, date, sign * success, sign * failed))
    return changes


async def write_figures(tables: Tables, figures: Sequence[JobFigures]) -> None:
    """Write those figures that are newer than the stored ones."""
    stored = {of.job: of.figures.age for of in await tables.figures_of([of.job for of in figures])}
    newer = [of for of in figures if of.job not in stored or stored[of.job] < of.figures.age]
    if newer:
        await tables.put_figures(newer)


async def remove_figures(tables: Tables, job: str, before: int) -> None:
    """Delete the job's figures if their origin is before a time (ns)."""
    for of in await tables.figures_of([job]):
        if of.figures.origin < before:
            await tables.remove_figures(job)
