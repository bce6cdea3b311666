"""An address shows the same to everybody, and after Back."""

import time
from collections.abc import Callable
from datetime import datetime, timedelta
from zoneinfo import ZoneInfo

import pytest

from dkronpy.core.values.times import format_rfc3339
from tests.cluster.dashboard.conftest import Dashboard
from tests.support.processes import HOST, SECOND, Agent

pytestmark = pytest.mark.needs("chromium-headless-shell", "chromedriver", "axe.js", "etcd")

ROWS = "document.querySelectorAll('table.runs tbody tr').length"


def test_pages_and_nights_are_in_the_address(dashboard: Dashboard, make_agent: Callable[..., Agent]) -> None:
    browser = dashboard.browser
    agent = make_agent().start()  # The shared server keeps its history in the store, which soon drops such a surplus.
    page = f"http://{HOST}:{agent.port}/ui/#"
    agent.job("paged", "true", schedule="@manually")
    midnight = datetime.now(ZoneInfo("Asia/Tokyo")).replace(hour=0, minute=0, second=0, microsecond=0)
    evening = int((midnight - timedelta(hours=6)).timestamp())
    seconds = [evening - 2, evening - 1, *range(evening, evening + 101)]
    assert seconds[-1] < time.time()
    times = {second * SECOND: format_rfc3339(second * SECOND) for second in seconds}
    runs = [
        {"group": due, "node_name": "old", "state": "success", "started_at": at, "finished_at": at}
        for due, at in times.items()
    ]
    agent.post("/v1/jobs/paged/executions", runs)

    try:
        browser.command("Emulation.setTimezoneOverride", {"timezoneId": "Asia/Tokyo"})
        browser.open(f"{page}/runs?job=paged")
        browser.click("select[aria-label=Time] option", "Last night")
        browser.click("button", "Older")
        browser.until(f"{ROWS} === 1")
        link = browser.driver.current_url
        browser.click("table.runs a.opens")
        browser.shows("Run of paged")
        browser.driver.back()
        browser.until(f"{ROWS} === 1")
        browser.find("button", "Newer")

        browser.open("about:blank")
        browser.command("Emulation.setTimezoneOverride", {"timezoneId": "America/New_York"})
        browser.open(link)
        browser.until(f"{ROWS} === 1")
        assert browser.text_of("select[aria-label=Time] option:checked") == "Last night in Tokyo"
        browser.click("button", "Newest")
        browser.until(f"{ROWS} === 100")
    finally:
        browser.command("Emulation.setTimezoneOverride", {"timezoneId": ""})

    browser.open(f"{page}/jobs?q=paged&page=3")  # as if the jobs of the later pages were deleted
    browser.shows("1–1 of 1")
    browser.until("location.hash === '#/jobs?q=paged'")
    browser.open(f"{page}/channel")
    browser.shows("Messages have no link to the dashboard")
    browser.open("about:blank")
