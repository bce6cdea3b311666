"""A worker and its runner are on every machine, so they load nothing that they don't need."""

import subprocess
import sys

import pytest

WORKER = """
import sys
from dkronpy.cli.main import main
from dkronpy.agent.gossiping import GossipingAgent as Agent

async def start(self, stack):
    from dkronpy.agent.executors import _load_plugins
    from dkronpy.cluster.gossip.codec.framing import GossipKeyring
    from dkronpy.cluster.rpc.channel import FrameCipher

    _load_plugins()
    GossipKeyring([bytes(16)]).encrypt(b"gossip")
    FrameCipher(bytes(32)).encrypt(b"frame")
    print(*(name for name, module in sys.modules.items() if module))

async def serve(self):
    return 0

Agent.start, Agent.serve = start, serve
sys.exit(main(["agent", "--retry-join=127.0.0.1"]))
"""
ONLY_FOR_SERVERS = {
    *("dkronpy.agent.server", "dkronpy.api", "dkronpy.features", "dkronpy.storage", "dkronpy.cli.jobs"),
    *("dkronpy.cluster.leader", "dkronpy.cluster.metrics", "dkronpy.cluster.replication"),
    *("dkronpy.core.planner", "dkronpy.core.schedule"),
    *("croniter", "cryptography.x509", "grpc", "holidays", "prometheus_client", "pydantic", "pysyncobj", "sqlite3"),
}


NOT_FOR_IDLE_WORKERS = {
    *("dkronpy.executors.kubernetes.job_run", "dkronpy.util.kubernetes.client"),
    *("dkronpy.runner.directories", "dkronpy.runner.http", "dkronpy.runner.shell"),
    *("difflib", "tomllib", "yaml"),
}
NOT_FOR_IDLE_RUNNERS = {
    *("dkronpy.cli", "dkronpy.client", "dkronpy.cluster", "dkronpy.executors"),
    *("argparse", "cryptography", "difflib", "importlib.abc", "tomllib", "uvloop"),
}


def list_modules(program: str) -> list[str]:
    command = [sys.executable, "-c", program]
    return subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True, timeout=60).stdout.split()


@pytest.mark.slow
def test_a_worker_loads_only_what_it_needs() -> None:
    modules = list_modules(WORKER)
    assert "dkronpy.cluster.node.node" in modules
    assert not ONLY_FOR_SERVERS.intersection(modules)
    assert not NOT_FOR_IDLE_WORKERS.intersection(modules)


def test_an_agent_that_dials_out_does_without_gossips_encryption() -> None:
    modules = list_modules("import sys, dkronpy.cli.main, dkronpy.agent.dialling; print(*sys.modules)")
    assert not (ONLY_FOR_SERVERS | {"cryptography", "dkronpy.cluster.gossip.gossip"}).intersection(modules)


def test_a_runner_loads_only_what_it_needs() -> None:
    modules = list_modules("import sys, dkronpy.runner.__main__; print(*sys.modules)")
    assert "dkronpy.runner.supervisor" in modules
    assert not (ONLY_FOR_SERVERS | NOT_FOR_IDLE_RUNNERS).intersection(modules)
