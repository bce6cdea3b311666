"""A host reports runs to any server while leaders are killed. Each fire and each run has one record."""

import heapq
import random
import time
import urllib.error
import urllib.request
from collections import Counter
from collections.abc import Callable

import pytest

from dkronpy.core.values.times import format_rfc3339, parse_rfc3339
from tests.support.agents.cluster import Cluster
from tests.support.processes import SECOND
from tests.support.waiting import until

pytestmark = pytest.mark.needs("etcd")

LASTS = 40
"""Seconds of the story."""
KILLS = 7
"""Seconds between two leaders that are killed."""


class Host:
    """Reports runs, each time to another server, and again until one has answered."""

    def __init__(self, cluster: Cluster, rng: random.Random) -> None:
        self.cluster = cluster
        self.rng = rng
        self.waiting: list[tuple[float, int, str, str, bytes]] = []
        """A heap of (time, number, method, path, body)."""
        self.sent = 0

    def plan(self, at: float, method: str, path: str, body: bytes = b"") -> None:
        self.sent += 1
        heapq.heappush(self.waiting, (at, self.sent, method, path, body))

    def run(self, fire: int) -> None:
        """Plan the reports of the run that starts at this time (s)."""
        took = self.rng.random() * 3
        times = f'"host": "db1", "started_at": "{format_rfc3339(fire * SECOND)}"'
        path, output = f"/v1/jobs/job/records/run-{fire}", f"fire {fire}\n".encode()
        self.plan(fire + 0.05, "PUT", path, f"{{{times}}}".encode())
        self.plan(fire + took, "PUT", f"{path}/output", output)
        end = f'"finished_at": "{format_rfc3339(fire * SECOND + int(took * SECOND))}", "exit_code": 0'
        whole = f'{{{times}, {end}, "output_size": {len(output)}}}'.encode()
        for _ in range(self.rng.choice([1, 2])):
            self.plan(fire + took, "PUT", path, whole)

    def work(self) -> None:
        """Send what is due."""
        while self.waiting and self.waiting[0][0] <= time.time():
            at, _, method, path, body = heapq.heappop(self.waiting)
            node = self.rng.choice(self.cluster.servers)
            request = urllib.request.Request(f"http://{node.host}:{node.port}{path}", body or None, method=method)
            try:
                urllib.request.urlopen(request, timeout=5).close()
            except urllib.error.HTTPError as error:
                error.close()
                if error.code != 503:
                    raise
                self.plan(at + 1, method, path, body)
            except OSError:
                self.plan(at + 1, method, path, body)


@pytest.mark.full
def test_reports_are_recorded_once_while_leaders_are_killed(make_cluster: Callable[..., Cluster]) -> None:
    rng = random.Random(5)
    cluster = make_cluster()
    cluster.start()
    job = {"name": "job", "schedule": "*/2 * * * * *", "executor": "external", "grace": "30s"}
    created = parse_rfc3339(cluster.any().call("POST", "/v1/jobs", job)["created_at"]) // SECOND
    host, kills, begun = Host(cluster, rng), 0, time.time()
    first = fire = created + 2 - created % 2
    while (passed := time.time() - begun) < LASTS or host.waiting or kills < 3:
        if time.time() >= fire and passed < LASTS:
            host.run(fire)
            fire += 2
        host.work()
        if KILLS * (kills + 1) < min(passed, LASTS) and (leader := cluster.leader()) is not None:
            leader.kill()
            kills += 1
            cluster.launch(leader)
        time.sleep(0.02)
    cluster.start()
    fires = {format_rfc3339(due * SECOND): due for due in range(first, fire, 2)}

    def found() -> list[dict[str, object]]:
        return [execution for execution in cluster.any().executions("job=job") if execution["fire_time"] in fires]

    until(lambda: not cluster.any().call("GET", "/v1/busy"), 60, "no run is open")
    assert Counter((run["state"], run["reason"]) for run in found()) == {("success", ""): len(fires)}
    assert Counter(str(run["fire_time"]) for run in found()) == Counter(fires.keys())
    for run in found():
        due = fires[str(run["fire_time"])]
        whole = cluster.any().call("GET", f"/v1/jobs/job/executions/{run['id']}")
        assert (whole["output"], whole["node_name"]) == (f"fire {due}\n", "db1")
        assert whole["started_at"] == run["fire_time"]
    others = {e["trigger"] for e in cluster.any().executions("job=job") if e["node_name"]}
    assert others == {"schedule"}
