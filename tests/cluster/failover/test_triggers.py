"""API triggers and files in a shared directory each start one run, while leaders are killed and restarted."""

import json
import os
import random
import time
from collections import Counter
from collections.abc import Callable
from pathlib import Path

import pytest

from dkronpy.core.values.times import format_rfc3339
from tests.support.agents.cluster import Cluster
from tests.support.processes import SECOND
from tests.support.waiting import assert_soon

pytestmark = pytest.mark.needs("etcd")

JOBS = 20
LASTS = 40
"""Seconds of the story."""
KILLS = 7
"""Seconds between two leaders that are killed."""


def drop(directory: Path, job: str, type: str) -> bool:
    """Write a trigger file if the previous one has been taken."""
    path = directory / job / "trigger.json"
    if path.exists():
        return False
    path.parent.mkdir(exist_ok=True)
    part = path.with_name("part")
    part.write_text(json.dumps({"type": type}))
    os.rename(part, path)
    return True


@pytest.mark.full
def test_triggers_run_once_while_leaders_are_killed(make_cluster: Callable[..., Cluster], tmp_path: Path) -> None:
    triggers, rng = tmp_path / "triggers", random.Random(11)
    triggers.mkdir()
    cluster = make_cluster(options=[f"--trigger-dir={triggers}"])
    cluster.start()
    note = f"echo $TRIGGER_TYPE >> {cluster.witness}"
    for index in range(JOBS):
        config = {"shell": "true", "command": note}
        fields = {"schedule": "@manually", "tags": {"server": "true:1"}, "executor": "shell", "executor_config": config}
        cluster.any().call("POST", "/v1/jobs", {"name": f"job{index}", **fields})
    files: list[str] = []
    asked: list[str] = []
    unknown: list[str] = []
    kills, begun = 0, time.monotonic()
    # A slow machine takes longer to do as much.
    while (passed := time.monotonic() - begun) < LASTS or kills < 4 or min(len(files), len(asked)) <= 50:
        job = f"job{rng.randrange(JOBS)}"
        name = f"file{len(files)}"
        if drop(triggers, job, name):
            files.append(name)
        name = f"asked{len(asked) + len(unknown)}"
        at = time.time_ns() + rng.randrange(8 * SECOND)
        try:
            cluster.any().call("POST", f"/v1/jobs/{job}/run", {"type": name, "at": format_rfc3339(at)})
            asked.append(name)
        except OSError:
            unknown.append(name)
        if passed > (kills + 1) * KILLS and (leader := cluster.leader()) is not None:
            leader.kill()
            kills += 1
            cluster.launch(leader)
        time.sleep(0.1)
    cluster.start()
    assert_soon(lambda: not cluster.any().call("GET", "/v1/triggers"), 60, "all triggers have started")
    assert_soon(lambda: not list(triggers.glob("*/*.*")), 120, "no file is left, and none was put aside")

    def ended() -> Counter[str] | None:
        found = list(cluster.any().executions(""))
        if not all(execution["state"] == "success" for execution in found):
            return None
        return Counter(execution["trigger_type"] for execution in found)

    runs = assert_soon(ended, 120, "every run has ended and none was lost")
    assert {name: runs[name] for name in (*files, *asked)} == dict.fromkeys((*files, *asked), 1)
    assert all(runs[name] <= 1 for name in unknown)
    assert Counter(cluster.witness.read_text().split()) == runs
