"""Commits the leader's batches of scheduling decisions, and retries until each outcome is known.

Each commit is conditional on two records. The epoch changes when another server leads, and the cursor changes with
every batch. So a deposed leader can't write, and a retry can't write a batch twice."""

import asyncio
from collections.abc import Callable

from dkronpy.cluster.election.claims import LeadershipLostError
from dkronpy.core.model.job_state import JobState
from dkronpy.core.model.records import Cursor, Epoch, RunRecord
from dkronpy.core.planner.batch import Batch
from dkronpy.storage.catalog.keys import Keys, encode
from dkronpy.storage.catalog.tables import Versioned
from dkronpy.storage.store import contract
from dkronpy.storage.store.contract import CursorMove, Delete, Guard, Operation, Put, Store
from dkronpy.util.backoff import Backoff

FIRST_RETRY_SECONDS = 0.05
MAX_RETRY_SECONDS = 2.0


class Committer:
    """Commits the batches of one leader. `observe_duration` gets the seconds that each commit took."""

    def __init__(
        self,
        store: Store,
        keys: Keys,
        epoch: Versioned[Epoch],
        cursor: Versioned[Cursor] | None,
        observe_duration: Callable[[float], None],
    ) -> None:
        self._store = store
        self._keys = keys
        self._epoch = epoch
        self.revision = 0 if cursor is None else cursor.revision
        """The store's revision after the newest commit, which is also the cursor's."""
        self._observe_duration = observe_duration
        self.error: str | None = None
        """Why the store can't be written at the moment."""

    @property
    def max_changes(self) -> int:
        """The most records that a batch can change. The limit drops when the store moves from SQLite to etcd."""
        return self._store.max_parts - 3  # two guards and the cursor

    async def commit(self, batch: Batch) -> None:
        """Write the batch, waiting while the store is unavailable or full. Raises LeadershipLostError, also if the
        batch no longer fits because `max_changes` has dropped."""
        operations = batch_to_operations(batch, self._keys)
        guards = [Guard(self._keys.epoch(), self._epoch.revision), Guard(self._keys.cursor(), self.revision)]
        backoff = Backoff(FIRST_RETRY_SECONDS, MAX_RETRY_SECONDS)
        planned_for = self.max_changes
        clock = asyncio.get_running_loop().time
        start = clock()
        while True:
            try:
                self.revision = await self._store.commit(guards, operations)
                break
            except contract.StoreConflictError:
                if await self._was_written(batch):
                    break
            except contract.CommitTooLargeError as error:
                if self.max_changes < planned_for:
                    raise LeadershipLostError(f"the store now needs smaller transactions: {error}") from error
                raise
            except (contract.StoreUnavailableError, contract.StoreFullError, contract.OutcomeUnknownError) as error:
                self.error = str(error)
                await asyncio.sleep(backoff.next_delay())
        self.error = None
        self._observe_duration(clock() - start)

    async def _was_written(self, batch: Batch) -> bool:
        """After a conflict, return whether an earlier attempt is known to have written this batch. Raises
        LeadershipLostError if another server leads."""
        assert batch.cursor is not None, "every batch changes the cursor's commit number"
        try:
            epoch = await self._store.get(self._keys.epoch())
            cursor = await self._store.get(self._keys.cursor())
        except contract.StoreUnavailableError:
            return False
        if epoch is None or self._keys.epoch.decode(epoch.value) != self._epoch.value:
            raise LeadershipLostError(f"epoch {self._epoch.value.epoch} has ended")
        if cursor is None or self._keys.cursor.decode(cursor.value).commit != batch.cursor.commit:
            raise LeadershipLostError("another server has moved the cursor")
        self.revision = cursor.revision
        return True


def batch_to_operations(batch: Batch, keys: Keys) -> list[Operation]:
    """Return a batch as operations on the store, and note its runs and states in `just_written` of their kinds."""
    operations: list[Operation] = []

    def change(key: str, value: object | None) -> None:
        operations.append(Delete(key) if value is None else Put(key, encode(value)))

    runs: dict[bytes | str, RunRecord] = {}
    for (job, run_id), record in batch.runs.items():
        if record is None:
            operations.append(Delete(keys.run(job, run_id)))
        else:
            operations.append(put := Put(keys.run(job, run_id), batch.encoded_runs[job, run_id]))
            runs[put.value] = record
    states: dict[bytes | str, JobState] = {}
    encoded_states = batch.encoded_states()
    for name, state in batch.states.items():
        if state is None:
            operations.append(Delete(keys.state(name)))
        else:
            operations.append(put := Put(keys.state(name), encoded_states[name]))
            states[put.value] = state
    keys.run.just_written = runs
    keys.state.just_written = states
    for (name, run_id), trigger in batch.triggers.items():
        change(keys.trigger(name, run_id), trigger)
    operations.extend(Delete(keys.kinds[kind].key(id)) for kind, id in batch.handled_requests)
    for (kind, id), other in batch.records.items():
        change(keys.kinds[kind].key(id), other)
    if batch.cursor is not None:
        operations.append(CursorMove(keys.cursor(), encode(batch.cursor)))
    return operations
