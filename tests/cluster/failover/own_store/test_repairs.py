"""A server comes back with an old key, or with a history that it can't use."""

import base64
import os
import time
from collections.abc import Callable

import pytest

from tests.support.agents.cluster import Cluster
from tests.support.waiting import until

pytestmark = pytest.mark.needs("etcd")


@pytest.mark.full
def test_a_server_that_has_missed_a_change_of_keys_needs_the_new_one(make_cluster: Callable[..., Cluster]) -> None:
    old, spare, new = (base64.b64encode(os.urandom(16)).decode() for _ in range(3))
    cluster = make_cluster(store=None, options=[f"--encrypt={old}"])
    cluster.start()
    s1, s2, s3 = cluster.servers
    s1.dkron("keyring", "install", spare)
    until((s3.data / "gossip" / "keyring.json").exists, 60, "s3 has saved its keys")
    s3.stop()
    cluster.add_jobs()
    since = int(time.time()) + 1

    def changed(operation: str, key: str) -> bool:
        report = s1.call("POST", f"/v1/keyring/{operation}", {"key": key}, timeout=60)
        return report["complete"] and report["unreached"] == [s3.name] and not report["still_accepting"]

    for operation, key in (("install", new), ("use", new), ("remove", old), ("remove", spare)):
        until(lambda o=operation, key=key: changed(o, key), 120, f"the running servers {operation} the key")
    trusted = [(server.data / "etcd" / "authorities.pem").read_text().count("BEGIN") for server in (s1, s2)]
    assert trusted == [1, 1], "their etcd has restarted"

    before = len(s3.logged())
    cluster.launch(s3)
    until(lambda: "current key in --encrypt" in s3.problems(), 60, "s3 names the key")
    assert "connected to etcd" not in s3.logged()[before:]
    s3.stop()
    s3.options = [option.replace(old, new) for option in s3.options]
    cluster.start()
    until(lambda: s1.call("GET", "/v1/keyring")["keys"] == {new: 3}, 60, "s3 has dropped the removed keys")
    until(lambda: (s3.data / "etcd" / "authorities.pem").read_text().count("BEGIN") == 1, 60, "so has its etcd")
    cluster.wait_for_store()

    verdict = cluster.judge(since, int(time.time()))
    assert (verdict.missed, verdict.doubled) == ([], [])
