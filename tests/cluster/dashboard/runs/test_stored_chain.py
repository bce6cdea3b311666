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
RELEASE = """
name: release
approval: runner
tags: {server: "true:1"}
steps:
  - {name: build, command: echo built}
  - name: deploy
    tags: null
    every_node: true
    command: test -e FOLDER/mended || mkdir FOLDER/room || { echo the disk is full; exit 1; }
  - {name: announce, timeout: 2m, command: "until test -e FOLDER/announced; do sleep 0.2; done"}
  - {name: undo, on: failure, tags: null, every_node: true, command: echo undone}
  - {name: unlock, on: always, command: echo unlocked}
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
    browser.click("button", "Delete…")
    browser.find("dialog", "This also deletes its 4 steps.")
    browser.click("dialog button", "Delete")
    browser.shows("site was deleted.")
    dashboard.open("/deleted?q=site")
    browser.shows("chain of 4 steps")
    assert "site-tidy\n" not in browser.text()
    browser.click("[aria-label='Bring back site']")
    browser.shows("site is back.")
    assert len(server.call("GET", "/v1/jobs?chain=site")) == 4
    dashboard.delete("site")
    browser.refused(404)


def test_disable_in_the_list_and_enable_on_its_page(dashboard, tmp_path):
    browser, server = dashboard.browser, dashboard.server
    apply(SITE.replace("name: site", "name: turned"), dashboard.origin, tmp_path)

    def list_disabled():
        return [job["name"] for job in server.call("GET", "/v1/jobs?q=turned&disabled=true")]

    # A folder also has the steps.
    for view, count in (("/jobs?q=turned", "1 job"), ("/jobs?q=turned&by=owner&none=true", "5 jobs")):
        dashboard.open(view)
        browser.click("[aria-label='Select all on this page']")
        browser.shows(f"{count} selected")
        browser.click(".bulk button", "Disable")
        browser.click("dialog button", "Disable")
        browser.find(".jobs .is", "Disabled")
        assert list_disabled() == ["turned"]
        browser.click(".jobs a.name", "turned")
        browser.find(".heading .state", "Disabled")
        browser.click("summary", "More")
        browser.click("button", "Enable")
        browser.find(".heading .state", "Never ran")
        assert list_disabled() == []
    dashboard.delete("turned")


def test_each_form_has_its_own_fields(dashboard, tmp_path):
    browser, server = dashboard.browser, dashboard.server
    apply(SITE.replace("name: site", "name: edited").replace("@manually", "@yearly"), dashboard.origin, tmp_path)
    fields = {"schedule", "concurrency", "disabled", "executor_config-command", "tags", "retries"}
    of_work = {"executor_config-command", "tags", "retries"}
    for name, field, value, offered in (
        ("edited", "schedule", "@monthly", fields - of_work),
        ("edited-build", "executor_config-command", "echo first", of_work),
        ("edited-check", "executor_config-command", "echo second", fields - {"schedule"}),
    ):
        before = server.call("GET", f"/v1/jobs/{name}")
        dashboard.open(f"/edit/{name}")
        browser.shows(f"Edit {name}")
        browser.fill(f"#field-{field}", value)
        assert {
            each for each in fields if browser.script(f"return !!document.getElementById('field-{each}')")
        } == offered
        browser.click("button[type=submit]", "Save")
        browser.click("dialog button", "Save")
        browser.shows(f"{name} was changed.")
        after = server.call("GET", f"/v1/jobs/{name}")
        assert {key for key in after if after[key] != before[key]} - {"updated_at", "next"} == {field.partition("-")[0]}
    assert server.call("GET", "/v1/jobs/edited")["unfinished_steps"] == []
    dashboard.delete("edited")


def test_a_run_is_approved_repeated_on_chosen_nodes_and_deleted_by_force(dashboard, tmp_path):
    browser, server = dashboard.browser, dashboard.server
    apply(RELEASE.replace("FOLDER", str(tmp_path)), dashboard.origin, tmp_path)
    dashboard.open("/jobs/release")
    browser.click("button", "Run now")
    browser.find(".chain-result", "Waits for approval")
    dashboard.open("/jobs?q=release")
    browser.find(".jobs .is", "Needs approval")
    browser.click(".jobs a.name", "release")
    browser.click("a", "Approve or reject")
    browser.click("button", "Approve")
    browser.find(".chain-result", "release-deploy did not succeed")

    (failed,) = server.call("GET", "/v1/jobs/release/executions")
    dashboard.open(f"/jobs/release/executions/{failed['id']}")  # as alerts link to it
    browser.find(".terminal", "the disk is full")
    assert "/chain/" in browser.script("return location.hash")
    assert browser.violations() == []
    dashboard.look("chain-failed")
    (tmp_path / "mended").touch()
    browser.click(".heading button", "Run again")
    browser.find("dialog", "but then release-undo ran there")
    kept = browser.script("return [...document.querySelectorAll('dialog dd')].map((one) => one.textContent)")
    assert kept == [
        "release-deploy, release-announce, release-undo, release-unlock",
        "release-build",
        "release-undo, release-unlock",
    ]
    dashboard.look("chain-rerun")
    browser.click("dialog button", "Run on the failed nodes")
    browser.find(".chain-result", "Waits for approval")
    browser.click("button", "Approve")
    browser.find(".chain-result", "release-announce is running")
    browser.find("[aria-label='Other tries']", "release-deploy did not succeed")
    assert len(server.call("GET", "/v1/jobs/release-deploy/executions")) == 3

    dashboard.open("/jobs?q=release")
    browser.click("[aria-label='Select release']")
    browser.click(".bulk button", "Delete")
    browser.click("dialog button", "Delete")
    browser.find("dialog", "release-unlock: choose “End” first")
    browser.click("dialog button", "Delete anyway")
    browser.shows("1 job deleted.")
    assert server.call("GET", "/v1/jobs?q=release") == []
    (tmp_path / "announced").touch()
    browser.refused(409)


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
        server.run("payout")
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
