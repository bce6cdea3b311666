"""Three servers start in the data directories of three Dkrons."""

import time
from collections.abc import Callable

import pytest

from dkronpy.core.values.times import format_rfc3339
from tests.conftest import sample
from tests.support.agents.cluster import Cluster
from tests.support.migration import dkron_directory as dkron
from tests.support.processes import SECOND
from tests.support.waiting import until

pytestmark = pytest.mark.needs("etcd")


def leave_directories(cluster: Cluster, last: int) -> None:
    """Write what Dkron's servers leave if they stop one after the other, the last one after the fires of `last` (s)."""
    tick = {
        "name": "job0",
        "schedule": "* * * * * *",
        "next": format_rfc3339((last + 1) * SECOND),
        "tags": {"server": "true:1"},
        "executor": "shell",
        "executor_config": {"shell": "true", "command": cluster.note},
    }
    changes = [dkron.delete_job("deleted"), *dkron.run("job0", last * SECOND, output="from Dkron")]
    names = [server.name for server in cluster.servers]
    for number, (server, count) in enumerate(zip(cluster.servers, (0, 1, 3), strict=True)):
        jobs = [tick, {**tick, "name": "deleted"}]
        how = {"commands": changes[:count], "index": 1000 + count, "voters": names[number:], "written": last * SECOND}
        dkron.write_data_dir(server.data, jobs, **how)


@pytest.mark.parametrize("together", sample([True, False], False))
def test_the_newest_directory_is_taken_over_once(make_cluster: Callable[..., Cluster], together: bool) -> None:
    cluster = make_cluster(store=None)
    last = int(time.time())
    leave_directories(cluster, last)
    if not together:
        for server in cluster.servers:
            server.options.clear()
        for server, awaited in zip(cluster.servers[:2], ("on s2, s3:", "on s3:"), strict=True):
            cluster.launch(server)
            until(lambda node=server, text=awaited: text in node.problems(), 120, f"{server.name} waits")
    cluster.start()
    for server in cluster.servers:
        assert [job["name"] for job in server.call("GET", "/v1/jobs")] == ["job0"]
        assert server.call("GET", f"/v1/jobs/job0/executions/{last * SECOND}-1-dkron1")["output"] == "from Dkron"
        assert "Dkron" not in server.problems()
    assert ["took over 1 of" in server.logged() for server in cluster.servers] == [False, False, True]
    now = int(time.time())
    verdict = cluster.judge(max(last + 1, now - 30), now + 2, jobs=1)  # older fires are beyond the catch-up window
    assert (verdict.missed, verdict.doubled) == ([], [])
    assert [*cluster.lines(0, last + 1)] == []
