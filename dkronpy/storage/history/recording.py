"""Writes and deletes executions in a history's database, by the rules in `rules.py`.

A fire that was skipped or missed has a record too. To save space, old records of that kind are merged with their
neighbours. A job's merge limit is the newest run id (`run_id`) up to which that is done."""

from collections.abc import Sequence

from dkronpy.core.model.runs.execution import Execution, ExecutionKey
from dkronpy.storage.history.rules import covers, day_contribution, merge_records, should_keep_stored
from dkronpy.storage.history.tables import DayChange, Tables


async def write_executions(tables: Tables, executions: Sequence[Execution]) -> None:
    """Write executions as `History.write` describes."""
    if not executions:
        return
    jobs_with_skips = {execution.job for execution in executions if not execution.state.may_have_run}
    merge_limits = await tables.merge_limits(jobs_with_skips) if jobs_with_skips else {}
    days: list[DayChange] = []
    changed: dict[ExecutionKey, Execution] = {}
    if merge_limits:
        stored = await tables.get_executions({execution.key for execution in executions})
    else:
        # Nothing can need merging, so take the fast path and insert new records without reading first.
        by_key = _resolve_duplicates(executions)
        added, stored = await tables.insert_new(list(by_key.values()))
        if added:
            days = [day for key in added for day in _day_changes(None, by_key[key])]
            executions = [execution for execution in executions if execution.key not in added]
    for new in executions:
        old = stored.get(new.key)
        if old is not None and should_keep_stored(old, new):
            continue
        if not new.state.may_have_run and new.run_id <= merge_limits.get(new.job, -1):
            # Merging reads the neighbours from the database, so the pending changes must be written first.
            await tables.put(list(changed.values()), days)
            changed.clear()
            days.clear()
            previous = None if old else await tables.previous(new.job, new.state, new.run_id)
            if previous is not None and covers(previous, new):
                continue
            await tables.put([new], _day_changes(old, new))
            await merge_neighbours(tables, new.job, new.run_id, merge_limits[new.job])
            stored = await tables.get_executions({execution.key for execution in executions})
            continue
        days += _day_changes(old, new)
        changed[new.key] = stored[new.key] = new
    await tables.put(list(changed.values()), days)


def _resolve_duplicates(executions: Sequence[Execution]) -> dict[ExecutionKey, Execution]:
    """Return the record that remains of each key when all are written in order."""
    by_key: dict[ExecutionKey, Execution] = {}
    for new in executions:
        key = new.key
        old = by_key.get(key)
        if old is None or not should_keep_stored(old, new):
            by_key[key] = new
    return by_key


async def remove_executions(tables: Tables, keys: Sequence[ExecutionKey]) -> None:
    """Delete executions with their output, and merge skipped or missed fires that have become neighbours."""
    if not keys:
        return
    await tables.remove(keys)
    merge_limits = await tables.merge_limits({key.job for key in keys})
    for job, run_id in dict.fromkeys(key.run_key for key in keys):
        if run_id <= merge_limits.get(job, -1):
            await merge_neighbours(tables, job, run_id, merge_limits[job])
    if merge_limits:
        await tables.drop_merge_limits(merge_limits)


async def merge_neighbours(tables: Tables, job: str, run_id: int, merge_limit: int) -> None:
    """Merge the records before, at and after `run_id` if they are fires that did not run for the same reason."""
    older: Execution | None = None
    for newer in await tables.neighbours(job, run_id):
        combined = merge_records(older, newer) if older and newer.run_id <= merge_limit else None
        if combined:
            await tables.put([combined])
            await tables.remove([newer.key])
        older = combined or newer


def _day_changes(old: Execution | None, new: Execution) -> list[DayChange]:
    """Return how the daily counters change when `new` replaces `old`."""
    changes: list[DayChange] = []
    for execution, sign in ((old, -1), (new, 1)):
        if execution is not None and (counts := day_contribution(execution)):
            date, success, failed = counts
            changes.append((new.key, date, sign * success, sign * failed))
    return changes
