"""Lets a new runner (the process that runs a node's jobs) take over from earlier runners. Each runner has a *slot*, a
locked directory with its journal. A *dispatch* is the leader's instruction to start one execution."""

import asyncio
import fcntl
import logging
import os
from collections.abc import Generator, Iterable, Sequence
from contextlib import closing, contextmanager, suppress
from pathlib import Path
from typing import Final, NamedTuple

from dkronpy.core.model.runs.execution import ExecutionState
from dkronpy.runner import journal
from dkronpy.runner.journal import ANY_RUN_ID, Accepted, AcknowledgedExecutions, Finished, Journal, JournalRecord
from dkronpy.runner.protocol import RunnerConnection
from dkronpy.runner.slots import RunnerSlot, create_slot, list_slots

log = logging.getLogger(__name__)

# ---- Finds the unacknowledged executions in runners' journals.


class ReplayedExecution(NamedTuple):
    """The journal records of one execution, with the kernel's boot id at the time when it was accepted."""

    accepted: Accepted
    boot_id: str
    later_records: list[JournalRecord]

    @property
    def state(self) -> ExecutionState:
        """The execution's final state, or `lost` if the journal has none."""
        return next(
            (record.ended.state for record in self.later_records if isinstance(record, Finished)), ExecutionState.LOST
        )


def find_unacknowledged(
    records: Iterable[JournalRecord], memory: AcknowledgedExecutions
) -> dict[str, ReplayedExecution]:
    """Return the executions whose results the leader has not acknowledged, by id, and add the others to `memory`. An
    execution can appear twice in `records`, if a runner was killed while it merged two journals."""
    executions: dict[str, ReplayedExecution] = {}
    acknowledged: set[str] = set()
    boot = ""
    for record in records:
        match record:
            case journal.Opened():
                boot = record.boot
            case Accepted():
                known = executions.setdefault(record.id, ReplayedExecution(record, boot, []))
                if len(record.secrets) > len(known.accepted.secrets):  # The passwords of its `env_file` were added.
                    executions[record.id] = ReplayedExecution(record, known.boot_id, known.later_records)
            case journal.Acked():
                states = {
                    name: executions[name].state if name in executions else ExecutionState.LOST for name in record.ids
                }
                run_ids = (
                    executions[name].accepted.key.run_id if name in executions else ANY_RUN_ID for name in record.ids
                )
                memory.add(states, record.at, max(run_ids, default=0))
                acknowledged.update(record.ids)
            case journal.AckedFingerprints():
                memory.restore(record)
            case _:
                executions[record.id].later_records.append(record)
    return {name: execution for name, execution in executions.items() if name not in acknowledged}


# ---- How a new runner takes over from earlier ones.
#
# Every agent starts its own runner. Runners of earlier agents accept no more dispatches, but finish their executions.
# The new runner takes over the executions of runners that died.

_TAKEOVER_TIMEOUT_SECONDS: Final = 30.0
_RETRY_DELAY_SECONDS: Final = 0.02


class RunnerTakeover(NamedTuple):
    """The state with which a new runner begins."""

    slot: RunnerSlot
    """The runner's own slot."""
    journal: Journal
    records: list[JournalRecord]
    """The records in the journal, including those of all dead runners."""
    earlier_runners: dict[RunnerSlot, list[JournalRecord]]
    """The slots of runners that still finish executions, and the records in their journals."""


@contextmanager
def hold_startup_lock(spool: Path) -> Generator[None]:
    """Wait until no other runner is starting, and keep others from starting until the block ends."""
    with open(os.open(spool / "starting", os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)) as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        yield


async def take_over(spool: Path) -> RunnerTakeover:
    """Lock a slot, and make every other runner reject further dispatches. Raises OSError and ValueError.

    This guarantees that no execution starts twice, whichever processes are killed and when:

    - One runner starts an execution only once, because it writes the execution to its journal first.
    - This runner rejects what other runners have started, because it has read all their journals, and they are
      complete. A free slot has no runner, and stays locked until its journal is merged. The runner of any other slot
      has confirmed that it will never accept another dispatch, so its journal holds all that it accepted.
    - No other runner can appear meanwhile. Runners start one at a time, and the next one may start only when this one
      listens and can be asked to shut down.
    """
    free: list[RunnerSlot] = []
    earlier: dict[RunnerSlot, list[JournalRecord]] = {}
    for slot in list_slots(spool):
        if await _lock_or_shut_down(slot):
            free.append(slot)
        else:
            earlier[slot] = list(journal.read_records(slot.journal))
    free = free or [create_slot(spool)]
    own, records = _merge_journals(free)
    for slot in free[1:]:
        slot.unlock()
    return RunnerTakeover(free[0], own, records, earlier)


def prepare_spare_slot(spool: Path) -> None:
    """Prepare a journal for the next runner, so that it can start even if the disk fills up meanwhile."""
    try:
        spare = next((slot for slot in list_slots(spool) if slot.try_lock()), None) or create_slot(spool)
        try:
            Journal(spare.journal).close()
        finally:
            spare.unlock()
    except OSError as error:
        log.warning("can't prepare a slot for the next agent's runner: %s", error)


async def _lock_or_shut_down(slot: RunnerSlot) -> bool:
    """Lock the slot if it is free, and otherwise ask its runner to shut down. Return whether the slot was locked."""
    try:
        async with asyncio.timeout(_TAKEOVER_TIMEOUT_SECONDS):
            while not slot.try_lock():
                # These mean that the runner doesn't listen yet, or has just ended.
                with suppress(ConnectionError, FileNotFoundError, ProcessLookupError):
                    if await _request_shutdown(slot):
                        return False
                await asyncio.sleep(_RETRY_DELAY_SECONDS)
            return True
    except TimeoutError:
        raise TimeoutError(f"the runner of {slot.path} neither answers nor ends") from None


async def _request_shutdown(slot: RunnerSlot) -> bool:
    """Make a runner reject further dispatches, and return whether it stays to finish executions. An idle one exits."""
    with closing(await RunnerConnection.open(slot)) as runner:
        if not runner.pid:
            raise OSError(f"the runner of {slot.path} is in another container: stop that container")
        await runner.shut_down()
        return bool(runner.initial_executions)


def _merge_journals(free: Sequence[RunnerSlot]) -> tuple[Journal, list[JournalRecord]]:
    """Merge the journals of the free slots into the first one. Returns that journal and all its records."""
    merged = Journal(free[0].journal)
    records = list(merged.replay())
    for slot in free[1:]:
        slot_records = list(journal.read_records(slot.journal)) if slot.journal.exists() else []
        if slot_records:
            unacknowledged = find_unacknowledged(slot_records, AcknowledgedExecutions(0))
            merged.append(slot_records, room=journal.RESERVED_BYTES_PER_EXECUTION * len(unacknowledged))
            # The copy must be on the disk before the original is deleted.
            merged.sync()
            slot.journal.unlink()
            records += slot_records
    return merged, records
