"""The command line tells the truth about runs that wait for approval."""

from tests.cluster.node.test_dialling import dkron
from tests.support.waiting import until


def test_disabling_a_job_ends_its_waiting_run(make_agent):
    agent = make_agent().start()
    agent.job("payout", "true", approval="admin")
    run = agent.run("payout")
    until(lambda: agent.get("/v1/approvals"), 60, "the run waits")
    assert f"need approval: {run}" in dkron(agent, "job", "edit", "payout", "--set", "owner=me")
    assert agent.ended("payout", run)["reason"] == "job_changed"
    run = agent.run("payout")
    until(lambda: agent.get("/v1/approvals"), 60, "the next run waits")
    assert "continues" not in dkron(agent, "job", "disable", "payout", "--format=pretty")
    assert agent.ended("payout", run)["reason"] == "disabled"
