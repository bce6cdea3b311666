"""The list of deleted jobs."""

import pytest

pytestmark = pytest.mark.needs("chromium-headless-shell", "chromedriver", "axe.js", "etcd")


def test_a_job_only_comes_back_with_its_group(dashboard):
    browser, server = dashboard.browser, dashboard.server
    server.call("PUT", "/v1/groups/lost", {"max": 5})
    dashboard.job("returning", schedule="@manually", concurrency_groups=["lost"])
    dashboard.job("needless", schedule="@manually")
    for path in ("jobs/returning", "jobs/needless", "groups/lost"):
        server.call("DELETE", f"/v1/{path}")
    dashboard.open("/jobs")
    browser.click("a", "Deleted jobs")
    browser.click("[aria-label='Bring back returning']")
    browser.shows("there is no concurrency group 'lost': create it first, under Settings, Groups")
    assert (browser.refused(409), browser.violations()) == (1, [])
    dashboard.look("deleted")
    server.call("PUT", "/v1/groups/lost", {"max": 5})
    browser.click("[aria-label='Bring back returning']")
    browser.shows("returning is back.")
    browser.click("[aria-label='Delete for good: needless']")
    browser.click("dialog button", "Delete for good")
    browser.shows("needless is gone for good.")
    assert {"returning", "needless"}.isdisjoint(job["name"] for job in server.call("GET", "/v1/deleted-jobs"))
    dashboard.delete("returning")
    server.call("DELETE", "/v1/groups/lost")
