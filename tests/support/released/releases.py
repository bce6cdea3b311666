"""What past releases stored, as `record_release.py` has recorded it, and the source of the last one."""

import fcntl
import subprocess
import tempfile
from collections.abc import Generator
from contextlib import contextmanager
from pathlib import Path

import pytest

from tests.support.agents.cluster import Cluster, ClusterNode
from tests.support.programs import ROOT

FOLDER = ROOT / "tests" / "data" / "released"
RELEASES = sorted(FOLDER.iterdir())
LAST_RELEASE_COMMIT = "967aa122580ae4b3c0260af32b636c878f617b45"
FIRST_SERVER = "kept"
"""The name of the single server, from which the cluster has grown."""
_KEY = "cmVsZWFzZWQtZGF0YS1vZi1ka3JvbnB5LTMyYnl0ZXM="
_FIRST_PORT = 19_010  # below those of `free_port`


@contextmanager
def recorded_cluster(folder: Path) -> Generator[Cluster]:
    """Yield the three servers of a recorded cluster, not started yet. Their data directories name each other's ports,
    so the ports are fixed, and test runs on one machine take turns."""
    with (Path(tempfile.gettempdir()) / "dkronpy-test-released").open("w") as turn:
        fcntl.flock(turn, fcntl.LOCK_EX)
        cluster = Cluster(folder, servers=0, store=None)
        for number, name in enumerate((FIRST_SERVER, "second", "third")):
            server = ClusterNode(folder, name, [f"--encrypt={_KEY}"])
            first = _FIRST_PORT + 10 * number
            server.gossip_port, server.rpc_port, server.etcd_port = range(first, first + 3)
            cluster.servers.append(server)
        try:
            yield cluster
        finally:
            cluster.clean_up()


def unpack_last_release(folder: Path) -> Path:
    """Put the source of the last release into a folder, or skip the test if git doesn't have it."""
    command = ["git", "archive", LAST_RELEASE_COMMIT, "--", ".", ":!tests"]
    done = subprocess.run(command, cwd=ROOT, capture_output=True, check=False)
    if done.returncode:
        why = done.stderr.decode().strip()
        pytest.skip(f"needs the git history with the last release's commit {LAST_RELEASE_COMMIT}: {why}")
    subprocess.run(["tar", "-xC", folder], input=done.stdout, check=True)
    return folder
