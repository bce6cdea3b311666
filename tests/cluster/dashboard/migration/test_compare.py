"""Jobs are compared with their old scheduler, which is another server, and are cut over and given back."""

import os
from collections.abc import Callable, Generator
from pathlib import Path
from typing import Any

import pytest

from tests.cluster.dashboard.auth.test_access import ROOT, Guarded
from tests.cluster.dashboard.conftest import Dashboard
from tests.support import forked
from tests.support.features.browser import PHONE, WIDE, Browser
from tests.support.processes import HOST, Agent
from tests.support.waiting import until

pytestmark = pytest.mark.needs("chromium-headless-shell", "chromedriver", "axe.js", "etcd")

OFTEN = "*/2 * * * * *"
PATIENT = {"window": "1h"}
CLICK_TWICE = "const button = document.querySelector('dialog .actions :last-child'); button.click(); button.click()"


class TwoSides(Guarded):
    """The dashboard of a server to which the jobs of `old` move."""

    def __init__(self, browser: Browser, new: Agent, old: Agent) -> None:
        super().__init__(browser, new)
        self.old = old

    def pair(self, name: str, schedule: str = OFTEN, command: str = "true", **fields: Any) -> None:
        """Create a job there, and its shadow here. The command there is `true`."""
        self.old.job(name, "true", schedule=schedule, catchup=PATIENT, parent_job=fields.get("parent_job", ""))
        config = {"command": command, "shell": "true"}
        self.job(name, **{"schedule": schedule, "executor_config": config, "catchup": PATIENT, "shadow": True} | fields)
        place = f"http://{HOST}:{self.old.port}"
        self.call("PUT", f"jobs/{name}/counterpart", {"scheduler": "dkron", "name": name, "place": place})

    def compared(self, name: str) -> Any:
        """Return the job's comparison after a new look. It is green after a second."""
        self.call("POST", "comparisons/refresh")
        return self.call("GET", f"jobs/{name}/comparison?agreed_for=1s")

    def wait_for(self, name: str, status: str) -> None:
        until(lambda: self.compared(name)["status"] == status, 180, f"{name} is {status}")

    def rows(self) -> list[str]:
        self.browser.find(".comparisons")
        return self.browser.script("return [...document.querySelectorAll('td .name')].map((one) => one.innerText)")


@pytest.fixture
def sides(dashboard: Dashboard, make_agent: Callable[..., Agent], tmp_path: Path) -> Generator[TwoSides]:
    tokens = tmp_path / "tokens"
    tokens.write_text(f"write {ROOT} root\n")
    tokens.chmod(0o600)
    browser, new = dashboard.browser, make_agent("new", options=[f"--http-token-file={tokens}"]).start()
    yield TwoSides(browser, new, make_agent("old").start())
    browser.open("about:blank")
    browser.colours("light")
    browser.size(*WIDE)
    assert browser.complaints() == []


def test_see_what_differs(sides: TwoSides, tmp_path: Path) -> None:
    browser = sides.browser
    sides.job("native")
    sides.sign_in(ROOT, "/")
    browser.shows("No job is broken.")
    assert "Compare" not in sides.menu()
    sides.open("/compare")
    browser.shows("No jobs are compared yet", "--shadow")
    assert browser.violations() == []

    sides.open("/jobs")
    sides.pair("import-orders")
    sides.pair("send-invoices", "", parent_job="import-orders")
    sides.pair("close-year", "@yearly")
    sides.pair("export-prices", command="echo '<b>no database</b>'; exit 3", shadow=False)
    sides.job("rotate-logs", shadow=True)
    sides.call("PUT", "jobs/rotate-logs/counterpart", {"scheduler": "cron", "name": "logrotate", "nodes": ["web9"]})
    until(lambda: sides.compared("export-prices")["outputs"], 180, "the results are compared")
    sides.old.call("DELETE", "/v1/jobs/export-prices")  # or it would be green while a result is awaited
    until(lambda: sides.compared("export-prices")["machines"][0]["absent"], 180, "it is gone there")
    sides.wait_for("import-orders", "green")
    browser.click(".nav a", "Compare")
    browser.find(".standings a", "Waiting\n3")
    browser.click("option", "Green after 1 day")
    browser.until("location.hash === '#/compare?agreed_for=1d'")
    sides.open("/compare?agreed_for=1s")
    browser.find(".standings a", "Green\n2")
    assert sides.rows() == ["export-prices", "rotate-logs", "close-year", "import-orders", "send-invoices"]
    browser.shows("web9 is not connected", "Follows import-orders")
    assert browser.violations() == []
    browser.size(1280, 760)
    browser.click("h1")  # takes the focus from the choice
    folder = forked.ROOT / "docs" / "pictures" if os.environ.get("DKRONPY_PICTURES") == "write" else tmp_path
    browser.picture(folder / "compare-light.png")

    browser.fill("input[type=search]", "PRICES")
    until(lambda: sides.rows() == ["export-prices"], 30, "the search applies")
    browser.click("a", "export-prices")
    browser.shows("(exit code 3 here, exit code 0 there): the command behaves", "<b>no database</b>", "on both sides")
    browser.size(*PHONE)
    browser.colours("dark")
    assert browser.violations() == []
    assert browser.script("return document.documentElement.scrollWidth") == PHONE[0]
    browser.click("a", "Open the job")
    browser.click("a", "Compare with the old scheduler")
    browser.shows("Newest differences")
    browser.click("button", "Stop comparing…")
    browser.click("dialog button", "Stop comparing")
    browser.shows("export-prices is no longer compared.", "Last runs")
    assert "export-prices" not in str(sides.call("GET", "comparisons"))

    sides.sign_in(sides.token("reader", "viewer"), "/compare?agreed_for=1s&status=green")
    browser.shows("may not run or change jobs")
    assert sides.rows() == ["import-orders", "send-invoices"]
    assert (sides.buttons(), browser.script("return document.querySelectorAll('td button').length")) == (
        {"Look now"},
        0,
    )


@pytest.mark.full
def test_take_and_give_back(sides: TwoSides) -> None:
    browser = sides.browser
    for name in ("tick", "tock"):
        sides.pair(name)
    sides.pair("yearly", "@yearly", tags={"nobody": "has-it"})
    for name in ("tick", "tock"):
        sides.wait_for(name, "green")
    sides.sign_in(ROOT, "/compare?agreed_for=1s")
    browser.find(".standings a", "Green\n2")
    browser.click("button", "Cut over all green")
    browser.shows("Cut over 2 green jobs", "tick, tock", "It is disabled in Dkron")
    assert browser.violations() == []
    with browser.network() as asked:
        browser.script(CLICK_TWICE)
        browser.find(".standings a", "Here\n2", within=120)
    assert sorted(url.split("/")[-2] for url in asked if url.endswith("/take")) == ["tick", "tock"]
    assert [job["name"] for job in sides.old.get("/v1/jobs") if job["disabled"]] == ["tick", "tock"]

    browser.click("button[aria-label='Cut over yearly']")
    browser.find("dialog", "This job can’t be cut over yet. No live node has its tags")
    assert browser.text_of("dialog .actions") == "Close"
    browser.click("dialog button", "Close")
    sides.call("POST", "jobs/yearly/take", {})
    browser.click(".standings a", "Called off")
    browser.shows("called off: no live node")

    sides.call("PATCH", "jobs/yearly", {"tags": {"nobody": None}})
    sides.call("PUT", "jobs/yearly/counterpart", {"scheduler": "cron", "name": "true", "nodes": ["web9"]})
    browser.click("button[aria-label='Cut over yearly']")
    browser.find("dialog", "This job is not green")
    browser.click("dialog button", "Cut over anyway")
    browser.shows("Cutting over yearly.")
    sides.open("/compare/yearly")
    browser.find(".comparison .notice", "Not done yet: node web9 is not connected")
    browser.click("button", "Call off")
    browser.shows("in cron; here it is a shadow")

    sides.open("/compare/tick")
    browser.find("h1", "tick")
    browser.click(".heading button", "Give back")
    browser.click("dialog button", "Give back")
    browser.shows("in Dkron; here it is a shadow", within=120)
    assert not sides.old.get("/v1/jobs/tick")["disabled"]

    browser.click(".heading button", "Cut over")
    sides.call("POST", "jobs/tick/take", {"by_hand": True})
    browser.find("dialog", "there is nothing to switch")
    browser.click("dialog button", "Cancel")
    browser.shows("dkron cut-over --done tick", "Its runs have been waiting since")
    assert "Cut over" not in sides.buttons()
