"""Agents that dial out: real ones, and one that a test speaks for."""

import os
import time
from collections.abc import AsyncGenerator
from contextlib import asynccontextmanager
from pathlib import Path

from dkronpy.cluster.dialling import identity
from dkronpy.cluster.dialling.messages import Denial, Greeting, StatusReport, ToAgent, Welcome
from dkronpy.cluster.rpc.channel import RpcChannel
from dkronpy.core.model.nodes import messages
from dkronpy.core.model.runs.execution import ExecutionKey, ExecutionState
from tests.support import forked
from tests.support.processes import Agent


class Branch(Agent):
    """An agent with no other settings than its options."""

    def launch(self) -> None:
        environment = {name: value for name, value in os.environ.items() if not name.startswith("DKRON")}
        command = ["dkronpy", "agent", f"--data-dir={self.data}", *self.options]
        self._process = forked.start(command, environment | self._environment, self.log)


class DeniedError(Exception):
    pass


@asynccontextmanager
async def connect_as(data_dir: Path, tags: dict[str, str] | None = None) -> AsyncGenerator[RpcChannel]:
    """Open a session with the key in an agent's data directory. The leader's first message is `Attach`."""
    me = identity.load_identity(data_dir)
    async with (
        identity.open_outbound_session() as session,
        identity.open_tunnel(session, me.urls[0], me.build_context(data_dir), me.servers) as tunnel,
    ):
        await tunnel.send(Greeting(tags or {}))
        answer = await tunnel.expect(Welcome | Denial)
        if isinstance(answer, Denial):
            raise DeniedError(answer.reason)
        await tunnel.send(StatusReport(answer.probe.at, time.time_ns(), {}))
        yield tunnel.open_channel("the leader", ToAgent)


def list_reports(key: ExecutionKey, own: ExecutionKey) -> list[messages.ToLeader]:
    """Return every message that can name a run, naming `key`. One hides it inside the status of the run `own`."""
    result = messages.ExecutionEnded(key, ExecutionState.FAILED, 1, 2, 9, "forged", 6, tail=b"forged")
    return [
        messages.ExecutionStarted(key, 1),
        result,
        messages.OutputPart(key, 0, b"forged"),
        messages.ArchiveRequest(key, 0, b"forged"),
        messages.DispatchRejected(key, "forged"),
        messages.Inventory("spool", (messages.ExecutionStatus(key, 1, 0),)),
        messages.Inventory("spool", (messages.ExecutionStatus(own, 1, 0, result),)),
    ]


MESSAGES_WITHOUT_RUNS = [
    messages.LeaseRequest(1),
    messages.MigrationResponsePart(1, b"forged", True),
    messages.MigrationRequestFailed(1, "forged"),
]
