"""The dashboard says when it is loading, and takes errors away once they are solved."""

from collections.abc import Callable

import pytest

from tests.cluster.dashboard.conftest import Dashboard
from tests.support.processes import HOST, Agent

pytestmark = pytest.mark.needs("chromium-headless-shell", "chromedriver", "axe.js", "etcd")

HOLD_JOBS = """
const send = window.fetch;
window.waiting = [];
window.fetch = async (url, options) => {
    if (new URL(url).pathname === '/v1/jobs') await new Promise((go) => waiting.push(go));
    return send(url, options);
};
"""
"""Requests for the list of jobs wait until `RELEASE`."""
RELEASE = "waiting.splice(0).forEach((go) => go())"
AT_REST = "!document.querySelector('.loading, .stale, main[aria-busy=true]')"


def test_the_frame_needs_no_module(dashboard: Dashboard) -> None:
    browser = dashboard.browser
    dashboard.open("/nowhere")
    browser.click('select option[value="dark"]')
    browser.open("about:blank")
    with browser.network():
        browser.command("Network.setBlockedURLs", {"urls": ["*/main.js", "*/styles.css"]})
        try:
            dashboard.open("/")
            browser.find(".starting .loading", "Loading…")
            background = browser.script("return getComputedStyle(document.documentElement).backgroundColor")
            assert background == "rgb(20, 23, 28)"
        finally:
            browser.command("Network.setBlockedURLs", {"urls": []})
            browser.script("localStorage.removeItem('dkronpy.theme')")


def test_a_view_shows_that_it_waits(dashboard: Dashboard) -> None:
    browser = dashboard.browser
    dashboard.job("awaited", schedule="@manually")
    dashboard.open("/nowhere")
    browser.shows("Page not found")
    browser.script(HOLD_JOBS)
    dashboard.open("/jobs?q=awaited")
    browser.find("h1", "Jobs")
    browser.find(".loading", "Loading…")
    browser.find("main[aria-busy=true]")
    assert "No matching jobs" not in browser.text()
    assert browser.violations() == []
    browser.until(f"{RELEASE}, document.querySelector('td .name') && {AT_REST}")

    dashboard.server.call("PATCH", "/v1/jobs/awaited", {"owner": "somebody"})
    browser.until(f"waiting.length && {AT_REST}")  # an update in the background is not announced

    browser.fill('input[aria-label="Search jobs"]', "no such job")
    browser.find(".stale td .name", "awaited")
    browser.until(f"{RELEASE}, {AT_REST}")
    browser.shows("No matching jobs.")


def test_solved_errors_go(dashboard: Dashboard, make_agent: Callable[..., Agent]) -> None:
    browser = dashboard.browser
    agent = make_agent().start()
    agent.job("mended", "true", schedule="@manually")
    page = f"http://{HOST}:{agent.port}/ui/#"
    browser.open(f"{page}/groups")

    def refused() -> None:
        browser.click("button", "New group")
        browser.fill("#group-name", "no good!")
        browser.click("dialog button", "Save")
        browser.find("dialog .error-box, #group-name-fault")

    refused()
    browser.click("dialog button", "Cancel")
    browser.until("!document.querySelector('dialog, .toast')")
    refused()
    browser.fill("#group-name", "good")
    browser.click("dialog button", "Save")
    browser.find(".toast", "Saved good.")
    assert browser.script("return document.querySelector('.toast.bad')") is None

    browser.open(f"{page}/jobs/mended")
    browser.shows("No runs yet.")
    agent.kill()
    browser.click("button", "Run now")
    browser.find(".toast.bad", "can’t be reached")
    browser.click(".tabs a", "Changes")
    browser.find(".error-box", "can’t be reached")
    agent.start()
    browser.shows("Created by", "The server is back.")
    assert browser.script("return document.querySelector('.toast.bad, .error-box, .notice.bad')") is None

    agent.kill()
    browser.find(".notice.bad")
    browser.click(".nav a", "Activity")  # whose module has not been loaded
    browser.find(".error-box", "can’t be reached")
    agent.start()
    browser.shows("Group good")
    browser.open("about:blank")
    browser.complaints()  # while the server was stopped
