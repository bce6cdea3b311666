"""A run waits for approval through the death of its leader, and then runs once, on its parent's node."""

import json

import pytest

from tests.support.outside.receiver import receiver
from tests.support.waiting import until

pytestmark = pytest.mark.needs("etcd")


def test_a_run_waits_through_a_failover_and_runs_once(make_cluster):
    cluster = make_cluster(agents=1, store=None, options=["--encrypt=AAECAwQFBgcICQoLDA0ODw=="])
    cluster.start()
    leader, follower = cluster.leader_and_follower()

    def put(name, command, **fields):
        config = {"shell": "true", "command": command}
        follower.call("PUT", f"/v1/jobs/{name}", {"executor": "shell", "executor_config": config, **fields})

    with receiver() as chat:
        follower.call("PUT", "/v1/channels/chat", {"webhook": chat.url})
        export = 'echo sum=42 >> "$RETURN_DATA_FILE"; echo ann > "$RETURN_FILES_DIR/payees"'
        put("export", export, schedule="@manually", tags={"server": "false:1"})
        pay = f"echo $PARENT_DATA_SUM $(cat $PARENT_FILES_DIR/payees) >> {cluster.witness}"
        put("payout", pay, depends_on="export", same_node=True, approval="admin", notify=["chat"])
        follower.call("POST", "/v1/jobs/export/run")
        message = until(lambda: chat.requests, 60, "the channel is told")[0].json
    assert (message["event"], message["job"]) == ("approval", "payout")
    run = message["jobs"][0]["approval"]["run_id"]
    assert message["title"] == f"payout waits for approval: run {run}"
    assert f"dkron job approve payout {run}" in message["text"]

    trial = follower.call("POST", "/v1/trials", {"name": "payout", "script": pay})
    tried = until(lambda: follower.call("GET", f"/v1/executions?job={trial['job_name']}"), 60, "the trial ends")
    assert (tried[0]["state"], tried[0]["reason"]) == ("skipped", "cancelled")

    leader.kill()
    cluster.wait_for_leader()
    assert run in follower.dkron("job", "approvals")
    assert 'a1 returned {"sum": "42"}' in follower.dkron("job", "approvals", "payout", run, "--format=pretty")
    assert "payees" in follower.dkron("execution", "files", "payout", f"{run}-0", "--parents")
    assert cluster.witness.read_text() == ""
    follower.dkron("job", "approve", "payout", run, "--comment", "checked")
    until(lambda: follower.call("GET", f"/v1/jobs/payout/runs/{run}")["success"], 120, "the run succeeds")
    follower.dkron("job", "approve", "payout", run, code=1)
    [execution] = json.loads(follower.dkron("execution", "list", "--job=payout", "--format=json"))
    assert (execution["node_name"], execution["answer"]["comment"]) == ("a1", "checked")
    assert cluster.witness.read_text() == "42 ann\n"
