"""The store goes on when an etcd is installed that does not work with it."""

import shutil
from collections.abc import Callable
from pathlib import Path

import pytest

from tests.cluster.failover.own_store.test_upkeep import install
from tests.support.agents.cluster import Cluster
from tests.support.mentions import Mentions
from tests.support.waiting import until

pytestmark = pytest.mark.needs("etcd")


@pytest.mark.full
def test_servers_stay_on_the_etcd_that_has_worked(make_cluster: Callable[..., Cluster], tmp_path: Path) -> None:
    program = tmp_path / "etcd"
    program.symlink_to(shutil.which("etcd"))
    cluster = make_cluster(store=None, options=[f"--etcd={program}"])
    cluster.start()
    s1, s2, s3 = cluster.servers
    s1.call("PUT", "/v1/roles/kept", {"level": "viewer"})
    until(lambda: all((s.data / "etcd/bin/etcd").exists() for s in cluster.servers), 60, "all have kept a copy")
    version = s1.call("GET", "/v1/store")["members"][0]["version"]

    install(program, f"{version}1", command="false")
    fallback = Mentions(f"crashed … stays on {version}")
    until(lambda: all(fallback in s.logged().splitlines() for s in cluster.servers), 100, "all have gone back")
    cluster.wait_for_store()
    assert not any("joins the cluster again as a new member" in server.logged() for server in cluster.servers)

    install(program, "9.0.0")
    s2.stop()
    s3.stop()
    shutil.rmtree(s3.data / "etcd/data")
    cluster.start()
    cluster.wait_for_store()
    until(lambda: all(f"stays on etcd {version}" in s.problems() for s in cluster.servers), 60, "all warn")
    assert s3.call("GET", "/v1/roles/kept")
