"""An open page follows the cluster, or says that it can't, and its summaries agree with their details."""

import signal
from pathlib import Path

import pytest

from tests.cluster.dashboard.conftest import Dashboard
from tests.support.agents import showcase
from tests.support.agents.cluster import Cluster

pytestmark = pytest.mark.needs("chromium-headless-shell", "chromedriver", "axe.js", "etcd")


def test_a_node_dies_and_the_server_freezes(dashboard: Dashboard, tmp_path: Path) -> None:
    browser = dashboard.browser
    cluster = Cluster(tmp_path, servers=1, agents=1)
    try:
        cluster.start()
        own = Dashboard(browser, cluster, cluster.any())
        own.open("/nodes/a1")
        browser.find(".heading .state", "Alive")
        cluster.agents[0].kill()
        browser.find(".heading .state", "Down", within=90)

        own.open("/nodes")
        browser.shows("Scheduling up to date")
        own.server.signal(signal.SIGSTOP)
        try:
            browser.click(".nav a", "Overview")
            browser.shows("Can’t reach this server.", "Status unknown")
            browser.until("!document.querySelector('.loading')")  # the view's own requests have ended, too
        finally:
            own.server.signal(signal.SIGCONT)
        browser.shows("1 node is down")
        assert "reach this server" not in browser.text()
    finally:
        browser.open("about:blank")
        cluster.clean_up()
    browser.complaints()  # while the server was frozen


def test_a_failure_is_summed_up_as_it_was(dashboard: Dashboard) -> None:
    browser, server = dashboard.browser, dashboard.server
    command = r"printf '\033[?25l\033[2KERROR no quota\n'; seq -f 'removing %g' 9; echo cleanup done; exit 1"
    config = {"shell": "true", "command": command, "cwd": "/tmp", "timeout": "90s", "env": '{"REGION": "north"}'}
    fields = {"schedule": "@manually", "tags": {"server": "true:1"}, "expires_at": "2099-06-15T12:00:00Z"}
    dashboard.job("quota", executor_config=config, **fields)
    server.call("POST", "/v1/jobs/quota/rename", {"name": "quotas"})
    run = showcase.run(server, "quotas")
    server.call("POST", "/v1/jobs/quotas/acknowledgement", {"name": "bob"})

    dashboard.open("/")
    browser.find(".broken .why", "ERROR no quota")
    browser.find('.broken [aria-label="Silence quotas"]')
    dashboard.open("/jobs/quotas")
    browser.shows("Directory /tmp", "Variables REGION=north", "Timeout 90s", "Not after 15 Jun 2099")
    browser.click('[aria-label="Silence quotas"]')
    browser.click("dialog button", "Silence")
    browser.until("!document.querySelector('[aria-label=\"Silence quotas\"]')")
    browser.click("a", "Changes")
    browser.shows("Renamed by someone", "From quota to quotas.", "Created by someone")
    assert browser.text().count("Renamed by") == 1

    dashboard.open(f"/jobs/quotas/runs/{run['run_id']}?line=2")
    browser.find(".terminal .line", "cleanup done")
    assert browser.script("return location.hash") == f"#/jobs/quotas/executions/{run['id']}?line=2"
    assert browser.text_of(".terminal .text") == "ERROR no quota"
    dashboard.delete("quotas")
