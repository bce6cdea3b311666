"""Agents that dial out: real ones, and one that a test speaks for."""

import base64
import os
import time
from collections.abc import AsyncGenerator
from contextlib import asynccontextmanager
from pathlib import Path

from dkronpy.cluster.dialling import identity
from dkronpy.cluster.dialling.messages import Denial, Greeting, StatusReport, ToAgent, Welcome
from dkronpy.cluster.rpc.channel import RpcChannel
from dkronpy.cluster.rpc.join_token import JoinToken
from dkronpy.core.model.nodes import messages
from dkronpy.core.model.runs.execution import ExecutionKey, ExecutionState
from tests.support import forked
from tests.support.processes import HOST, Agent
from tests.support.waiting import until

KEY = base64.b64encode(bytes(range(32))).decode()
NEW_KEY = base64.b64encode(bytes(range(1, 33))).decode()


class Branch(Agent):
    """An agent with no other settings than its options."""

    def launch(self) -> None:
        environment = {name: value for name, value in os.environ.items() if not name.startswith("DKRON")}
        command = ["dkronpy", "agent", f"--data-dir={self.data}", *self.options]
        self._process = forked.start(command, environment | self._environment, self.log)


def dkron(server: Agent, *words: str, code: int = 0) -> str:
    return forked.dkron(*words, f"--api=http://{HOST}:{server.port}", code=code)


def issue(server: Agent, **terms: object) -> JoinToken:
    spec = {"agent": True, "url": f"http://{HOST}:{server.rpc_port}", **terms}
    return JoinToken.parse(server.post("/v1/join-command", spec)["command"]["arguments"][2])


def member(server: Agent, name: str) -> dict:
    return next((one for one in server.get("/v1/members") if one["Name"] == name), {})


def run_on(server: Agent, node: str, command: str, job: str = "", **config: str) -> dict:
    until(lambda: "version" in member(server, node).get("Tags", ()), 60, f"{node} has connected")
    server.job(job or node, command, tags={"node": node}, config=config, wait_for_target="1m")
    return server.ended(job or node, server.run(job or node))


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
        await tunnel.send(Greeting(tags or {}, me.starts or ["first"]))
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
