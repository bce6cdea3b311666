"""A night that went wrong is mended and run again, with the commands that a user types."""

import time
from collections.abc import Generator
from pathlib import Path
from typing import Any
from urllib.error import HTTPError

import pytest

from dkronpy.core.values.times import format_rfc3339
from dkronpy.core.values.units import SECOND
from tests.support.agents.cluster import Cluster, ClusterNode
from tests.support.outside.mail_server import HOST, mail_server
from tests.support.waiting import until


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Generator[ClusterNode]:
    cluster = Cluster(tmp_path_factory.mktemp("reruns"), servers=1, agents=1, store=None, options=["--notify-after=1s"])
    try:
        cluster.start()
        yield cluster.any()
    finally:
        cluster.clean_up()


def put(server: ClusterNode, name: str, script: str, **fields: Any) -> None:
    config = {"script": f"#!/bin/bash\nset -euo pipefail\n{script}\n"}
    job = {"name": name, "executor": "shell", "executor_config": config, "tags": {"node": "a1"}, **fields}
    server.call("POST", "/v1/jobs", job)


def schedule_once(server: ClusterNode, name: str) -> int | None:
    """Let a job fire in a moment, and return that second. Return None if it had passed when the server got it."""
    second = int(time.time()) + 2
    try:
        server.call("PATCH", f"/v1/jobs/{name}", {"schedule": f"@after {format_rfc3339(second * SECOND)} <PT1H"})
    except HTTPError as error:
        if error.code != 400 or time.time() < second:
            raise
        return None
    return second


def test_a_chain_that_failed_in_the_middle_runs_again_for_the_same_night(server: ClusterNode, tmp_path: Path) -> None:
    published = tmp_path / "published"
    export = f'file={tmp_path}/$RUN_ID.csv\necho rows > "$file"\necho "file=$file" >> "$RETURN_DATA_FILE"'
    convert = ' a-z A-Z < "$PARENT_DATA_FILE" > "$PARENT_DATA_FILE.out"\n'
    convert += 'echo "file=$PARENT_DATA_FILE.out" >> "$RETURN_DATA_FILE"'
    publish = f'echo "$(cat "$PARENT_DATA_FILE") $CHAIN_SCHEDULE_TIME $DKRON_FIRE_TIME" >> {published}'
    with mail_server() as mail:
        server.call("PUT", "/v1/channels/ops", {"mail": {"to": ["ops@example.com"], "host": HOST, "port": mail.port}})
        put(server, "export", export, schedule="@manually")
        put(server, "convert", f"mistyped{convert}", parent_job="export", notify=["ops"])
        put(server, "publish", publish, parent_job="convert")
        night = until(lambda: schedule_once(server, "export"), 60, "the job has a time")
        until(lambda: mail.mails, 60, "a mail about the failure")
        [failed] = server.executions("job=convert")
        assert f"dkron job rerun convert {failed['run_id']}" in mail.mails[0].part()

        put(server, "convert", f"tr{convert}", parent_job="export", notify=["ops"])
        server.dkron("job", "rerun", "convert", "--follow", "--chain")
        rows, chain_time, scheduled_time = published.read_text().split()
        assert (rows, float(chain_time), scheduled_time) == ("ROWS", night, failed["scheduled_time"])
        assert len([*server.executions("job=export")]) == 1
        until(lambda: len(mail.mails) == 2, 60, "a mail about the recovery")
        assert "convert works again" in mail.mails[1].message["Subject"]
        assert "it has run for" in mail.mails[1].message["Subject"]
    assert "ran it again" in server.call("GET", f"/v1/jobs/convert/explain?run={failed['run_id']}")["explanation"]
    server.dkron("job", "rerun", "convert", code=1)


def test_only_the_node_that_failed_runs_again(server: ClusterNode, tmp_path: Path) -> None:
    script = f'node=${{RUN_ID##*-}}\ntest -e {tmp_path}/$node\necho "$DAY $DKRON_FIRE_TIME" >> {tmp_path}/$node'
    put(server, "rotate", script, schedule="@manually", tags={"region": "global"})
    (tmp_path / "s1").touch()
    server.dkron("job", "run", "rotate", "--env", "DAY=24", "--wait", code=5)
    [failed] = server.executions("job=rotate&status=failed")
    (tmp_path / "a1").touch()
    assert "on a1." in server.dkron("job", "rerun", "rotate", "--dry-run")
    server.dkron("job", "rerun", "rotate", failed["id"], "--wait")
    assert [(tmp_path / node).read_text() for node in ("a1", "s1")] == [f"24 {failed['fire_time']}\n"] * 2
    assert server.call("GET", "/v1/jobs/rotate")["status"] == "success"
    newest = next(server.executions("job=rotate"))
    assert failed["run_id"] in server.dkron("execution", "show", "rotate", newest["id"], "--format", "pretty")


def test_a_join_gets_the_run_of_the_branch_that_is_not_repeated(server: ClusterNode, tmp_path: Path) -> None:
    put(server, "root", "true", schedule="@manually")
    put(server, "left", f"test -e {tmp_path}/mended", parent_job="root")
    put(server, "right", "true", parent_job="root")
    put(server, "last", "true", depends_on=["left", "right"])
    server.dkron("job", "run", "root", "--wait", "--chain", code=5)
    [right] = server.executions("job=right")
    (tmp_path / "mended").touch()
    server.dkron("job", "run", "root", "--wait", "--chain")
    server.dkron("job", "rerun", "left", "--wait", "--chain")
    last, _ = server.executions("job=last")
    assert right["run_id"] in [parent["run_id"] for parent in last["parents"]]
