"""Dangerous actions show what they will do, and are not offered if the server would refuse them."""

import pytest

pytestmark = pytest.mark.needs("chromium-headless-shell", "chromedriver", "axe.js", "etcd")


def dialog(browser):
    return " ".join(browser.text_of("dialog .stack").split())


def test_the_selection_is_shown_and_actions_can_be_undone(dashboard):
    browser, server = dashboard.browser, dashboard.server

    def states():
        return {job["name"]: job["disabled"] for job in server.call("GET", "/v1/jobs?q=tick-")}

    dashboard.job("tick-a", schedule="@manually")
    dashboard.job("tick-b", parent_job="tick-a", disabled=True)
    dashboard.job("tick-c", depends_on={"parents": ["tick-a", "tick-b"]})
    before = states()
    dashboard.open("/jobs?q=tick-")
    browser.click("[aria-label='Select tick-a']")
    browser.click(".bulk button", "Delete")
    assert (
        dialog(browser)
        == "No job can be deleted Nothing was changed. Left out (needed by tick-b, tick-c): tick-a Close"
    )
    browser.click("dialog button", "Close")

    browser.click(".bulk button", "Select all 3 matches")
    browser.find(".bulk", "3 jobs selected")
    browser.fill("input.search", "tick-c")
    browser.find(".bulk", "2 not on this page: tick-a, tick-b")
    browser.click(".bulk button", "Delete")
    assert "tick-a tick-b tick-c" in dialog(browser)
    assert browser.violations() == []
    browser.click("dialog button", "Delete")
    browser.shows("3 jobs deleted.")
    assert states() == {}
    browser.click(".toast button", "Undo")
    browser.shows("3 jobs are back.")
    assert states() == before

    browser.fill("input.search", "tick-")
    browser.find("td .name", "tick-a")
    browser.click("[aria-label='Select all on this page']")
    browser.click(".bulk button", "Disable")
    assert "tick-a tick-c Left out (already disabled): tick-b" in dialog(browser)
    browser.click("dialog button", "Disable")
    browser.click(".toast button", "Undo")
    browser.shows("2 jobs are as before.")
    assert states() == before
    browser.click("[aria-label='Select tick-a']")
    browser.click(".bulk button", "Clear")
    browser.until("!document.querySelector('.bulk, tbody :checked')")


def test_what_is_in_use_is_not_offered_for_deletion(dashboard):
    browser, server = dashboard.browser, dashboard.server
    server.call("PUT", "/v1/groups/needed", {"max": 1})
    server.call("PUT", "/v1/channels/needed", {"mail": {"to": ["ops@example.com"], "host": "localhost"}})
    dashboard.job("needy", schedule="@manually", concurrency_groups=["needed"], notify=["needed"])
    dashboard.job("needy-next", parent_job="needy")

    def refuses(user):
        browser.find("dialog .pill", user)
        assert browser.script("return [...document.querySelectorAll('dialog:has(.pill) .actions *')].length") == 1
        browser.click("dialog button", "Close")

    dashboard.open("/channel/needed")
    browser.click("button", "Delete")
    refuses("needy")
    dashboard.open("/jobs/needy")
    browser.click(".menu summary")
    browser.click("button", "Delete")
    refuses("needy-next")
    dashboard.open("/groups")
    browser.click("[aria-label='Edit needed']")
    browser.click("dialog button", "Delete")
    refuses("needy")
    for name in ("needy-next", "needy"):
        dashboard.delete(name)
    server.call("DELETE", "/v1/channels/needed")
