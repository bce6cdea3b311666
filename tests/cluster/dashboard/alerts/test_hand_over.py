"""Monday morning: what broke at the weekend, who has it, and handing it over."""

import pytest

from tests.cluster.dashboard.alerts.test_on_call import check_looks
from tests.cluster.dashboard.conftest import Dashboard
from tests.cluster.dashboard.test_overview import Server, ran, server  # noqa: F401 - a fixture
from tests.support.features.hand import Hand

pytestmark = pytest.mark.needs("chromium-headless-shell", "chromedriver", "axe.js", "etcd")

WEEKEND = """
const [now, done] = arguments;
import(new URL('core/period.js', document.querySelector('script[type=module]').src))
  .then(({ boundsOf }) => done(Object.values(boundsOf('weekend', Date.parse(now)))));
"""
AT_THE_WEEKEND = "Date.prototype.getDay = () => 6"
"""Makes today a Saturday for the page."""
ALARMS = """
const parse = JSON.parse;
JSON.parse = (...all) => {
  const data = parse(...all);
  const alarm = (name, node, text) => ({ name, node, text, since: new Date().toISOString() });
  data?.alarms?.push(alarm('disk/node1', 'node1', 'The disk is full.'), alarm('history', '', 'No history.'));
  return data;
};
"""
"""Adds alarms, which the server only raises after minutes."""


@pytest.mark.full
def test_what_broke_at_the_weekend_and_who_has_it(dashboard: Dashboard, server: Server) -> None:  # noqa: F811
    browser, (agent, page) = dashboard.browser, server
    browser.open(f"{page}/")
    browser.shows("Healthy")

    def weekend(now: str) -> list[int]:
        return browser.driver.execute_async_script(WEEKEND, now)

    days = {"08T12:00": (1, 4), "08T18:00": (8, 11), "10T23:00": (8, 11), "11T09:00": (8, 11), "14T12:00": (8, 11)}
    for now, (friday, monday) in days.items():
        limits = browser.script(f"return [+new Date(2027, 0, {friday}, 18), +new Date(2027, 0, {monday}, 8)]")
        assert weekend(f"2027-01-{now}") == limits, now

    notes = "# Runbook\nAsk the bank for a new file."
    agent.job("payments", "echo 'no file'; exit 1", schedule="@manually", owner="Finance", notes=notes)
    agent.job("receipts", "true", schedule="", parent_job="payments")
    ran(agent, "mirror", "echo 'no route'; exit 1")
    agent.ended("payments", agent.run("payments"))
    ran(agent, "prices", "echo 'answered 503'; exit 1")
    agent.change("prices", executor_config={"shell": "true", "command": "true"})
    agent.ended("prices", agent.run("prices"))
    browser.shows("2 jobs need attention", "Failing mirror")
    agent.call("POST", "/v1/jobs/mirror/acknowledgement", {"name": "bob", "reason": "the router is down"})

    browser.script(AT_THE_WEEKEND)
    hand = Hand(browser)
    hand.click("select[aria-label=Time] option", "Weekend")
    browser.shows(
        "payments blocks 1 job no file Finance created",
        "Ask the bank for a new file.",
        "Acknowledged by bob, until",
        "the router is down",
        "Recovered prices answered 503",
    )
    assert (hand.clicks, browser.script("return location.hash.split('%40')[0]")) == (1, "#/?time=weekend")
    names = browser.script("return [...document.querySelectorAll('.broken a.opens')].map((one) => one.innerText)")
    assert names == ["payments", "mirror"]
    check_looks(browser)
    browser.click("button", "Copy this list")
    browser.shows(
        "2 jobs are still broken", "- payments (Finance). Failing since", "no file Nobody has acknowledged it."
    )


def test_hand_over_to_a_colleague(dashboard: Dashboard, server: Server) -> None:  # noqa: F811
    browser, (agent, page) = dashboard.browser, server
    ran(agent, "backup", "echo 'no space left'; exit 1")
    browser.open(f"{page}/")
    browser.click('[aria-label="Acknowledge backup"]')
    browser.fill("#own-name", "Ann Lee")
    browser.click("dialog button", "Acknowledge")
    browser.shows("Acknowledged by Ann Lee")
    browser.driver.refresh()

    hand = Hand(browser)
    hand.click('[aria-label="Hand over backup"]')
    hand.fill("#hand-over-to", "bob")
    hand.fill("#hand-over-note", "A disk is ordered.")
    check_looks(browser)
    hand.click("dialog button", "Hand over")
    greeting, trouble, note, link = browser.find(".to-send").text.splitlines()
    hand.click("dialog button", "Copy")
    assert hand.clicks == 5
    assert (greeting, note) == ("bob, I have handed backup over to you.", "Note: A disk is ordered.")
    assert trouble.endswith(": no space left")
    assert agent.get("/v1/jobs/backup")["taken_by"] == "bob"

    browser.script("localStorage.setItem('dkronpy.name', 'cy')")  # somebody else opens the link
    browser.open("about:blank")
    browser.open(link)
    browser.shows("by bob, from Ann Lee: A disk is ordered.")
    browser.click('[aria-label="Take over backup"]')
    browser.shows("by cy: A disk is ordered.")
    browser.click('[aria-label="Hand over backup"]')
    browser.click("dialog button", "Save the note")
    browser.shows("You keep backup until somebody takes it over", "Can you take over backup? Failing since")


def test_a_fault_of_the_cluster_comes_first_and_can_be_silenced(dashboard: Dashboard, server: Server) -> None:  # noqa: F811
    browser, (agent, page) = dashboard.browser, server
    ran(agent, "backup", "exit 1")
    script = browser.command("Page.addScriptToEvaluateOnNewDocument", {"source": ALARMS})
    try:
        browser.open(f"{page}/")
        faults = browser.find(".cluster-faults", "2 open alarms")
        assert faults.rect["y"] < browser.find(".broken").rect["y"]
        assert faults.text.split().count("Silence") == 1
        check_looks(browser)
        browser.click('[aria-label="Silence node1"]')
        browser.click("dialog button", "Silence")
        browser.find(".cluster-faults .calm", "The disk is full.")
    finally:
        browser.command("Page.removeScriptToEvaluateOnNewDocument", script)
