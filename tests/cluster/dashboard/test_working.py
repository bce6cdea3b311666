"""Everyday work with the dashboard: create, run, watch, kill, edit and explain jobs, also during a failover."""

import json
import re
from collections.abc import Generator
from contextlib import ExitStack
from pathlib import Path

import pytest

from tests.cluster.dashboard.conftest import Dashboard
from tests.support.agents.cluster import Cluster
from tests.support.waiting import until

pytestmark = pytest.mark.needs("chromium-headless-shell", "chromedriver", "axe.js", "etcd")

COUNTING = "i=0; while [ $i -lt 20000 ]; do i=$((i+1)); echo line $i; sleep 0.05; done"


@pytest.fixture
def follower(dashboard: Dashboard, tmp_path: Path) -> Generator[Dashboard]:
    """The dashboard of one of three servers, which doesn't lead."""
    with ExitStack() as stack:
        cluster = Cluster(tmp_path, agents=1)
        stack.callback(cluster.clean_up)
        cluster.start()
        own = Dashboard(dashboard.browser, cluster, cluster.follower())
        yield own
        own.browser.open("about:blank")


def test_watch_a_run_through_a_failover_then_kill_it(follower: Dashboard) -> None:
    dashboard, browser, cluster = follower, follower.browser, follower.cluster
    dashboard.open("/new")
    browser.fill("#field-name", "made-here")
    browser.fill("#field-schedule", "0 30 2 * * *")
    browser.shows("At 02:30")
    browser.click(".mode", "On this node")
    browser.click("select[aria-label=Node] option", cluster.agents[0].name)
    browser.fill("#field-executor_config-command", COUNTING)
    browser.until("document.querySelectorAll('.beside .pill').length === 1")
    browser.click("button", "Create")
    browser.shows("made-here was created.", "No runs yet.")
    browser.click("button", "Run now")
    browser.shows("Running", "line ")  # only lines on the screen count, and new ones come all the time

    # Don't kill the server whose dashboard is open. The leader may have changed.
    while (leader := cluster.wait_for_leader()) is dashboard.server:
        view = browser.script("return location.hash.slice(1)")
        dashboard.server = cluster.follower()
        dashboard.open(view)
        browser.shows("line ", "live")
    leader.kill()
    lost_at = last_line(dashboard)
    browser.shows("live")
    until(lambda: last_line(dashboard) > lost_at + 40, 60, "output continues while another server takes the lead")
    assert cluster.wait_for_leader() is not leader
    lines = browser.script("return [...document.querySelectorAll('.terminal .line')].map((one) => one.textContent)")
    numbers = [int(found[1]) for line in lines if (found := re.fullmatch(r"line (\d+)", line))]
    assert numbers == list(range(1, len(numbers) + 1)), "every line appears once, in order"

    browser.click("button", "End")
    browser.click("dialog button", "End")
    browser.shows("Killed", "complete", within=60)
    browser.click('dd a[href*="explain"]')
    browser.shows("Explanation", "killed")


def last_line(dashboard: Dashboard) -> int:
    text = dashboard.browser.script("return document.querySelector('.terminal .line:last-child')?.textContent")
    found = re.search(r"line (\d+)", text or "")
    return int(found[1]) if found else 0


def test_saving_an_outdated_edit_is_rejected(dashboard: Dashboard) -> None:
    browser = dashboard.browser
    dashboard.job("edited", schedule="@every 1h")
    dashboard.open("/edit/edited")
    browser.find("#field-name")
    assert browser.script("return document.querySelector('#field-name').disabled")
    browser.fill("#field-schedule", "@every 30")
    browser.find("#field-schedule-fault")
    browser.fill("#field-schedule", "@every 2h")
    browser.shows("Every 2h")
    browser.click("button", "JSON")
    assert (
        json.loads(browser.script("return document.querySelector('.beside textarea').value"))["schedule"] == "@every 2h"
    )
    browser.click("button", "Save…")
    browser.shows("Save edited?", "schedule", "@every 1h", "@every 2h")
    assert browser.violations() == []
    dashboard.server.call("PATCH", "/v1/jobs/edited", {"owner": "somebody"})
    browser.click("dialog button", "Save")
    browser.shows("edited was changed while you were editing")
    browser.click("dialog button", "Back")
    assert browser.refused(400) >= 1, "the preview of the unfinished schedule"
    assert browser.refused(412) == 1
    dashboard.open("/jobs/edited?tab=changes")
    browser.click("dialog button", "Leave")
    browser.shows("somebody", "Created by")
    assert dashboard.server.call("GET", "/v1/jobs/edited")["schedule"] == "@every 1h"


def test_clone_a_job_and_correct_its_name(dashboard: Dashboard) -> None:
    browser = dashboard.browser
    dashboard.job("model", "echo one", schedule="@every 1h", metadata={"team": "a"})
    dashboard.open("/new?from=model")
    browser.fill("#field-name", "x" * 65)
    browser.click("button", "Create")
    browser.shows("Not saved.")
    assert browser.text_of("#field-name-fault")
    browser.fill("#field-name", "model-2")
    browser.click("button", "Create")
    browser.shows("model-2 was created.")
    copy = dashboard.server.call("GET", "/v1/jobs/model-2")
    assert copy["metadata"] == {"team": "a"}
    assert copy["executor_config"]["command"] == "echo one"
    assert browser.refused(400) >= 1


def test_saving_keeps_a_job_in_its_set_but_cloning_does_not(dashboard: Dashboard) -> None:
    browser = dashboard.browser
    marks = {"applied_set": "shop", "pruned": True, "intended": ["every_node"]}
    job = {"name": "kept", "schedule": "@every 1h", "script": "true", "disabled": True, **marks}
    dashboard.server.call("POST", "/v1/restore", [job])
    dashboard.open("/edit/kept")
    browser.fill("#field-schedule", "@every 2h")
    browser.click("button", "Save…")
    browser.click("dialog button", "Save")
    browser.shows("kept was changed.", "pruned from set shop")
    dashboard.open("/new?from=kept")
    browser.click("button", "Create")
    browser.shows("kept-copy was created.")
    for name, expected in (("kept", marks), ("kept-copy", marks | {"applied_set": "", "pruned": False})):
        assert dashboard.server.call("GET", f"/v1/jobs/{name}").items() >= expected.items()


def test_change_many_jobs_at_once(dashboard: Dashboard) -> None:
    browser = dashboard.browser
    names = [f"many-{number}" for number in range(8)]
    for name in names:
        dashboard.job(name, schedule="@every 1h", tags={"server": "true:1"})
    dashboard.open("/jobs?q=many-")
    browser.shows("1–8 of 8")
    browser.click('input[aria-label="Select all on this page"]')
    browser.shows("8 jobs selected")
    browser.click(".bulk button", "Disable")
    browser.click("dialog button", "Disable")
    browser.shows("8 jobs disabled.")
    assert all(dashboard.server.call("GET", f"/v1/jobs/{name}")["disabled"] for name in names)
    browser.until("document.querySelectorAll('td .tone-quiet').length >= 8")
    browser.click('input[aria-label="Select many-0"]')
    browser.click(".bulk button", "Run")
    browser.click("dialog button", "Run")
    browser.shows("1 job started.")
    until(lambda: dashboard.server.call("GET", "/v1/jobs/many-0")["success_count"] == 1, 60, "many-0 ran")
    browser.click('input[aria-label="Select all on this page"]')
    browser.click(".bulk button", "Delete")
    browser.click("dialog button", "Delete")
    browser.shows("8 jobs deleted.", "No matching jobs.")


def test_pause_and_resume(dashboard: Dashboard) -> None:
    browser = dashboard.browser
    dashboard.open("/")
    browser.click("button", "Pause scheduling")
    browser.fill("#pause-reason", "moving house")
    browser.click("dialog button", "Pause")
    browser.shows("Scheduling has been paused", "moving house")
    assert dashboard.server.call("GET", "/v1/pause")["paused"]
    browser.click("button", "Resume")
    browser.until("!document.body.innerText.includes('moving house')")
    assert not dashboard.server.call("GET", "/v1/pause")["paused"]


def test_schedule_a_run_and_cancel_it(dashboard: Dashboard) -> None:
    browser = dashboard.browser
    parameters = [{"name": "SIZE", "type": "integer"}, {"name": "COLOUR", "default": "red", "choices": ["red", "blue"]}]
    dashboard.job("later", schedule="@manually", parameters=parameters)
    dashboard.open("/jobs/later")
    browser.click("button", "Run now")  # opens a dialog, because SIZE is required
    browser.put("#run-at", "2035-05-06T07:08:09")
    browser.fill("#run-parameter-SIZE", "3")
    browser.click("#run-parameter-COLOUR option", "blue")
    browser.fill("#run-env", "MORE=yes")
    assert browser.violations() == []
    browser.fill("#run-why", "stocktaking")
    browser.click("dialog button", "Run")
    browser.shows("Due", "stocktaking", "2035")
    assert dashboard.server.call("GET", "/v1/jobs/later/triggers")[0]["env"] == {
        "SIZE": "3",
        "COLOUR": "blue",
        "MORE": "yes",
    }
    browser.click(".list button", "Cancel")
    browser.until("!document.body.innerText.includes('stocktaking')")
    assert dashboard.server.call("GET", "/v1/jobs/later/triggers") == []


def test_a_job_shows_only_its_earliest_delayed_runs(dashboard: Dashboard) -> None:
    dashboard.job("remind", schedule="@manually")
    for year in range(2140, 2038, -1):
        dashboard.server.call("POST", "/v1/jobs/remind/run", {"at": f"{year}-05-06T07:08:09Z"})
    dashboard.open("/jobs/remind")
    dashboard.browser.shows("May 2039", "May 2138", "2 more runs are due later.")
    dashboard.browser.until("!document.body.innerText.includes('May 2139')")


def test_preview_and_run_a_backfill(dashboard: Dashboard) -> None:
    browser = dashboard.browser
    dashboard.job("past", schedule="0 0 * * * *", tags={"server": "true:1"})
    dashboard.open("/jobs/past?tab=runs")
    browser.click("button", "Backfill…")
    browser.put("#backfill-from", "2020-01-01T00:00:00")
    browser.put("#backfill-to", "2020-01-01T02:30:00")
    browser.click("dialog button", "Preview")
    browser.shows("3 runs will start", "1 Jan 2020, 02:00:00")
    assert dashboard.server.call("GET", "/v1/jobs/past")["success_count"] == 0
    browser.click("dialog button", "Start 3 runs")
    browser.shows("3 runs of past will start.", "by a backfill")
    until(lambda: dashboard.server.call("GET", "/v1/jobs/past")["success_count"] == 3, 60, "they ran")


def test_change_a_concurrency_group(dashboard: Dashboard) -> None:
    browser = dashboard.browser
    dashboard.server.call("PUT", "/v1/groups/forklifts", {"max": 1})
    dashboard.job(
        "places", "sleep 600", schedule="@every 1h", tags={"server": "true:1"}, concurrency_groups=["forklifts"]
    )
    run = dashboard.run("places")
    dashboard.open("/groups")
    browser.shows("1 of 1")
    browser.click('button[aria-label="Edit forklifts"]')
    browser.fill("#group-places", "3")
    browser.click("dialog button", "Save")
    browser.shows("Saved forklifts.", "1 of 3")
    assert dashboard.server.call("GET", "/v1/groups/forklifts")["max"] == 3
    dashboard.server.call("POST", f"/v1/jobs/places/executions/{run}/kill")
    browser.shows("0 of 3")
