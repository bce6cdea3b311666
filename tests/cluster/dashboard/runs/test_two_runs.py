"""Comparing two runs of a job, and what the page of a run says about the last good one."""

import time
from typing import Any

import pytest

from dkronpy.core.values.times import format_rfc3339
from tests.cluster.dashboard.conftest import Dashboard
from tests.support.agents import showcase
from tests.support.features.browser import PHONE, WIDE, Browser
from tests.support.features.hand import Hand
from tests.support.processes import SECOND

pytestmark = pytest.mark.needs("chromium-headless-shell", "chromedriver", "axe.js", "etcd")

STEPS = r"""for step in $(seq 40); do printf '%s \033[32mstep\033[0m %s\n' "$(date -Ins)" $step; done
echo "signed in with $PASSWORD"
"""


def changed_lines(browser: Browser, side: str) -> list[str]:
    selector = f".outputs .changed .{side} .text"
    return browser.script("return [...document.querySelectorAll(arguments[0])].map((one) => one.textContent)", selector)


def evaluate(dashboard: Dashboard, module: str, expression: str, *arguments: object) -> Any:
    """Return the value of an expression in which `module` is a module of the dashboard."""
    folder = "document.querySelector('script[src$=\"main.js\"]').src"
    return dashboard.browser.script(
        f"return import(new URL('{module}', {folder})).then((module) => {expression})", *arguments
    )


def test_compare_a_failed_run_with_the_last_good_one(dashboard: Dashboard) -> None:
    browser, server = dashboard.browser, dashboard.server
    server.call("PUT", "/v1/secrets/two-password", {"value": "a long password"})
    password = {"name": "PASSWORD", "default": "{{secret: two-password}}"}
    fields = {"schedule": "@manually", "tags": {"server": "true:1"}, "notes": "Ask **the shop** first."}
    dashboard.job(
        "two", f"{STEPS}echo sent 1200 rows", parameters=[password, {"name": "TO", "default": "db1"}], **fields
    )
    good = showcase.run(server, "two")
    config = {"shell": "true", "command": f"{STEPS}echo sent 0 rows; echo 'no space'; exit 3"}
    parameters = [password, {"name": "TO", "default": "db2"}]
    server.call("PATCH", "/v1/jobs/two", {"executor_config": config, "parameters": parameters})
    first, failed = showcase.run(server, "two"), showcase.run(server, "two")

    dashboard.open(f"/jobs/two/executions/{failed['id']}")
    browser.shows("Ask the shop first.", "someone changed command and parameters", "It got other values for TO.")
    assert not any(word in browser.text() for word in ("SHA-256", "epoch", "being sent"))
    assert browser.find("a", "Compare with previous run").get_attribute("hash").endswith(f"with={first['id']}")
    hand = Hand(browser)
    hand.click("a", "Compare with last good run")
    browser.shows(
        "Exit code 0 3",
        "$TO db1 db2",
        "someone changed command and parameters",
        "2 lines differ, and 40 more only in the time stamp",
    )
    assert hand.clicks == 1
    assert changed_lines(browser, "before") == ["sent 1200 rows"]
    assert changed_lines(browser, "after") == ["sent 0 rows", "no space"]
    assert browser.text_of(".outputs .before mark") == "1200"
    browser.find(".difference .after mark", "exit 3")
    browser.click("summary", "The same")
    browser.shows("$PASSWORD {{secret: two-password}}", "signed in with ***", " step 1 ")
    assert "a long password" not in browser.text()
    try:
        browser.size(*PHONE)
        browser.colours("dark")
        assert browser.violations() == []
        assert browser.script("return document.documentElement.scrollWidth <= innerWidth")
        assert browser.text().count("signed in with ***") == 1, "a phone has one column"
    finally:
        browser.size(*WIDE)
        browser.colours("light")
    assert browser.violations() == []
    dashboard.look("two-runs")

    browser.click("a", "Swap sides")
    browser.shows("Exit code 3 0", "$TO db2 db1", "someone changed command and parameters")
    browser.click(".sides .after a", "Pick another run")
    browser.click("a.pick", "Compare")
    browser.shows("40 lines differ only in the time stamp at the start", "The same definition")
    assert browser.script("return location.hash") == f"#/jobs/two/compare/{failed['id']}?with={first['id']}"

    dashboard.open("/jobs/two?tab=runs")
    browser.click("button", "Compare two")
    browser.click("tbody:last-child button", "Pick")
    browser.click("a.pick", "Compare")
    browser.shows("Exit code 0 3")
    assert browser.script("return location.hash") == f"#/jobs/two/compare/{failed['id']}?with={good['id']}"
    dashboard.delete("two")
    server.call("DELETE", "/v1/secrets/two-password")


def test_a_comparison_says_what_it_lacks(dashboard: Dashboard) -> None:
    browser, server = dashboard.browser, dashboard.server
    command = "seq -f 'new %g' 60000; exit 1"
    dashboard.job("lacking", command, schedule="@manually", tags={"server": "true:1"})
    long = showcase.run(server, "lacking")["id"]
    dashboard.open(f"/jobs/lacking/compare/{long}")
    browser.shows("There is no earlier run to compare this one with.")
    due = (int(time.time()) - 3600) * SECOND
    past = {"group": due, "node_name": "old", "state": "success", "output": "old\n"}
    server.call(
        "POST",
        "/v1/jobs/lacking/executions",
        [{**past, "started_at": format_rfc3339(due), "finished_at": format_rfc3339(due)}],
    )
    dashboard.open(f"/jobs/lacking/compare/{long}?with=1-1-gone")
    browser.shows("One of the runs is no longer kept.")
    assert browser.refused(404) == 1
    dashboard.open(f"/jobs/lacking/compare/{long}")
    browser.shows(
        "had a definition that is no longer kept",
        "is only compared in part",
        "Show 200 of",
        "new 60000",
    )
    assert len(changed_lines(browser, "after")) == 300
    browser.click("button", "Show 200 of")
    browser.until("document.querySelectorAll('.outputs .after').length === 500")
    dashboard.delete("lacking")


def test_what_is_dimmed_or_equal(dashboard: Dashboard) -> None:
    dashboard.open("/jobs")
    stamps = ["2030-01-31T03:00:00.123Z", "2030/02/01 04:10:07 +0100", "Thu Jan 31 03:00:00", "[03:00:09]"]
    values = ["04:10:00 behind", "lag 2030-01-31T03:00:00Z", "2030-01-31 is the cutoff", "1896058800 rows"]
    lines = [*(f"{stamp} up" for stamp in stamps), *values]
    assert evaluate(dashboard, "core/alignment.js", "arguments[0].map(module.stampOf)", lines) == stamps + [""] * 4
    reordered = "module.differences({ tags: { a: '1', b: '2' }, retries: 0 }, { tags: { b: '2', a: '1' }, retries: 1 })"
    assert evaluate(dashboard, "parts/difference.js", reordered) == {"retries": {"old": 0, "new": 1}}
