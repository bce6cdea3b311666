"""The leader's end of the session with one agent that has dialled in."""

import asyncio
import logging
import time
from collections.abc import Callable, Collection
from contextlib import suppress
from dataclasses import dataclass
from typing import Final

from msgspec.structs import replace

from dkronpy.cluster.dialling.messages import FromAgent, StatusReport, StatusRequest
from dkronpy.cluster.rpc.channel import RpcChannel
from dkronpy.core.model.nodes.enrolment import Enrolment
from dkronpy.core.model.nodes.messages import Attach, DispatchBatch, Inventory, ToNode
from dkronpy.core.model.nodes.store_id import StoreId
from dkronpy.core.values.units import TimeNs
from dkronpy.storage.catalog.catalog import Catalog
from dkronpy.storage.store.contract import StoreError

log = logging.getLogger(__name__)

_ANSWER_SECONDS: Final = 4.0
"""A session whose agent takes longer to answer is worthless anyway, because its start lease has expired."""


@dataclass(eq=False, repr=False)
class OutboundSession:
    """The agent gets a secret only once the store says so, so that the list of its secrets is complete whenever it is
    revoked. `urls` and `certificate` are the addresses and the id of the certificate that it was told."""

    channel: RpcChannel[FromAgent]
    _enrolment: Enrolment
    urls: Collection[str]
    certificate: str
    _is_server: Callable[[str], bool]

    def __post_init__(self) -> None:
        self.node = self.channel.peer
        self.encrypted = True
        self.key = self._enrolment.key
        self.presence = self._enrolment.presence
        self.accepted = asyncio.Event()
        """Set once the agent has accepted this leader."""
        self.seen_epoch = 0
        """The higher epoch for which it has rejected this leader."""
        self.reported_at = time.monotonic()
        """When it last sent something about a run."""
        self._spool_suffix = f"/{self._enrolment.takeovers}" if self._enrolment.takeovers else ""
        self._noted_secrets = set(self._enrolment.secrets)
        self._held: list[ToNode] = []
        self._is_holding = asyncio.Event()
        self._asked_at: TimeNs = 0
        self._has_answered = False
        self._answer_or_end = asyncio.Event()

    def begin(self, store: StoreId | None, attach: Attach) -> OutboundSession:
        self.send(replace(attach, store=store, epoch=attach.epoch + self._enrolment.epoch_offset))
        return self

    def close(self) -> None:
        self.channel.close()
        self._answer_or_end.set()

    def accept(self, inventory: Inventory) -> Inventory:
        """Return the inventory for the planner. A copy of a disk has the same spool, but doesn't know what the original
        has started since. So it must count as another spool, or those executions would be sent again."""
        self.accepted.set()
        self.presence = replace(self.presence, away_since=0, refusal="")
        return replace(inventory, spool=inventory.spool + self._spool_suffix)

    def send(self, message: ToNode) -> None:
        if isinstance(message, DispatchBatch):
            if self._is_server(self.node):  # A new server has taken its name.
                self.close()
                return
            message = replace(message, spool=message.spool.removesuffix(self._spool_suffix))
        if self._held or self._find_new_secrets(message):
            self._held.append(message)
            self._is_holding.set()
        else:
            self.channel.send(message)

    # ---- Whether the agent is still there.

    async def answers(self) -> bool:
        """Return whether the agent answers a new question. Other messages may have been on their way for long."""
        self._asked_at = time.time_ns()
        self._has_answered = False
        self._answer_or_end.clear()
        self.channel.send(StatusRequest(self._asked_at))
        with suppress(TimeoutError):
            await asyncio.wait_for(self._answer_or_end.wait(), _ANSWER_SECONDS)
        return self._has_answered

    def note_report(self, report: StatusReport) -> None:
        if report.asked_at == self._asked_at:
            self._has_answered = True
            self._answer_or_end.set()

    # ---- Secrets.

    def _find_new_secrets(self, message: ToNode) -> set[str]:
        dispatches = message.orders if isinstance(message, DispatchBatch) else ()
        return {name for dispatch in dispatches for name in dispatch.secrets} - self._noted_secrets

    async def note_secrets(self, catalog: Catalog) -> None:
        """Release the held messages, until cancelled. A failure of the store ends the session."""
        try:
            while await self._is_holding.wait():
                while names := {name for message in self._held for name in self._find_new_secrets(message)}:
                    await catalog.enrolments.note_secrets(self.node, self.key, names)
                    self._noted_secrets |= names
                self._is_holding.clear()
                for message in self._held:
                    self.channel.send(message)
                self._held.clear()
        except StoreError as error:
            log.warning("can't note which secrets a node gets: %s", error, extra={"peer": self.node})
        finally:
            self.close()
