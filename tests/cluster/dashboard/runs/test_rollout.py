"""A rollout is written in the form and followed on its run's page, and a run is started on chosen nodes."""

from collections.abc import Callable, Generator
from pathlib import Path

import pytest

from tests.cluster.dashboard.conftest import Dashboard
from tests.cluster.dashboard.runs.test_two_runs import evaluate
from tests.support.agents.dialling import KEY, Branch, issue, member
from tests.support.features.browser import Browser
from tests.support.processes import HOST, Agent
from tests.support.waiting import until

pytestmark = pytest.mark.needs("chromium-headless-shell", "chromedriver", "axe.js", "etcd")

NODES = ("web1", "web2", "web3")


@pytest.fixture
def fleet(dashboard: Dashboard, make_agent: Callable[..., Agent], tmp_path: Path) -> Generator[Agent]:
    """A server with three agents that have the tag role=web."""
    server = make_agent(options=[f"--encrypt={KEY}"]).start()
    tokens = {name: issue(server, node=name, tags={"role": "web"}).to_text() for name in NODES}
    agents = [Branch(tmp_path / name, [f"--join-token={token}"]) for name, token in tokens.items()]
    try:
        for agent in agents:
            agent.launch()
        until(lambda: all("version" in member(server, name).get("Tags", ()) for name in NODES), 120, "they connect")
        yield server
    finally:
        dashboard.browser.open("about:blank")
        (tmp_path / "go").touch()
        for agent in agents:
            agent.clean_up()


def shows_progress(browser: Browser, text: str) -> None:
    shown = "document.querySelector('.progress ul')?.innerText.replace(/\\s+/g, ' ').trim()"
    browser.until(f"{shown}?.startsWith('{text}')")


def test_a_rollout_from_the_form_to_its_end(dashboard: Dashboard, fleet: Agent, tmp_path: Path) -> None:
    browser, page = dashboard.browser, f"http://{HOST}:{fleet.port}/ui/#"
    browser.open(f"{page}/groups")
    browser.click("button", "New group")
    browser.fill("#group-name", "patching")
    browser.click("label", "Count on each node")
    dashboard.look("group-form")
    browser.click("dialog button", "Save")
    browser.find("tr", "0 runs, at most 1 on each node")

    command = f'[ "$DKRON_NODE" != web2 ] || {{ until [ -e {tmp_path}/go ]; do sleep 0.1; done; exit 3; }}'
    fleet.job("patch", command, tags={"role": "web"}, concurrency_groups=["patching"])
    browser.open(f"{page}/edit/patch")
    browser.click("summary", "Rollout")
    browser.click("label", "Let the nodes of a run take turns")
    browser.fill("#field-rollout-at_once", "34%")
    browser.fill("#field-rollout-stop_after", "1")
    dashboard.look("rollout-form")
    browser.click("button[type=submit]", "Save")
    browser.click("dialog button", "Save")
    browser.shows("Last runs", "Rollout 34% of the nodes at a time, until 1 node has failed")

    browser.click("button", "Run now")
    shows_progress(browser, "1 done web1 1 running web2 1 waiting web3 for other nodes of the rollout")
    assert browser.violations() == []
    dashboard.look("rollout-running")
    run = browser.script("return location.href")
    browser.open(f"{page}/jobs/patch")
    browser.find(".heading .state", "Running")
    browser.shows("Group patching: 1 on each node; 1 run in progress by patch Last runs")
    dashboard.look("rollout-job")
    browser.open(f"{page}/groups")
    browser.find("tr", "1 run, at most 1 on each node")
    dashboard.look("groups")
    browser.open(run)
    browser.click(".progress a", "web3")
    browser.find(".heading .state", "Waiting")
    dashboard.look("rollout-waiting")
    (tmp_path / "go").touch()
    shows_progress(browser, "1 done web1 1 failed web2 exit code 3 1 skipped web3 the rollout")
    dashboard.look("rollout-stopped")

    browser.open(f"{page}/jobs/patch?dialog=run")
    browser.click(".node-choice label", "web1")
    browser.click(".node-choice label", "web3")
    browser.fill("#run-tags", "role=db")
    browser.click("dialog button", "Run")
    browser.find("dialog [role=alert]", "role=db")
    assert (browser.refused(400), browser.violations()) == (1, [])
    dashboard.look("run-on-nodes")
    browser.fill("#run-tags", "role=web")
    browser.click("dialog button", "Run")
    shows_progress(browser, "2 done web1 web3")
    browser.shows("this run is only on web1, web3 with role=web")
    dashboard.look("ran-on-nodes")

    (tmp_path / "go").unlink()
    fleet.job("check", "true", schedule="", parent_job="patch")  # so that the run is shown on the page of a chain
    browser.open(f"{page}/jobs/patch")
    browser.click("button", "Run now")
    shows_progress(browser, "1 done web1 1 running web2 1 waiting web3")
    browser.find("#chosen-step > header .state", "Running")
    dashboard.look("rollout-in-chain")
    browser.click("button", "End on all nodes")
    browser.click("dialog button", "End")
    browser.until("!document.querySelector('.progress button')")
    browser.find(".progress li", "killed")
    browser.refused(409)

    browser.open(f"{page}/edit/patch")
    browser.click("label", "Let the nodes of a run take turns")
    browser.click("button[type=submit]", "Save")
    browser.click("dialog button", "Save")
    browser.shows("patch was changed.")
    assert fleet.get("/v1/jobs/patch")["rollout"] is None


def test_a_retried_node_counts_once(dashboard: Dashboard) -> None:
    attempts = [("a", 1, {}), ("a", 2, {}), ("b", 1, {}), ("d", 2, {"retry_of": "b"}), ("c", 1, {})]
    executions = [{"node_name": node, "attempt": attempt, **more} for node, attempt, more in attempts]
    dashboard.open("/jobs")
    last = evaluate(dashboard, "views/run/progress.js", "module.lastAttempts(arguments[0])", executions)
    assert [(one["node_name"], one["attempt"]) for one in last] == [("a", 2), ("c", 1), ("d", 2)]
