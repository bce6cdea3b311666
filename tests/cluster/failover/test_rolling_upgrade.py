"""A cluster of the last release is upgraded node by node while it works, and then partly goes back.

The last release comes from git, and runs with this checkout's libraries."""

import os
import re
import sys
import time
from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass, field
from itertools import pairwise
from pathlib import Path
from typing import Any

import pytest

from dkronpy import __version__
from tests.support import forked
from tests.support.agents.cluster import Cluster, ClusterNode
from tests.support.processes import Witness
from tests.support.released.releases import RELEASES, unpack_last_release
from tests.support.waiting import until

pytestmark = pytest.mark.needs("etcd")

OLD, NEW = RELEASES[-1].name, __version__
KEY = "cm9sbGluZy11cGdyYWRlLW9mLWRrcm9ucHktMzJieXQ="
TICKS = ({"server": "true:1"}, {"node": "a1"}, {"node": "branch"})
"""The tags of the jobs that fire every second."""
STRICT_JOBS = {
    "strict-line": ("echo a | cat", ("success", "a\n")),
    "strict-bash": ("set -euo pipefail\nif [[ a = a ]]; then echo a; fi", ("success", "a\n")),
    "strict-stop": (
        ":\nfalse | cat\necho on",
        ("failed", "dkron: line 2 stopped the script with exit code 1 (parts: 1 0; last command: cat)\n"),
    ),
}
"""The commands of jobs that the new release saves, and their results on a node of the old one."""
MISUNDERSTANDING = re.compile(r"invalid message|(message|handshake) can't be read|is not dkronpy's|by a newer release")


class DiallingNode(ClusterNode):
    def start(self, join: Sequence[str]) -> None:
        environment = {name: value for name, value in os.environ.items() if not name.startswith("DKRON")}
        command = ["dkronpy", "agent", f"--data-dir={self.data}", *self.options]
        self._process = forked.start(command, environment | self.environment, self.folder / "log", fork=self.fork)


@dataclass
class Upgrade:
    """A cluster whose nodes each run one of the two releases. Its chains and long runs write to `witness`."""

    cluster: Cluster
    old_source: Path
    witness: Witness
    stages: list[tuple[str, int]] = field(default_factory=list)
    """What was done, and the second at which it began."""

    def install(self, node: ClusterNode, release: str) -> None:
        node.fork = release == NEW
        node.environment = {} if node.fork else {"PYTHONPATH": str(self.old_source), "PYTHONSAFEPATH": "1"}
        node.environment["DKRON_LOG_LEVEL"] = "debug"  # Some unreadable messages are only logged there.

    def start(self) -> None:
        """Start all nodes with the old release, and create the jobs."""
        cluster = self.cluster
        for node in cluster.nodes:
            self.install(node, OLD)
        cluster.start()
        terms = {"agent": True, "node": "branch"}
        token = cluster.any().call("POST", "/v1/join-command", terms)["command"]["arguments"][2]
        cluster.agents.append(DiallingNode(cluster.folder, "branch", [f"--join-token={token}"], server=False))
        self.install(cluster.agents[-1], OLD)
        cluster.start()
        for node in cluster.nodes:
            self.wait_for_version(node, OLD)
            wait = f"until [ -e {cluster.folder}/$GATE ]; do sleep 0.5; done"
            self.add_job(f"long-{node.name}", node.name, f"{self.witness.note(f'$GATE {node.name}')}; {wait}; echo end")
        for parent, step, fields in (("export", "load", {}), ("sum", "pay", {"approval": "admin"})):
            self.add_job(parent, "branch", 'echo "$TEXT" > "$RETURN_FILES_DIR/text"')
            read = self.witness.note(f"{step} $(cat $PARENT_FILES_DIR/text)")
            self.add_job(step, "a1", read, schedule="", parent_job=parent, **fields)
        self.add_chain()
        for index, tags in enumerate(TICKS):
            catchup = {"window": "10m", "policy": "all"}
            self.add_job(f"job{index}", "", cluster.note, schedule="* * * * * *", tags=tags, catchup=catchup)
        self.stages.append((f"all run {OLD}", int(time.time()) + 1))

    def add_job(self, name: str, node: str, command: str, **fields: Any) -> None:
        job = {"name": name, "schedule": "@manually", "tags": {"node": node}, "executor": "shell"}
        job |= {"executor_config": {"shell": "true", "command": command}, **fields}
        self.cluster.any().call("POST", "/v1/jobs", job)

    def add_chain(self) -> None:
        """Apply a chain as the old release's command does."""
        commands = {
            "count": f'{self.witness.note("count $TEXT")}; echo rows=7 >> "$RETURN_DATA_FILE"',
            "send": self.witness.note("send $TEXT $PARENT_DATA_ROWS"),
            "tidy": self.witness.note("tidy $TEXT $PARENT_COUNT_DATA_ROWS"),
        }
        own = {
            "count": {"first_step": True, "schedule": "@yearly", "concurrency": "forbid"},
            "send": {"depends_on": "bill-count", "approval": "admin"},
            "tidy": {"depends_on": "bill-send", "on": "always"},
        }
        common = {"chain": "bill", "tags": {"node": "a1"}, "parameters": [{"name": "TEXT", "default": "none"}]}
        jobs = [
            {"name": f"bill-{name}", "command": command, **common, **own[name]} for name, command in commands.items()
        ]
        self.cluster.any().call("POST", "/v1/apply", {"jobs": jobs, "chains": ["bill"]})

    def begin_chain(self, text: str) -> None:
        self.cluster.wait_for_leader().call("POST", "/v1/jobs/bill-count", {"parameters": {"TEXT": text}})
        until(lambda: self.cluster.any().call("GET", "/v1/approvals?job=bill-send"), 120, "the chain waits")

    def end_chain(self, text: str) -> None:
        assert f"send {text} 7" not in self.witness.lines()
        leader = self.cluster.wait_for_leader()
        [waiting] = leader.call("GET", "/v1/approvals?job=bill-send")
        leader.call("POST", f"/v1/jobs/bill-send/runs/{waiting['run_id']}/approve", {})
        self.wait_for_line(f"send {text} 7")

    def begin_stage(self, name: str) -> None:
        """Wait for the next fires, so that each stage has some."""
        second = int(time.time()) + 1
        until(lambda: len([*self.cluster.lines(second, second + 1)]) >= len(TICKS), 120, "all jobs fire")
        self.stages.append((name, second + 1))

    def replace(self, node: ClusterNode, release: str) -> None:
        """Follow the manual for one node. Then edit a job and pass a file, through that node if it is a server."""
        self.begin_stage(f"{node.name} gets {release}")
        node.stop()
        self.install(node, release)
        self.cluster.start()
        self.wait_for_version(node, release)
        text = f"stage-{len(self.stages)}"
        server = node if node.server else self.cluster.any()
        server.call("PATCH", "/v1/jobs/load", {"notes": text})
        server.call("POST", "/v1/jobs/export", {"env": {"TEXT": text}})
        self.wait_for_line(f"load {text}")
        self.check_logs()

    def check_logs(self) -> None:
        """A node reconnects after a message that it can't read, so the work may get done in spite of that."""
        logs = (log for node in self.cluster.nodes for log in (node.folder / "log", node.data / "spool" / "runner.log"))
        lines = (line for log in logs for line in log.read_text(errors="replace").splitlines())
        assert [*filter(MISUNDERSTANDING.search, lines)][:1] == []

    def wait_for_version(self, node: ClusterNode, release: str) -> None:
        def is_seen(server: ClusterNode) -> bool:
            members = server.call("GET", "/v1/members")
            return (node.name, 1, release) in ((m["Name"], m["Status"], m["Tags"].get("version")) for m in members)

        until(lambda: all(map(is_seen, self.cluster.servers)), 120, f"all servers see {node.name} with {release}")

    def wait_for_line(self, line: str) -> None:
        until(lambda: line in self.witness.lines(), 120, f"a run has written {line!r}")

    def begin_work(self, name: str) -> str:
        """Start a long run on each node, and a chain that then waits for approval. Return the id of the waiting run."""
        server = self.cluster.any()
        for node in self.cluster.nodes:
            server.call("POST", f"/v1/jobs/long-{node.name}", {"env": {"GATE": name}})
        server.call("POST", "/v1/jobs/sum", {"env": {"TEXT": name}})
        for node in self.cluster.nodes:
            self.wait_for_line(f"{name} {node.name}")
        return until(lambda: server.call("GET", "/v1/approvals?job=pay"), 120, "a step waits for approval")[0]["run_id"]

    def end_work(self, name: str, waiting_run: str) -> None:
        assert f"pay {name}" not in self.witness.lines()
        self.cluster.wait_for_leader().call("POST", f"/v1/jobs/pay/runs/{waiting_run}/approve", {})
        self.wait_for_line(f"pay {name}")
        (self.cluster.folder / name).touch()

    def hand_lead_to(self, server: ClusterNode) -> None:
        """Kill leaders until this server leads. After a crash, the first follower by name asks for votes first."""
        self.begin_stage(f"{server.name} leads")
        while (leader := self.cluster.wait_for_leader()) is not server:
            leader.kill()
            self.cluster.wait_for_leader()
            self.cluster.start()

    def ledger(self, end: int) -> str:
        """Return a table of the fires in each stage, by how often they ran."""
        rows = [f"{'stage':20} fires  ran once  missed  ran twice"]
        for (stage, since), (_, until_) in pairwise([*self.stages, ("", end)]):
            ran = Counter((job, second) for job, second, _, _ in self.cluster.lines(since, until_))
            fires, once = len(TICKS) * (until_ - since), list(ran.values()).count(1)
            rows.append(f"{stage:20} {fires:5} {once:9} {fires - len(ran):7} {len(ran) - once:10}")
        return "\n".join(rows) + "\n"


def results(server: ClusterNode, job: str) -> list[tuple[str, str]]:
    return [(run["state"], run["output"]) for run in server.call("GET", f"/v1/jobs/{job}/executions")]


def run_once(server: ClusterNode, job: str) -> tuple[str, str]:
    before = len(results(server, job))
    server.call("POST", f"/v1/jobs/{job}", {})

    def find_result() -> tuple[str, str] | None:
        found = results(server, job)
        return found[0] if len(found) > before and found[0][0] in ("success", "failed") and found[0][1] else None

    return until(find_result, 120, f"{job} has ended")


def test_each_fire_runs_once_during_an_upgrade_and_a_downgrade(make_cluster, witness, tmp_path):
    old_source = unpack_last_release(tmp_path)
    cluster = make_cluster(agents=1, store=None, options=[f"--encrypt={KEY}"])
    upgrade = Upgrade(cluster, old_source, witness)
    upgrade.start()

    waiting_run = upgrade.begin_work("upgrade")
    upgrade.begin_chain("upgrade")
    leader = cluster.wait_for_leader()
    for node in (*cluster.agents, *(server for server in cluster.servers if server is not leader), leader):
        upgrade.replace(node, NEW)
    upgrade.end_work("upgrade", waiting_run)
    for name, (command, _) in STRICT_JOBS.items():
        cluster.any().call("POST", "/v1/jobs", {"name": name, "command": command, "tags": {"node": "a1"}})
    upgrade.end_chain("upgrade")
    upgrade.wait_for_line("tidy upgrade 7")
    until(lambda: results(cluster.any(), "bill") == [("success", "")], 120, "the chain has its outcome")

    # The agents go back too, because no new leader has had old agents yet.
    waiting_run = upgrade.begin_work("downgrade")
    upgrade.begin_chain("downgrade")
    returning = cluster.follower()
    for node in (returning, *cluster.agents):
        upgrade.replace(node, OLD)
    for name, (_, result) in STRICT_JOBS.items():
        assert run_once(cluster.wait_for_leader(), name) == result
    upgrade.hand_lead_to(returning)
    assert run_once(returning, "strict-line") == STRICT_JOBS["strict-line"][1]
    upgrade.end_work("downgrade", waiting_run)
    upgrade.replace(returning, NEW)
    upgrade.end_chain("downgrade")
    upgrade.wait_for_line("tidy downgrade 7")
    until(lambda: results(cluster.any(), "bill") == [("success", "")] * 2, 120, "the chain has gone on")

    end = int(time.time()) + 2
    verdict = cluster.judge(upgrade.stages[0][1], end, jobs=len(TICKS))
    sys.stdout.write(upgrade.ledger(end))  # pytest shows it with -rP
    assert (verdict.missed, verdict.doubled) == ([], [])
    for server in cluster.servers:
        for node in cluster.nodes:
            until(
                lambda server=server, node=node: results(server, f"long-{node.name}") == [("success", "end\n")] * 2,
                120,
                f"{server.name} has the results of both long runs on {node.name}",
            )
    assert len(set(witness.lines())) == len(witness.lines()), "a step or a long run has started twice"
    upgrade.check_logs()
