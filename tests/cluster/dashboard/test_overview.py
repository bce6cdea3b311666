"""The overview: what is still broken, one period for everything, what runs, and the first job."""

import shlex
import subprocess
from collections.abc import Callable, Generator
from datetime import UTC, datetime

import pytest
from selenium.webdriver.common.action_chains import ActionChains

from tests.cluster.dashboard.conftest import Dashboard
from tests.support.features.browser import PHONE, WIDE
from tests.support.processes import HOST, Agent
from tests.support.waiting import until

pytestmark = pytest.mark.needs("chromium-headless-shell", "chromedriver", "axe.js", "etcd")

Server = tuple[Agent, str]
USUAL = """
const parse = JSON.parse;
JSON.parse = (...all) => {
  const found = parse(...all);
  for (const run of found?.runs ?? []) run.usual_seconds = run.job_name === 'slow' ? 640 : 0.1;
  return found;
};
"""
"""Says how long runs usually take, which the server only knows after several."""


@pytest.fixture
def server(dashboard: Dashboard, make_agent: Callable[..., Agent]) -> Generator[Server]:
    """A server of its own, and the address of its dashboard up to the `#`."""
    agent = make_agent().start()
    yield agent, f"http://{HOST}:{agent.port}/ui/#"
    browser = dashboard.browser
    browser.size(*WIDE)
    browser.open("about:blank")
    assert browser.complaints() == []


def ran(agent: Agent, name: str, command: str) -> None:
    """Create a job and wait until a run of it has ended."""
    agent.job(name, command, schedule="@manually")
    agent.ended(name, agent.run(name))


@pytest.mark.full
def test_a_job_that_works_again_leaves_the_broken_ones(dashboard: Dashboard, server: Server) -> None:
    browser, (agent, page) = dashboard.browser, server
    ran(agent, "import", "echo starting; echo 'ERROR: no prices'; exit 3")
    browser.open(f"{page}/")
    browser.shows("1 job needs attention", "Failing import ERROR: no prices")
    assert browser.violations() == []
    agent.change("import", executor_config={"shell": "true", "command": "true"})
    browser.click(".troubles button", "Run again")
    browser.shows("Run of import", "Succeeded")
    browser.driver.back()
    browser.shows("Healthy", "No job is broken.", "1 job failed and works again")
    assert "ERROR: no prices" not in browser.text(), "recovered jobs are folded"
    browser.click(".recovered summary")
    browser.shows("ERROR: no prices", "recovered")
    red = browser.script("return [...document.querySelectorAll('#main .tone-bad')].map((one) => one.innerText)")
    assert red == []
    assert browser.violations() == []


def test_a_whole_row_opens_the_run(dashboard: Dashboard, server: Server) -> None:
    browser, (agent, page) = dashboard.browser, server
    ran(agent, "import", "echo 'ERROR: no prices'; exit 3")
    browser.open(f"{page}/")
    ActionChains(browser.driver).click(browser.find(".troubles .state", "Failing")).perform()
    run = agent.executions("import")[0]["id"]
    browser.until(f"location.hash === '#/jobs/import/executions/{run}'")


@pytest.mark.full
def test_a_job_without_a_node_is_broken_also_after_a_restart(dashboard: Dashboard, server: Server) -> None:
    browser, (agent, page) = dashboard.browser, server
    agent.job("skipped", "true", schedule="@every 1s", tags={"gpu": "yes"})
    agent.job("waiting", "true", schedule="@every 1s", tags={"gpu": "yes"}, wait_for_target="2s")
    browser.open(f"{page}/")
    browser.shows("2 jobs need attention", "Didn’t run skipped no live node has the job’s tags", "Didn’t run waiting")
    browser.open("about:blank")
    agent.terminate()
    agent.start()
    browser.open(f"{page}/")
    browser.shows("2 jobs need attention", "Didn’t run skipped no live node has the job’s tags", "Didn’t run waiting")


def test_counts_agree_with_their_lists(dashboard: Dashboard, server: Server) -> None:
    browser, (agent, page) = dashboard.browser, server
    for name, command in {"good": "true", "also-good": "true", "bad": "exit 1", "mixed": "exit 1"}.items():
        ran(agent, name, command)
    agent.change("mixed", executor_config={"shell": "true", "command": "true"})
    agent.ended("mixed", agent.run("mixed"))
    agent.job("long", "sleep 600", schedule="@manually")
    agent.run("long")
    agent.job("nowhere", "true", schedule="@manually", tags={"gpu": "yes"})
    agent.run("nowhere")
    expected = {"failed": 2, "missed": 1, "succeeded": 3, "in progress": 1, "jobs": 6, "jobs need attention": 2}
    links = "[...document.querySelectorAll('.counts a, .broken .aside a')]"
    counts = f"{links}.map((one) => [...one.innerText.split(/ (.*)/, 2), one.hash])"

    def shown() -> dict[str, int]:
        return {label: int(figure) for figure, label, _ in browser.script(f"return {counts}")}

    browser.open(f"{page}/")
    until(lambda: shown() == expected, 60, "the line counts all runs")
    for figure, label, address in browser.script(f"return {counts}"):
        browser.open(f"{page}{address.removeprefix('#')}")
        rows = "document.querySelectorAll('#main tbody tr').length"
        until(lambda: browser.script(f"return {rows}") == int(figure), 30, f"{label}: {address} lists {figure}")  # noqa: B023


def test_the_period_is_dragged_on_the_chart_and_kept_by_the_navigation(dashboard: Dashboard, server: Server) -> None:
    browser, (agent, page) = dashboard.browser, server
    ran(agent, "good", "true")
    browser.open(f"{page}/")
    browser.find("svg.bars a")
    browser.shows("1 succeeded")
    chart = browser.find("svg.bars")
    part = chart.size["width"] // 8
    drag = ActionChains(browser.driver).move_to_element(chart).click_and_hold()
    drag.move_by_offset(-part, 0).move_by_offset(-part, 0).release().perform()
    browser.shows("0 succeeded")
    chosen = browser.script("return location.hash")
    assert ".." in chosen
    assert browser.script("return document.querySelector('[aria-label=Time]').value") == "other"
    time = chosen.partition("?")[2]
    assert f"#/runs?{time}" == browser.script("return document.querySelector('.nav a[href*=runs]').hash")
    browser.driver.back()
    browser.shows("1 succeeded")
    browser.click("svg.bars a")
    browser.until("location.hash.startsWith('#/runs?time=')")


def test_ticks_are_round_and_do_not_overlap(dashboard: Dashboard, server: Server) -> None:
    browser, (agent, page) = dashboard.browser, server
    # Shortly before a fire, the axis of the next runs has a tick for each minute or two.
    agent.job("nightly", "true", schedule=f"0 0 {(datetime.now(UTC).hour + 12) % 24} * * *", timezone="UTC")
    overlaps = """
        return [...document.querySelectorAll('.ticks')].flatMap((axis) => {
          const seen = [...axis.children].filter((one) => one.checkVisibility());
          const boxes = seen.map((one) => one.getBoundingClientRect());
          return boxes.slice(1).filter((box, index) => box.left < boxes[index].right || box.right > innerWidth);
        }).length"""
    for size in (WIDE, PHONE):
        browser.size(*size)
        for time in ("1h", "24h", "night", "yesterday", "7d", "2026-01-01T00:00Z..2026-12-01T00:00Z"):
            browser.open(f"{page}/?time={time}")
            browser.find(".bars-area .ticks span")
            choice = {"24h": ""}.get(time, "other" if ".." in time else time)
            browser.until(f"document.querySelector('[aria-label=Time]').value === '{choice}'")
            assert browser.script(overlaps) == 0, (size, time)
            labels = browser.script("return [...document.querySelectorAll('.ticks span')].map((one) => one.innerText)")
            assert all(label.endswith(("0", "5", "now")) for label in labels if ":" in label), labels


def test_fires_are_not_counted_down_while_scheduling_is_paused(dashboard: Dashboard, server: Server) -> None:
    browser, (agent, page) = dashboard.browser, server
    agent.job("hourly", "true", schedule="@every 1h")
    browser.open(f"{page}/")
    browser.shows("Next runs", "hourly in ")
    browser.click("button", "Pause scheduling")
    browser.click("dialog button", "Pause")
    browser.shows("Scheduling is paused: no scheduled run starts until you resume it.", "Scheduling has been paused")
    assert "hourly in " not in browser.text()
    agent.job("often", "true", schedule="@every 1s", notify={"level": "urgent"})
    until(lambda: agent.get("/v1/jobs/often/executions?status=skipped"), 60, "a fire is skipped")
    browser.click("button", "Resume")
    browser.shows("The pause has skipped", "often was due on", "It is urgent.")
    browser.click("dialog button", "Close")
    browser.shows("hourly in ")


def test_nothing_is_called_well_while_the_server_is_down(dashboard: Dashboard, server: Server) -> None:
    browser, (agent, page) = dashboard.browser, server
    ran(agent, "good", "true")
    browser.open(f"{page}/")
    browser.shows("Healthy", "1 succeeded")
    agent.kill()
    browser.shows("Can’t reach this server.", "Status unknown", "No job was broken.")
    text = browser.text()
    assert not [claim for claim in ("Healthy", "Nothing is running", "in progress") if claim in text]
    for view in ("/jobs", "/runs", "/jobs/good", "/nodes"):
        browser.script(f"location.hash = '#{view}'")
        browser.shows("This server can’t be reached.")
        assert "fetch" not in browser.text()
    browser.open("about:blank")
    browser.complaints()  # while the server was stopped


def test_the_first_job_with_a_button_or_with_curl(dashboard: Dashboard, server: Server) -> None:
    browser, (agent, page) = dashboard.browser, server
    browser.open(f"{page}/")
    browser.shows("Create your first job", "Or from a shell")
    assert browser.violations() == []
    command = browser.text_of("pre").replace("\\\n", " ")
    subprocess.run(shlex.split(command), check=True, capture_output=True)
    assert agent.get("/v1/jobs/hello")["schedule"] == "@every 1m"
    browser.shows("1 job", "Next runs")
    agent.call("DELETE", "/v1/jobs/hello")
    browser.click("button", "Create your first job")
    browser.until("location.hash === '#/jobs/hello'")
    agent.ended("hello", agent.run("hello"))


def test_the_first_row_is_on_the_first_screen_of_a_phone(dashboard: Dashboard, server: Server) -> None:
    browser, (agent, page) = dashboard.browser, server
    ran(agent, "bad", "exit 1")
    browser.size(*PHONE)
    browser.open(f"{page}/")
    row = browser.find(".troubles li", "bad")
    assert row.rect["y"] + row.rect["height"] < PHONE[1]
    assert browser.script("return document.documentElement.scrollWidth") <= PHONE[0]
    assert browser.violations() == []


def test_the_time_that_runs_should_still_take(dashboard: Dashboard, server: Server) -> None:
    browser, (agent, page) = dashboard.browser, server
    for name in ("quick", "slow"):
        agent.job(name, "sleep 600", schedule="@manually")
        agent.run(name)
    script = browser.command("Page.addScriptToEvaluateOnNewDocument", {"source": USUAL})
    try:
        browser.open(f"{page}/")
        browser.shows("slow node1, for", "about 10 min left", "s longer than usual")
        assert browser.violations() == []
    finally:
        browser.command("Page.removeScriptToEvaluateOnNewDocument", script)
