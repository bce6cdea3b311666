"""A worker runs on every machine, so it loads nothing that only servers need."""

from __future__ import annotations

import subprocess
import sys

WORKER = """
import sys
from dkronpy.agent import agent
from dkronpy.agent.executors import _load_plugins
from dkronpy.cli.main import main

async def start(self, stack):
    _load_plugins()
    print(*sys.modules)

async def serve(self):
    return 0

agent.Agent.start, agent.Agent.serve = start, serve
sys.exit(main(["agent", "--retry-join=127.0.0.1"]))
"""
ONLY_FOR_SERVERS = {
    *("dkronpy.agent.server", "dkronpy.api", "dkronpy.features", "dkronpy.storage", "dkronpy.cli.jobs"),
    *("dkronpy.cluster.leader", "dkronpy.cluster.metrics", "dkronpy.cluster.replication"),
    *("dkronpy.core.planner", "dkronpy.core.schedule"),
    *("croniter", "cryptography.x509", "grpc", "holidays", "prometheus_client", "pydantic", "pysyncobj", "sqlite3"),
}


def test_a_worker_loads_no_code_of_servers() -> None:
    modules = subprocess.run([sys.executable, "-c", WORKER], capture_output=True, text=True, check=True).stdout.split()
    assert "dkronpy.cluster.node.node" in modules
    assert not ONLY_FOR_SERVERS.intersection(modules)
