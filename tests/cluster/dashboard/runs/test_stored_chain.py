"""A stored chain is one entry with one page, and its approval is answered there."""

import pytest

from tests.cluster.dashboard.auth.test_identity_provider import sign_in
from tests.support.agents.dialling import KEY, Branch, issue
from tests.support.forked import dkron
from tests.support.outside.oidc_provider import CLIENT, SECRET, OidcProvider
from tests.support.processes import HOST
from tests.support.waiting import until

pytestmark = pytest.mark.needs("chromium-headless-shell", "chromedriver", "axe.js", "etcd", "oidc-provider")

SITE = """
name: site
schedule: "@manually"
tags: {server: "true:1"}
steps:
  - {name: build, command: echo built}
  - {name: check, command: "echo 'ERROR: a link is broken'; exit 1"}
  - {name: publish, command: echo published}
  - {name: tidy, on: always, command: echo tidied}
"""
PAYOUT = """
name: payout
schedule: "@manually"
steps:
  - name: sum
    tags: {node: till}
    script: printf 'id,sum' > "$RETURN_FILES_DIR/sums.csv"; echo amount=4711 >> "$RETURN_DATA_FILE"
  - name: send
    tags: {node: node1}
    approval: finance
    script: echo "sent $(cat "$PARENT_FILES_DIR/sums.csv")"
"""


def apply(text, origin, tmp_path):
    (tmp_path / "chain.yml").write_text(text)
    dkron("apply", str(tmp_path / "chain.yml"), f"--api={origin}")


def test_a_chain_is_one_entry_with_one_outcome(dashboard, tmp_path):
    browser, server = dashboard.browser, dashboard.server
    apply(SITE, dashboard.origin, tmp_path)
    dashboard.open("/jobs?q=site-")
    browser.shows("chain of 4 steps", "Never ran")
    assert browser.script("return document.querySelectorAll('.jobs tbody tr').length") == 1
    browser.click("[aria-label='Run site']")
    browser.shows("Run of site", "2 of 4 steps succeeded; site-check failed; site-publish is blocked.")
    browser.click(".crumbs a", "site")
    browser.find(".runs tr", "site-check failed")
    browser.find(".heading .state", "Failed")
    browser.find(".chain-step[title='site-publish: blocked']")
    assert browser.violations() == []
    dashboard.look("chain")
    dashboard.open("/jobs?q=site-&status=failed")
    browser.find(".jobs .is", "site-check failed")
    dashboard.look("chain-list")

    dashboard.open("/new?from=site-tidy")
    browser.click("button[type=submit]", "Create")
    browser.shows("site-tidy-copy was created.")
    assert server.call("GET", "/v1/jobs/site-tidy-copy")["chain"] == ""
    dashboard.delete("site-tidy-copy")
    dashboard.open("/chains/site")
    browser.click("summary", "More")
    browser.click("button", "Delete all steps")
    browser.click("dialog button", "Delete")
    browser.shows("4 jobs deleted.")
    dashboard.open("/jobs")
    browser.click("a", "Deleted jobs")
    browser.click("[aria-label='Bring back site']")
    browser.shows("site is back.")
    assert len(server.call("GET", "/v1/jobs?chain=site")) == 4
    for step in ("tidy", "publish", "check", "build"):
        dashboard.delete(f"site-{step}")
    browser.refused(404)


def test_saving_and_disabling_say_that_they_end_a_waiting_run(dashboard):
    browser, server = dashboard.browser, dashboard.server
    dashboard.job("asking", schedule="@manually", approval="runner")
    server.call("POST", "/v1/jobs/asking/run")
    until(lambda: server.call("GET", "/v1/approvals?job=asking"), 60, "the run waits")
    dashboard.open("/jobs/asking")
    browser.shows("each run waits up to 1d for the role runner")
    browser.click("summary", "More")
    browser.click("button", "Disable")
    browser.find("dialog", "This ends 1 waiting run")
    browser.click("dialog button", "Cancel")
    browser.click("a", "Edit")
    browser.fill("#field-executor_config-command", "echo other")
    browser.click("button", "Try it")
    browser.shows("the job needs approval, for which a trial can't wait")
    browser.click("button[type=submit]", "Save")
    browser.find("dialog", "This ends 1 waiting run")
    dashboard.look("save-ends-runs")
    browser.click("dialog button", "Save")
    until(lambda: not server.call("GET", "/v1/approvals?job=asking"), 60, "the run has ended")
    dashboard.delete("asking")


def test_an_approver_signs_in_and_sees_the_file_from_another_node(dashboard, make_agent, tmp_path):
    browser, server = dashboard.browser, make_agent(options=[f"--encrypt={KEY}"]).start()
    origin = f"http://{HOST}:{server.port}"
    till = Branch(tmp_path / "till", [f"--join-token={issue(server, node='till').to_text()}"])
    try:
        till.launch()
        role = {"level": "viewer", "jobs": ["payout-*"], "output": True, "groups": ["accounts"]}
        assert server.call("PUT", "/v1/roles/finance", role).status == 201
        until(
            lambda: any(node["name"] == "till" and node["version"] for node in server.get("/v1/nodes")), 60, "it joins"
        )
        apply(PAYOUT, origin, tmp_path)
        server.run("payout-sum")
        until(lambda: server.get("/v1/approvals"), 60, "the second step waits")
        with OidcProvider(tmp_path, origin, {"anna": ["accounts"]}) as provider:
            server.kill()
            server.options += [
                f"--public-url={origin}",
                f"--oidc-issuer={provider.issuer}",
                "--oidc-name=Example",
                f"--oidc-client-id={CLIENT}",
                f"--oidc-client-secret={SECRET}",
                "--sign-in-admins=ops",
            ]
            server.start()
            browser.open(f"{origin}/ui/")
            sign_in(browser, "anna")
            browser.find("[aria-label='Waiting for your approval']", "payout-send")
            browser.complaints()  # The provider's pages ask for fonts from another site.
            dashboard.look("overview-approval")
            browser.click("a", "Jobs")
            browser.click("a", "payout")
            browser.click("a", "Approve or reject")
            browser.shows("payout-send needs approval", "4711", "sums.csv from payout-sum")
            assert "Running" not in browser.text()
            assert browser.violations() == []
            dashboard.look("chain-approval")
            assert browser.download("[aria-label='Download sums.csv']") == ("sums.csv", "id,sum")
            browser.click("button", "Approve")
            browser.shows("2 of 2 steps succeeded.", "on node1", "sent id,sum")
            browser.open("about:blank")
    finally:
        till.clean_up()
