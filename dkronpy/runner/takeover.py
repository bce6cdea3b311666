"""How a new runner takes over from earlier ones."""

from __future__ import annotations

import asyncio
import fcntl
import logging
import os
import signal
from collections.abc import Generator, Iterable, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Final, NamedTuple

from dkronpy.core.model.nodes.order import Order
from dkronpy.core.model.runs.execution import State
from dkronpy.runner import journal
from dkronpy.runner.journal import ROOM_FOR_END, Accepted, Acked, Finished, Journal, Memory, Opened, Record, Remembered
from dkronpy.runner.protocol import TOLD_TO_END, Connection
from dkronpy.runner.slots import Slot, add, slots

log = logging.getLogger(__name__)

# ---- Finds the unacknowledged executions in runners' journals.


class ReplayedExecution:
    """The records of one execution. `boot` identifies the boot of the machine in which the runner accepted it."""

    def __init__(self, accepted: Accepted, boot: str) -> None:
        self.accepted = accepted
        self.boot = boot
        self.later: list[Record] = []

    @property
    def state(self) -> State:
        """How it has ended; `lost` if no record says so."""
        return next((record.ended.state for record in self.later if isinstance(record, Finished)), State.LOST)


def unacknowledged(records: Iterable[Record], memory: Memory) -> dict[str, ReplayedExecution]:
    """Return the unacknowledged executions by id, and add the acknowledged ones to `memory`.

    An execution can appear twice, if a runner was killed while it merged two journals.
    """
    executions: dict[str, ReplayedExecution] = {}
    acknowledged: set[str] = set()
    boot = ""
    for record in records:
        match record:
            case Opened():
                boot = record.boot
            case Accepted():
                executions.setdefault(record.id, ReplayedExecution(record, boot))
            case Acked():
                states = {name: executions[name].state if name in executions else State.LOST for name in record.ids}
                memory.add(states, record.at)
                acknowledged.update(record.ids)
            case Remembered():
                memory.restore(record)
            case _:
                executions[record.id].later.append(record)
    return {name: execution for name, execution in executions.items() if name not in acknowledged}


# ---- How a new runner takes over from earlier ones.
#
# Every agent starts its own runner. Runners of earlier agents take no more orders, and finish the executions they have.
# The new runner takes over the executions of runners that died.

_TIMEOUT: Final = 30.0  # seconds
_RETRY: Final = 0.02  # seconds


class Takeover(NamedTuple):
    """What a runner starts with."""

    slot: Slot
    """The runner's own slot."""
    journal: Journal
    records: list[Record]
    """The records in the journal, including those of all dead runners."""
    earlier: dict[Slot, list[Record]]
    """The slots of runners that still finish executions, and the records in their journals."""


@contextmanager
def one_at_a_time(spool: Path) -> Generator[None]:
    """Wait until no other runner is starting, and keep others from starting until the block ends."""
    with open(os.open(spool / "starting", os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)) as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        yield


async def take_over(spool: Path) -> Takeover:
    """Take a slot, and make every other runner take no more orders.

    This guarantees that no execution starts twice, whichever processes are killed and when:

    - One runner starts an execution only once, because the journal holds it first.
    - This runner rejects what other runners have started, because it has read all their journals, and they are
      complete. A free slot has no runner, and we hold the slot until we have taken over its journal. The runner of any
      other slot has confirmed that it takes no more orders. That is final, and its journal holds all earlier ones.
    - No other runner can appear meanwhile. Runners start one at a time, and the next one may start only when this one
      listens and can be told to take no more orders.

    Raises: OSError, ValueError.
    """
    free: list[Slot] = []
    earlier: dict[Slot, list[Record]] = {}
    for slot in slots(spool):
        if await _is_free(slot):
            free.append(slot)
        else:
            earlier[slot] = list(journal.read(slot.journal))
    free = free or [add(spool)]
    own, records = _join(free)
    for slot in free[1:]:
        slot.leave()
    return Takeover(free[0], own, records, earlier)


def keep_spare(spool: Path) -> None:
    """Prepare a journal for the next runner, so that it can start even if the disk fills up meanwhile."""
    try:
        spare = next((slot for slot in slots(spool) if slot.take()), None) or add(spool)
        try:
            Journal(spare.journal).close()
        finally:
            spare.leave()
    except OSError as error:
        log.warning("can't prepare a slot for the next agent's runner: %s", error)


async def _is_free(slot: Slot) -> bool:
    """Take the slot if it is free. Otherwise make its runner take no more orders. Returns whether it was free."""
    try:
        async with asyncio.timeout(_TIMEOUT):
            while not slot.take():
                # These mean that the runner doesn't listen yet, or has just ended.
                with suppress(ConnectionError, FileNotFoundError, ProcessLookupError):
                    if await _tell_to_end(slot):
                        return False
                await asyncio.sleep(_RETRY)
            return True
    except TimeoutError:
        raise TimeoutError(f"the runner of {slot.path} neither answers nor ends") from None


async def _tell_to_end(slot: Slot) -> bool:
    """Tell a runner to take no more orders. Returns whether it has confirmed that. A runner without executions ends
    instead.

    Runners of the first release only react to TERM, and a second TERM makes them abandon their executions. So we send
    TERM once, and then an order for an execution that the runner already has. It rejects that in any case, and the
    reason shows whether the TERM has arrived.
    """
    runner = await Connection.open(slot)
    try:
        if not runner.pid:
            raise OSError(f"the runner of {slot.path} is in another container: stop that container")
        if not runner.known:
            os.kill(runner.pid, signal.SIGTERM)
            return False
        signalled = False
        order = Order(*runner.known[0].key, executor="", config={})
        while (await runner.start([order]))[order.key] != TOLD_TO_END:
            if not signalled:
                os.kill(runner.pid, signal.SIGTERM)
                signalled = True
        return True
    finally:
        runner.close()


def _join(free: Sequence[Slot]) -> tuple[Journal, list[Record]]:
    """Merge the journals of the free slots into the first one. Returns that journal and all its records."""
    own = Journal(free[0].journal)
    records = list(own.replay())
    for slot in free[1:]:
        found = list(journal.read(slot.journal)) if slot.journal.exists() else []
        if found:
            own.append(found, room=ROOM_FOR_END * len(unacknowledged(found, Memory(0))))
            own.sync()
            slot.journal.unlink()
            records += found
    return own, records
