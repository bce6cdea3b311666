"""What administrators do: add a machine and stop it or shut it out, change the settings, and make a link."""

import pytest

from tests.support.agents.dialling import KEY, Branch, issue, member
from tests.support.processes import HOST
from tests.support.waiting import until

pytestmark = pytest.mark.needs("chromium-headless-shell", "chromedriver", "axe.js", "etcd")


def test_a_machine_is_added_and_revoked(dashboard, make_agent, tmp_path):
    browser, server = dashboard.browser, make_agent(options=[f"--encrypt={KEY}"]).start()
    page = f"http://{HOST}:{server.port}/ui/#"
    browser.open(f"{page}/nodes")
    browser.click("button", "Add a machine")
    browser.fill("#field-node", "shop")
    browser.fill("#field-tags", "role=till")
    browser.fill("#field-url", f"http://{HOST}:{server.rpc_port}")
    browser.click("label", "Install it as a service")
    assert browser.violations() == []
    dashboard.look("add-machine")
    browser.click("button", "Show the command")
    program, command, *options = browser.text_of("dialog pre").split()
    assert (program, command, "dkron token" in browser.text()) == ("dkron", "agent", False)
    dashboard.look("join-command")
    branch = Branch(tmp_path / "branch", options)
    try:
        branch.launch()
        browser.click("button", "Done")
        browser.find("tr", "role=till")
        until(lambda: member(server, "shop")["statusText"] == "alive", 60, "it has joined")

        browser.open(f"{page}/access/tokens")
        browser.shows("Join token for the machine shop, with role=till")
        dashboard.look("join-token")
        browser.click("td button", "Revoke")
        browser.shows("Those that have joined keep running jobs.")
        dashboard.look("revoke-token")
        browser.click("dialog a", "shop")
        browser.click("summary", "More")
        browser.click("button", "Revoke…")
        browser.click("dialog button", "Revoke")
        browser.find(".heading .state", "Revoked")
        assert "Drain" not in browser.text()
        assert member(server, "shop")["statusText"] == "left"
        dashboard.look("revoked")
    finally:
        browser.open("about:blank")
        branch.clean_up()


def test_a_node_is_stopped_and_removed(dashboard, make_agent, tmp_path):
    browser, server = dashboard.browser, make_agent(options=[f"--encrypt={KEY}"]).start()
    till = Branch(tmp_path / "till", [f"--join-token={issue(server, node='till').to_text()}"])
    try:
        till.launch()
        until(lambda: "version" in member(server, "till").get("Tags", ()), 60, "it has connected")
        browser.open(f"http://{HOST}:{server.port}/ui/#/nodes/till")
        browser.click("summary", "More")
        browser.click("button", "Stop…")
        dashboard.look("stop")
        browser.click("dialog button", "Stop")
        browser.find(".heading .state", "Left", within=60)
        browser.click("summary", "More")
        browser.click("button", "Remove…")
        dashboard.look("remove")
        browser.click("dialog button", "Remove")
        browser.find(".heading .state", "Removed")
        dashboard.look("removed")
    finally:
        browser.open("about:blank")
        till.clean_up()


def test_the_cluster_gets_a_variable_and_a_job_a_link(dashboard):
    browser, server = dashboard.browser, dashboard.server
    before = server.call("GET", "/v1/settings")
    dashboard.open("/cluster")
    browser.click("button", "Add a variable")
    browser.fill("#field-env-0-name", "STAGE")
    browser.fill("#field-env-0-value", "test")
    dashboard.look("cluster-settings")
    browser.click("button", "Save")
    browser.shows("Saved the settings.")
    assert server.call("GET", "/v1/settings")["env"] == {"STAGE": "test"}
    server.call("PUT", "/v1/settings", {"env": before["env"]})

    dashboard.job("linked", schedule="@manually")
    dashboard.open("/jobs/linked?dialog=link")
    browser.click("dialog button", "Create")
    server.call("POST", browser.text_of("dialog pre").removeprefix(dashboard.origin))
    dashboard.look("link")
    browser.click("button", "Done")
    browser.find(".last-runs", "Succeeded")
    browser.click("summary", "More")
    browser.click("button", "Clear its history")
    browser.click("dialog button", "Delete")
    browser.find(".last-runs", "No runs yet.")
    dashboard.delete("linked")
