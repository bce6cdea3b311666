"""Lists the work whose outcome a restored cluster can't know: fires since the backup, and runs that had not ended."""

from typing import TypedDict

from dkronpy.agent.restore_checks import load_records
from dkronpy.core.planner.timing.fires import last_fire, next_fire, readable_schedule
from dkronpy.core.schedule.zones import override_default_zone
from dkronpy.core.values.times import format_rfc3339
from dkronpy.storage.catalog.keys import Keys
from dkronpy.storage.store.contract import Store


class UnknownFires(TypedDict):
    """The times of a job's first and last fire with an unknown outcome."""

    job: str
    first: str
    last: str


class OpenRun(TypedDict):
    """A run that was queued or active in the backup."""

    job: str
    run_id: str


async def find_open_runs(store: Store, keys: Keys) -> list[OpenRun]:
    """The run of a chain stands for its steps."""
    runs = (stored.value.unpack() for stored in (await load_records(store, keys, keys.run)).values())
    unended = [each for executions in runs for each in executions if not each.state.is_final]
    chains = {each.key.run_key for each in unended if each.steps is not None}
    found = {
        each.key.run_key for each in unended if not each.shared or (each.shared.chain, each.shared.run_id) not in chains
    }
    return [OpenRun(job=job, run_id=str(run_id)) for job, run_id in sorted(found)]


async def find_unknown_fires(store: Store, keys: Keys) -> list[UnknownFires]:
    """Return them for a store that has just been restored, oldest first."""
    stored_cursor, stored_zone = await store.get(keys.cursor()), await store.get(keys.zone())
    if stored_cursor is None:
        return []
    cursor = keys.cursor.decode(stored_cursor.value)
    jobs = [stored.value for stored in (await load_records(store, keys, keys.job)).values()]
    found: list[UnknownFires] = []
    with override_default_zone(None if stored_zone is None else keys.zone.decode(stored_zone.value)):
        for job in jobs:
            if job.shadow or job.is_external or (schedule := readable_schedule(job)) is None:
                continue
            decided = min([cursor.decided_until(job.name), *(sweep.start for sweep in cursor.sweeps)])
            after = max(decided, job.since)
            first, last = next_fire(job, schedule, after), last_fire(job, schedule, after, cursor.restored + 1)
            if first is not None and last is not None:
                found.append(UnknownFires(job=job.name, first=format_rfc3339(first), last=format_rfc3339(last)))
    return sorted(found, key=lambda fires: (fires["first"], fires["job"]))
