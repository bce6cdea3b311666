"""A waiting run's page shows what it would run with and takes the answer, and the job's form has `approval`."""

import pytest

from tests.support.waiting import until

pytestmark = pytest.mark.needs("chromium-headless-shell", "chromedriver", "axe.js", "etcd")


@pytest.mark.parametrize(("button", "outcome"), [("Approve", "Succeeded"), ("Reject", "Rejected")])
def test_a_run_is_answered_on_its_page(dashboard, button, outcome):
    browser, server = dashboard.browser, dashboard.server
    parent, name = f"sum-{button.lower()}", f"pay-{button.lower()}"
    dashboard.job(parent, 'echo amount=4711 >> "$RETURN_DATA_FILE"', schedule="@manually", tags={"server": "false:1"})
    parameters = [{"name": "ACCOUNT", "default": "main-account"}]
    dashboard.job(name, parent_job=parent, approval="runner", parameters=parameters)
    dashboard.run(parent)
    [request] = until(lambda: server.call("GET", f"/v1/approvals?job={name}"), 60, "the run waits")
    dashboard.open(f"/jobs/{name}/runs/{request['run_id']}")
    browser.shows("This run needs approval", "4711", "ACCOUNT=main-account")
    assert browser.violations() == []
    browser.fill("#approval-comment", "compared with the ledger")
    browser.click("button", button)
    browser.find(".heading .state", outcome)
    browser.shows("compared with the ledger")
    assert "This run needs approval" not in browser.text()


def test_the_form_keeps_and_removes_the_approval(dashboard):
    browser, server = dashboard.browser, dashboard.server
    policy = {"role": "editor", "timeout": "4h"}
    dashboard.job("before-gated", schedule="@manually")
    dashboard.job("gated", parent_job="before-gated", approval=policy, same_node=True)
    for role, expected in (("runner", {**policy, "role": "runner"}), ("", None)):
        dashboard.open("/edit/gated")
        browser.click("#field-approval-role option", role or "none")
        browser.click("button[type=submit]", "Save")
        browser.click("dialog button", "Save")
        until(lambda: server.call("GET", "/v1/jobs/gated")["approval"] == expected, 30, "it is saved")  # noqa: B023
        assert server.call("GET", "/v1/jobs/gated")["same_node"]
