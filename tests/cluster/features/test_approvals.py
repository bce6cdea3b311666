"""What edits and restores do to the runs that need approval."""

from tests.cluster.node.test_dialling import dkron
from tests.support import forked
from tests.support.waiting import until


def test_disabling_a_job_ends_its_waiting_run(make_agent):
    agent = make_agent().start()
    agent.job("payout", "true", approval="admin")
    run = agent.run("payout")
    until(lambda: agent.get("/v1/approvals"), 60, "the run waits")
    assert f"need approval: {run}" in dkron(agent, "job", "edit", "payout", "--set", "retries=2")
    assert agent.ended("payout", run)["reason"] == "job_changed"
    run = agent.run("payout")
    until(lambda: agent.get("/v1/approvals"), 60, "the next run waits")
    assert "continues" not in dkron(agent, "job", "disable", "payout", "--format=pretty")
    assert agent.ended("payout", run)["reason"] == "disabled"


def test_a_restore_does_not_use_an_approval_again(make_agent, witness, tmp_path):
    agent, restored = make_agent().start(), make_agent("restored")
    agent.job("payout", witness.note("paid"), approval="admin")
    approved, waiting = agent.run("payout"), agent.run("payout")
    until(lambda: len(agent.get("/v1/approvals")) == 2, 60, "both runs wait")
    agent.post("/v1/pause")
    agent.post(f"/v1/jobs/payout/runs/{approved}/approve", {})
    forked.dkron("backup", str(tmp_path / "backup"), f"--data-dir={agent.data}")
    agent.post("/v1/unpause")
    assert agent.ended("payout", approved)["success"]

    forked.dkron("restore", str(tmp_path / "backup"), f"--data-dir={restored.data}")
    restored.start().post("/v1/unpause")
    assert restored.ended("payout", approved)["reason"] == "job_changed"
    assert witness.lines() == ["paid"]
    restored.post(f"/v1/jobs/payout/runs/{waiting}/approve", {})
    assert restored.ended("payout", waiting)["success"]
