"""Two clusters of one server each, of which one stands by for the other."""

from collections import Counter
from collections.abc import Callable, Iterable
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest

from dkronpy.client.short_form import Part, expand_in_file
from tests.support.processes import HOST, Agent, Witness, fire_second
from tests.support.waiting import assert_soon, until

KEY = "--encrypt=MDEyMzQ1Njc4OTAxMjM0NQ=="
FIRE = "$DKRON_JOB_NAME $DKRON_FIRE_TIME"
Pair = tuple[Agent, Agent]


@pytest.fixture
def pair(make_agent: Callable[..., Agent], witness: Witness) -> Pair:
    """The first cluster with a job that runs each second, and its standby, which has not started yet."""
    east, west = (make_agent(name, options=[KEY]) for name in ("east", "west"))
    east.start().job("tick", witness.note(FIRE), schedule="@every 1s", catchup={"window": "10m"})
    until(witness.lines, 60, "the job runs")
    east.terminate()
    for one, other in ((east, west), (west, east)):
        one.options.append(f"--standby-of=http://{HOST}:{other.port}")
    east.start()
    return east, west


def standby(agent: Agent) -> Any:
    return agent.get("/v1/standby")


def names(agent: Agent) -> set[str]:
    return {job["name"] for job in agent.get("/v1/jobs")}


def alarms(agent: Agent) -> set[str]:
    return {alarm["name"] for alarm in agent.get("/v1/overview")["alarms"]}


def broken(agent: Agent) -> dict[str, str | None]:
    """Return the jobs that are broken, each with who has taken it."""
    return {one["job"]: one["silence"] and one["silence"]["created_by"] for one in agent.get("/v1/overview")["outages"]}


def runs_on(agent: Agent) -> None:
    """Wait until three more fires have run in a cluster."""
    now = datetime.now(UTC).timestamp()

    def enough() -> bool:
        return sum(fire_second(e) > now and e["state"] == "success" for e in agent.executions("tick")) >= 3

    until(enough, 60, "the job runs")


def fires(agents: Iterable[Agent], job: str, state: str) -> set[int]:
    """Return the seconds of a job's fires that these clusters have recorded in a state."""
    recorded = (e for agent in agents for e in agent.get(f"/v1/executions?job={job}&limit=500"))
    return {fire_second(e) for e in recorded if e["state"] == state}


def stop_jobs(active: Agent, other: Agent, *jobs: str) -> None:
    for job in jobs:
        active.change(job, disabled=True)
    until(lambda: active.get("/v1/busy") == other.get("/v1/busy") == [], 60, "nothing runs")


def tally(witness: Witness, job: str) -> tuple[set[int], set[int]]:
    """Return the seconds between a job's first and last run in which it did not run, and those in which it ran more
    than once."""
    runs = Counter(
        int(datetime.fromisoformat(fire).timestamp())
        for name, fire, *_ in map(str.split, witness.lines())
        if name == job
    )
    missed = set(range(min(runs), max(runs))) - runs.keys()
    doubled = {second for second, count in runs.items() if count > 1}
    return missed, doubled


def test_a_standby_repeats_a_rename_and_keeps_its_own_history(pair: Pair, witness: Witness) -> None:
    east, west = pair
    east.job("report", "true")
    run = east.ended("report", east.run("report"))
    east.job("summary", "false")
    east.ended("summary", east.run("summary"))
    east.job("mail", "true", schedule="", parent_job="summary")
    west.start()
    until(lambda: standby(west)["copied_at"], 60, "the jobs are copied")
    west.post("/v1/standby/promote")
    with east.stopped():
        west.change("mail", parent_job="report")
        assert west.call("DELETE", "/v1/jobs/summary").status == 200
        for old, new in (("report", "draft"), ("draft", "summary")):
            west.post(f"/v1/jobs/{old}/rename", {"name": new})
        west.job("last", "true")
        west.job("report", "true")
    until(lambda: names(east) == {"tick", "report", "summary", "mail", "last"}, 60, "the renames are copied")
    east.post("/v1/standby/promote")
    assert east.get("/v1/jobs/mail")["parent_job"] == "summary"
    assert_soon(lambda: [one["id"] for one in east.executions("summary")] == [run["id"]], 60, "the history has moved")
    assert (east.executions("report"), east.get("/v1/jobs/summary")["success_count"]) == ([], 1)
    stop_jobs(east, west, "tick")
    assert tally(witness, "tick") == (set(), set())


def test_a_standby_that_takes_over_runs_the_newest_version_of_a_chain(pair: Pair, witness: Witness) -> None:
    east, west = pair

    def apply(**commands: str) -> None:
        steps = [{"name": name, "command": command} for name, command in commands.items()]
        jobs = expand_in_file(Part((), {"name": "etl", "schedule": "@yearly", "steps": steps}))
        assert east.call("POST", "/v1/apply", {"jobs": [job.fields for job in jobs]}).status == 200

    apply(a=witness.note("step old"), b=witness.note("step b"))
    west.start()
    until(lambda: "etl" in names(west), 60, "the chain is copied")
    apply(a=witness.note("step new"), c="false")
    until(lambda: names(west) == {"tick", "etl", "etl-a", "etl-c"}, 60, "its new version is copied")
    west.post("/v1/standby/promote")
    assert west.ended("etl", west.run("etl"))["state"] == "failed"
    assert [line.split()[1] for line in witness.lines() if line.startswith("step")] == ["new"]
    assert_soon(lambda: broken(west) == {"etl-c": None}, 60, "the failure is listed once")
    assert west.call("POST", "/v1/jobs/etl/acknowledgement", {"name": "bob"}).status == 201
    assert broken(west) == {"etl-c": "bob"}
    overview = west.get("/v1/overview")
    assert (overview["jobs"]["failing"], overview["jobs"]["in_outage"], overview["day"]["failed"]) == (1, 1, 1)


def test_a_planned_switch_and_the_way_back_miss_and_double_nothing(pair: Pair, witness: Witness) -> None:
    east, west = pair
    east.job("parent", witness.note(FIRE), schedule="@every 1s", disabled=True)
    east.job("child", witness.note("child -"), schedule="", parent_job="parent")
    east.change("parent", disabled=False)
    east.job("old", "true")
    assert east.call("PUT", "/v1/secrets/word", {"value": "swordfish"}).status == 201
    east.job("later", witness.note("later $WORD"), config={"env": "WORD={{secret:word}}"})
    assert east.call("PUT", "/v1/secrets/old", {"value": "marlin"}).status == 201
    east.job("broken", "false")
    east.run("broken")
    until(lambda: broken(east), 60, "the job fails")
    assert east.call("POST", "/v1/jobs/broken/acknowledgement", {"name": "bob"}).status == 201
    west.start()
    until(lambda: standby(west)["copied_at"], 60, "the jobs are copied")
    assert east.call("DELETE", "/v1/jobs/old").status == 200
    until(lambda: names(west) == {"tick", "parent", "child", "later", "broken"}, 60, "the deletion is copied")
    until(lambda: west.get("/v1/jobs/tick")["success_count"], 60, "the counters are copied")
    west.terminate()
    west.start()
    runs_on(east)
    assert west.get("/v1/executions") == []
    assert west.get("/v1/pause")["standby"]
    assert (standby(west)["trouble"], standby(west)["missing"], alarms(west)) == ("", [], set())
    assert "stands by" in west.post("/v1/jobs/tick", status=409)["detail"]

    east.run("later", at=(datetime.now(UTC) + timedelta(seconds=3)).isoformat())
    assert not west.post("/v1/standby/promote")["standby"]
    assert standby(east)["standby"]
    runs_on(west)
    assert_soon(lambda: "later swordfish" in witness.lines(), 60, "the run for a later time takes place")
    west.job("new", "true")
    assert broken(west) == {"broken": "bob"}
    assert west.call("DELETE", "/v1/secrets/old").status == 200
    west.job("broken", "true")
    west.run("broken")
    until(lambda: not broken(west), 60, "the job works again")

    assert not east.post("/v1/standby/promote")["standby"]
    assert standby(west)["standby"]
    assert "new" in names(east)
    assert (broken(east), [secret["name"] for secret in east.get("/v1/secrets")]) == ({}, ["word"])
    runs_on(east)
    stop_jobs(east, west, "tick", "parent")

    def each_parent_has_its_child() -> bool:
        ran = Counter(line.split()[0] for line in witness.lines())
        return ran["child"] == ran["parent"]

    assert_soon(each_parent_has_its_child, 60, "every chain has ended")
    assert tally(witness, "tick") == tally(witness, "parent") == (set(), set())
    assert witness.lines().count("later swordfish") == 1
    assert fires(pair, "tick", "skipped") == fires(pair, "tick", "missed") == set()


def test_the_standby_takes_over_when_the_first_is_killed(pair: Pair, witness: Witness) -> None:
    east, west = pair
    east.job("strict", witness.note(FIRE), schedule="@every 1s", catchup={"window": "3s"})
    west.options.append("--standby-after=10s")
    west.start()
    until(lambda: standby(west)["copied_at"], 60, "the jobs are copied")
    runs_on(east)
    decided, then = max(fires([east], "tick", "success")), datetime.now(UTC)
    until(lambda: datetime.fromisoformat(standby(west)["copied_at"]) > then, 60, "the standby knows of that fire")
    east.kill()
    killed = datetime.now(UTC).timestamp()
    until(lambda: not standby(west)["standby"], 120, "the standby takes over")
    runs_on(west)
    until(lambda: "standby/takeover" in alarms(west), 60, "an alarm is raised")

    east.start()
    assert standby(east)["standby"], "it asks before it decides anything"
    until(lambda: standby(east)["copied_at"] and not standby(west)["trouble"], 60, "the first follows")
    assert not east.post("/v1/standby/promote")["standby"]
    runs_on(east)
    stop_jobs(east, west, "tick", "strict")

    missed, doubled = tally(witness, "tick")
    assert missed == set()
    assert all(decided < second <= killed for second in doubled), "only fires after the last copy may run twice"
    missed, _ = tally(witness, "strict")
    assert missed
    assert missed <= fires(pair, "strict", "missed")


def test_a_run_that_waits_during_a_switch_is_approved_on_the_old_cluster(pair: Pair) -> None:
    east, west = pair
    east.job("payout", "true", approval="admin")
    run = east.run("payout")
    west.start()
    until(lambda: standby(west)["copied_at"] and east.get("/v1/approvals"), 60, "the run waits, and jobs are copied")
    west.post("/v1/standby/promote")
    assert standby(east)["standby"]
    east.post(f"/v1/jobs/payout/runs/{run}/approve", {})
    assert east.ended("payout", run)["success"]


def test_a_frozen_first_cluster_does_not_catch_up_what_the_standby_has_run(pair: Pair) -> None:
    east, west = pair
    west.start()
    until(lambda: standby(west)["copied_at"], 60, "the jobs are copied")
    with east.stopped():
        frozen = datetime.now(UTC).timestamp()
        west.post("/v1/standby/promote")
        runs_on(west)
    until(lambda: standby(east)["standby"] and not standby(east)["switching"], 60, "the first stands by")
    assert max(map(fire_second, east.executions("tick"))) <= frozen


def test_a_first_cluster_without_settings_is_stopped_when_it_answers_again(pair: Pair) -> None:
    east, west = pair
    west.start()
    until(lambda: standby(west)["copied_at"], 60, "the jobs are copied")
    east.kill()
    assert "cannot reach" in west.post("/v1/standby/promote")["trouble"]
    east.options = [KEY]
    east.start()
    until(lambda: standby(east)["standby"], 60, "the first stands by")
    assert "standby-of is not set" in east.post("/v1/standby/promote", status=409)["detail"]
    assert not standby(west)["standby"]


def test_a_standby_keeps_its_jobs_if_the_first_comes_back_empty(pair: Pair, make_agent: Callable[..., Agent]) -> None:
    east, west = pair
    west.start()
    until(lambda: standby(west)["copied_at"], 60, "the jobs are copied")
    east.terminate()
    empty = make_agent("empty")
    empty.port = east.port
    empty.start()
    until(lambda: "not the one" in standby(west)["trouble"], 60, "the standby notices")
    assert "--force" in west.post("/v1/standby/promote", status=409)["detail"]
    assert names(west) == {"tick"}
    assert not west.post("/v1/standby/promote?force=true")["standby"]
    runs_on(west)
