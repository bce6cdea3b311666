"""Twelve nodes, half of which dial out, take turns through a failover, a restart and a failure."""

import sys
from collections.abc import Callable
from itertools import accumulate
from pathlib import Path

import pytest

from dkronpy.cluster.rpc.join_token import JoinToken
from tests.support.agents.cluster import Cluster, ClusterNode
from tests.support.agents.dialling import KEY, Branch
from tests.support.processes import HOST
from tests.support.waiting import until

NAMES = [f"web{number:02}" for number in range(1, 13)]
SCRIPT = """\
cd {folder}
echo "start $DKRON_NODE" >> ledger
until [ -e "$DKRON_NODE.go" ]; do sleep 0.1; done
echo "end $DKRON_NODE" >> ledger
test ! -e "$DKRON_NODE.broken"
"""


class Ledger:
    """Reads what the nodes write, and tells them when to end."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        folder.mkdir()
        (folder / "ledger").touch()

    @property
    def lines(self) -> list[list[str]]:
        return [line.split() for line in (self.folder / "ledger").read_text().splitlines()]

    @property
    def started(self) -> list[str]:
        return sorted(node for event, node in self.lines if event == "start")

    @property
    def most_at_once(self) -> int:
        return max(accumulate(1 if event == "start" else -1 for event, _ in self.lines))

    def wait_for_starts(self, count: int) -> None:
        until(lambda: len(self.started) >= count, 300, f"{count} nodes have started")
        assert self.started == NAMES[:count]

    def release(self, *nodes: str) -> None:
        for node in nodes:
            (self.folder / f"{node}.go").touch()

    def clear(self) -> None:
        sys.stdout.write(" ".join(f"{'+' if event == 'start' else '-'}{node}" for event, node in self.lines) + "\n")
        for file in self.folder.iterdir():
            file.unlink()
        (self.folder / "ledger").touch()


@pytest.fixture
def fleet(make_cluster: Callable[..., Cluster], tmp_path: Path):
    """Three servers steer the nodes. Those with odd numbers dial out."""
    cluster = make_cluster(servers=3, options=[f"--encrypt={KEY}"])
    options = [f"--encrypt={KEY}", "--tag=role=web"]
    cluster.agents = [ClusterNode(cluster.folder, name, options, server=False) for name in NAMES[1::2]]
    cluster.start()
    branches = {}
    try:
        for name in NAMES[::2]:
            terms = {
                "agent": True,
                "node": name,
                "tags": {"role": "web"},
                "url": f"http://{HOST}:{cluster.any().rpc_port}",
            }
            token = JoinToken.parse(cluster.any().call("POST", "/v1/join-command", terms)["command"]["arguments"][2])
            branches[name] = Branch(tmp_path / name, [f"--join-token={token.to_text()}"])
            branches[name].launch()
        until(
            lambda: sum("version" in each["Tags"] for each in cluster.any().call("GET", "/v1/members")) == 15,
            300,
            "all have joined",
        )
        yield cluster, branches
    finally:
        for branch in branches.values():
            sys.stderr.write(branch.logged())
            branch.clean_up()


@pytest.mark.full
def test_twelve_nodes_work_two_at_a_time(fleet, tmp_path: Path) -> None:
    cluster, branches = fleet
    ledger = Ledger(tmp_path / "ledger")
    job = {
        "name": "patch",
        "script": SCRIPT.format(folder=ledger.folder),
        "tags": {"role": "web"},
        "wait_for_target": "10m",
    }
    cluster.any().call("POST", "/v1/jobs", {**job, "rollout": {"at_once": 2, "stop_after": 1}})

    def start(action: str) -> str:
        return cluster.any().call("POST", f"/v1/jobs/patch/{action}")["run"]["run_id"]

    def states(run_id: str, *, ended: bool = False) -> dict[str, str]:
        run = cluster.any().call("GET", f"/v1/jobs/patch/runs/{run_id}")
        found = {each["node_name"]: each["state"] for each in run["executions"]}
        return {} if ended and run["state"] != "ended" else found

    def outcome(run_id: str) -> list[str]:
        found = until(lambda: states(run_id, ended=True), 300, "the run has ended")
        return [found[name] for name in sorted(found)]

    def wait_for_all_nodes() -> None:
        """A node that is away lets the next one go first."""
        cluster.any().dkron("job", "run", "hello", "--wait")

    cluster.any().call("POST", "/v1/jobs", {**job, "name": "hello", "script": "true"})
    wait_for_all_nodes()
    run_id = start("run")
    ledger.wait_for_starts(2)
    ledger.release("web01")
    ledger.wait_for_starts(3)

    cluster.wait_for_leader().kill()
    ledger.release("web02")  # It ends while nobody leads.
    cluster.wait_for_leader()
    until(lambda: len(ledger.started) == 4, 300, "the new leader starts the next node")

    # web03 dials out. Its job ends while its agent is down, and it keeps its slot until it has said so.
    branches["web03"].kill()
    ledger.release(*NAMES)
    until(lambda: len(ledger.started) == 12, 300, "the others go on in the second slot")
    branches["web03"].launch()
    assert outcome(run_id) == ["success"] * 12
    assert (ledger.started, ledger.most_at_once) == (NAMES, 2)
    ledger.clear()

    wait_for_all_nodes()
    (ledger.folder / "web05.broken").touch()
    run_id = start("run")
    ledger.release(*NAMES[:4])
    ledger.wait_for_starts(6)
    ledger.release("web05")
    until(lambda: states(run_id)["web12"] == "skipped", 300, "the rollout has stopped")
    ledger.release("web06")
    assert outcome(run_id) == [*["success"] * 4, "failed", "success", *["skipped"] * 6]
    assert (ledger.started, ledger.most_at_once) == (NAMES[:6], 2)
    ledger.clear()

    rest = ["web05", *NAMES[6:]]
    run_id = start("rerun")
    until(lambda: len(ledger.started) == 2, 300, "the rerun has begun")
    ledger.release(*NAMES)
    assert outcome(run_id) == ["success"] * 7
    assert (ledger.started, ledger.most_at_once) == (rest, 2)
    assert cluster.any().call("GET", "/v1/jobs/patch")["status"] == "success"
    ledger.clear()
