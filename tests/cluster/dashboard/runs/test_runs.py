"""Runs: their lists, the page of one run, and its output."""

from datetime import UTC, datetime, timedelta
from typing import Any

import pytest
from selenium.webdriver.common.action_chains import ActionChains

from tests.cluster.dashboard.conftest import Dashboard
from tests.support.features.browser import PHONE, WIDE, Browser
from tests.support.waiting import until

pytestmark = pytest.mark.needs("chromium-headless-shell", "chromedriver", "axe.js", "etcd")

ONE_NODE = {"server": "true:1"}
FROM_END = """
const terminal = document.querySelector('.terminal');
return terminal.scrollHeight - terminal.clientHeight - terminal.scrollTop;
"""
SCROLL_UP_AS_OUTPUT_ARRIVES = """
import(new URL('output/terminal.js', document.querySelector('script[type=module]').src)).then(({ Terminal }) => {
  const show = Terminal.prototype.show;
  Terminal.prototype.show = function (...all) {
    Terminal.prototype.show = show;
    this.element.scrollTop -= 400;
    this.show(...all);
  };
});
"""
"""Scrolls at the worst time: the page draws new lines before it gets the event."""


def ended(dashboard: Dashboard, job: str, count: int = 1) -> list[dict[str, Any]]:
    """Wait until a job has this many executions that have ended, and return them."""

    def found() -> list[dict[str, Any]] | None:
        executions = dashboard.server.call("GET", f"/v1/jobs/{job}/executions?skipped=true")
        return executions if len([one for one in executions if one["finished_at"]]) >= count else None

    return until(found, 60, f"{count} executions of {job} have ended")


def address(browser: Browser) -> str:
    return browser.script("return location.hash")


def test_a_row_opens_its_run(dashboard: Dashboard) -> None:
    browser = dashboard.browser
    dashboard.job("row", "echo first; echo 'ERROR: no space'; exit 7", schedule="@manually", tags=ONE_NODE)
    dashboard.run("row")
    (run,) = ended(dashboard, "row")
    dashboard.open("/runs?job=row")
    browser.shows("ERROR: no space", "exit code 7")
    assert browser.violations() == []
    reason = browser.find(".table td:last-child", "ERROR: no space")
    ActionChains(browser.driver).move_to_element(reason).click().perform()
    browser.shows("Output", "first", "Run of row")
    assert address(browser) == f"#/jobs/row/executions/{run['id']}"
    dashboard.open("/runs?job=row")
    browser.click(".table td a", run["node_name"])
    browser.shows("Jobs that can run here")
    dashboard.open("/runs?job=row")
    browser.click(".table td a", "row")
    browser.shows("Next runs")


def test_attempts_of_a_run_stand_together(dashboard: Dashboard) -> None:
    browser = dashboard.browser
    command = 'test "$DKRON_ATTEMPT" = 2 || { echo refused; exit 1; }; echo accepted'
    dashboard.job("again", command, schedule="@manually", tags=ONE_NODE, retries=1, retry={"initial": "1s"})
    dashboard.run("again")
    ended(dashboard, "again", 2)
    dashboard.open("/runs?job=again")
    browser.shows("attempt 2", "attempt 1", "refused", "accepted")
    assert browser.script("return document.querySelectorAll('.table tbody').length") == 1
    assert browser.text_of("tr.again .state.tone-quiet") == "Failed"
    browser.click("a.opens", "attempt 1")
    browser.shows("Attempts and nodes of this run", "refused", "the job works again")
    assert browser.violations() == []
    browser.find(".list.runs li", "Attempt 2 on", within=30)
    assert "accepted" in browser.text_of(".list.runs li"), "the list says how each attempt ended"
    browser.click(".runs a", "Attempt 2")
    browser.shows("accepted")
    dashboard.open("/jobs/again")
    browser.shows("attempt 2 on", "attempt 1 on")


def test_the_period_is_in_the_address(dashboard: Dashboard) -> None:
    browser = dashboard.browser
    dashboard.job("dated", schedule="@manually")
    now = datetime.now(UTC).replace(microsecond=0)
    past: list[dict[str, Any]] = []
    for hours, delay in ((2, 90), (30, 0)):
        due = now - timedelta(hours=hours)
        begun = due + timedelta(seconds=delay)
        past.append(
            {
                "group": int(due.timestamp()) * 10**9, "node_name": dashboard.server.name, "state": "success",
                "started_at": begun.isoformat(), "finished_at": begun.isoformat(), "output": f"{hours} hours ago",
            }
        )  # fmt: skip
    dashboard.server.call("POST", "/v1/jobs/dated/executions", past)
    dashboard.open("/runs?job=dated&hours=24")  # as in version 0.1
    browser.shows("2 hours ago")
    assert address(browser) == "#/runs?job=dated&time=24h"
    assert "30 hours ago" not in browser.text()
    browser.click('select[aria-label="Time"] option', "Last 7 days")
    browser.shows("2 hours ago", "30 hours ago")
    assert "time=7d" in address(browser)
    browser.click("button", "More filters")
    browser.click('select[aria-label="Start delay"] option', "Started 1 min late or more")
    browser.until("!document.body.innerText.includes('30 hours ago')")
    browser.shows("2 hours ago", "Start delay", "1 min 30 s")
    for view in ("/jobs/dated?tab=runs&time=1h", f"/nodes/{dashboard.server.name}?time=1h", "/notifications?time=1h"):
        dashboard.open(view)
        assert browser.find('select[aria-label="Time"]').get_attribute("value") == "1h"
        browser.until("!document.body.innerText.includes('hours ago')")


def test_a_run_shows_the_command_that_it_ran(dashboard: Dashboard) -> None:
    browser = dashboard.browser
    dashboard.job("renamed", "echo before", displayname="Rename files", schedule="@manually", tags=ONE_NODE)
    run = dashboard.run("renamed")
    ended(dashboard, "renamed")
    dashboard.open(f"/jobs/renamed/executions/{run}")
    browser.shows("Run of Rename files", "Command echo before")
    assert "Changed since" not in browser.text()
    dashboard.server.call("PATCH", "/v1/jobs/renamed", {"schedule": "@yearly"})
    browser.shows("Command echo before Changed since schedule Started")
    config = {"executor_config": {"shell": "true", "command": "echo after"}, "schedule": "@manually"}
    dashboard.server.call("PATCH", "/v1/jobs/renamed", config)
    dashboard.open("/")
    dashboard.open(f"/jobs/renamed/executions/{run}")
    browser.shows("Command echo before Changed since command Started")
    browser.click("dd a", "renamed")
    browser.shows("Next runs")


def test_a_new_run_leads_to_its_output(dashboard: Dashboard) -> None:
    browser = dashboard.browser
    command = "echo begun; until [ -e $STOP ]; do sleep 0.1; done; echo over"
    stop = dashboard.cluster.folder / "stop-queued"
    command = command.replace("$STOP", str(stop))
    dashboard.job("queued", command, schedule="@manually", tags=ONE_NODE, concurrency="queue")
    dashboard.open("/jobs/queued")
    browser.click("button", "Run now")
    browser.shows("Run of queued", "begun", "Running")
    first = address(browser)
    dashboard.open("/jobs/queued")
    browser.click("button", "Run now")
    browser.shows("Waiting for an earlier run", "Earlier run")
    assert address(browser) != first
    dashboard.open("/jobs?q=queued")
    browser.shows("Running")
    browser.driver.back()
    browser.shows("Waiting for an earlier run")
    stop.touch()
    browser.shows("begun", "over", "Succeeded")
    assert address(browser) != first


def test_the_dialog_says_when_the_job_will_run(dashboard: Dashboard) -> None:
    browser = dashboard.browser
    dashboard.job("dialog", "echo $COLOUR", schedule="@manually", tags=ONE_NODE)
    dashboard.open("/jobs/dialog")
    browser.click("button", "Run with options…")
    browser.shows("Runs now.")
    browser.put("#run-at", "2035-05-06T07:08:09")
    browser.shows("Runs on 6 May 2035, 07:08:09, in")
    browser.put("#run-at", "")
    browser.fill("#run-env", "COLOUR=blue")
    browser.click("dialog button", "Run")
    browser.shows("Run of dialog", "blue", "COLOUR=blue")


def test_output_opens_at_its_end(dashboard: Dashboard) -> None:
    browser = dashboard.browser
    words = "a long line that has to be wrapped because it says more than fits into the width of the page; "
    command = f"for i in $(seq 300); do echo \"$i: {words * 4}\"; done; echo 'the end'"
    dashboard.job("wrapped", command, schedule="@manually", tags=ONE_NODE)
    run = dashboard.run("wrapped")
    ended(dashboard, "wrapped")
    try:
        for size in (WIDE, PHONE):
            browser.open("about:blank")
            browser.size(*size)
            dashboard.open(f"/jobs/wrapped/executions/{run}")
            browser.shows("the end", "complete")
            until(lambda: abs(browser.script(FROM_END)) <= 1, 10, f"the end is shown at {size}")
    finally:
        browser.size(*WIDE)
    until(lambda: abs(browser.script(FROM_END)) <= 1, 10, "the end is still shown after the page has become wider")


@pytest.mark.full
def test_live_output_is_followed_until_the_reader_scrolls(dashboard: Dashboard) -> None:
    browser = dashboard.browser
    command = (
        "i=5000; seq -f 'line %g' $i; while :; do i=$((i+1)); echo line $i; [ $((i % 50)) = 0 ] && sleep 0.6; done"
    )
    dashboard.job("fast", command, schedule="@manually", tags=ONE_NODE)
    run = dashboard.run("fast")
    dashboard.open(f"/jobs/fast/executions/{run}")
    browser.until("document.querySelectorAll('.terminal .line').length >= 5000")
    last = "document.querySelector('.terminal .line:last-child').textContent"
    for _ in range(2):  # more lines arrive, and the first ones are removed
        seen = browser.script(f"return {last}")
        browser.until(f"{last} !== '{seen}'")
        until(lambda: abs(browser.script(FROM_END)) <= 24, 10, "the end is shown")
    browser.script(SCROLL_UP_AS_OUTPUT_ARRIVES)
    until(lambda: browser.script(FROM_END) > 1000, 30, "the lines in view stay")
    browser.click('button[aria-label="Jump to end"]')
    until(lambda: abs(browser.script(FROM_END)) <= 24, 10, "the end is shown again")
    dashboard.server.call("POST", f"/v1/jobs/fast/executions/{run}/kill")
    browser.shows("Killed", "complete")
    assert "tone-quiet" in browser.find(".heading .state", "Killed").get_attribute("class")


def test_states_of_checks_and_jobs(dashboard: Dashboard) -> None:
    browser = dashboard.browser
    results = {"OK": "tone-good", "Warning": "tone-warn", "Critical": "tone-bad", "Unknown": "tone-quiet"}
    for code, word in enumerate(results):
        name = f"check-{word.lower()}"
        config = {"shell": "true", "command": f"echo {word}; exit {code}", "exit_codes": "nagios"}
        dashboard.job(name, schedule="@manually", tags=ONE_NODE, executor_config=config)
        dashboard.run(name)
        ended(dashboard, name)
    dashboard.job("check-away", schedule="@manually", tags={"gpu": "yes"}, wait_for_target="1h")
    dashboard.server.call("POST", "/v1/jobs/check-away/run")
    dashboard.job("check-off", schedule="@hourly", disabled=True)
    results |= {"Waiting": "tone-quiet", "Disabled": "tone-quiet"}
    dashboard.open("/jobs?q=check-")
    for word, tone in results.items():
        browser.find(f"td .state.{tone}", word)
    dashboard.open("/runs")
    for word in ("OK", "Warning", "Critical", "Unknown"):
        browser.find(f"td .state.{results[word]}", word)
    dashboard.open("/jobs/check-off")
    browser.shows("Disabled")
    assert browser.text_of(".heading").lower().count("disabled") == 1
    dashboard.delete("check-away")
