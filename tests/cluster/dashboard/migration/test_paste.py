"""From a pasted crontab to running jobs and the first channel; errors that go once they are solved."""

from collections.abc import Callable, Generator

import pytest

from tests.cluster.dashboard.alerts.test_on_call import check_looks
from tests.cluster.dashboard.conftest import Dashboard
from tests.support.features.browser import Browser
from tests.support.features.hand import Hand
from tests.support.outside.receiver import receiver
from tests.support.processes import HOST, Agent
from tests.support.waiting import until

pytestmark = pytest.mark.needs("chromium-headless-shell", "chromedriver", "axe.js", "etcd")

CRONTAB = (
    "GREETING=hello\r\n"
    "30 2 * * * echo $GREETING\r\n"
    "0 4 * * 1-5 cd / && date\r\n"
    "@reboot /opt/warm-up\r\n"
    "0 25 * * * /opt/late"
)
PASTE = """
const clipboardData = new DataTransfer();
clipboardData.setData('text/plain', arguments[0]);
document.activeElement.dispatchEvent(new ClipboardEvent('paste', {clipboardData, bubbles: true, cancelable: true}));
"""


@pytest.fixture
def empty(dashboard: Dashboard, make_agent: Callable[..., Agent]) -> Generator[Agent]:
    """A server without jobs, whose overview is open."""
    agent = make_agent().start()
    dashboard.browser.open(f"http://{HOST}:{agent.port}/ui/#/")
    dashboard.browser.shows("Paste a crontab")
    yield agent
    dashboard.browser.open("about:blank")


def name_field(line: int) -> str:
    return f'[aria-label="Name for line {line}"]'


def shows_no_error(browser: Browser) -> None:
    browser.until("!document.querySelector('.error-box, [aria-invalid]')")


def test_the_page_asks_for_the_kind_of_cron(dashboard: Dashboard, empty: Agent) -> None:
    browser, hand = dashboard.browser, Hand(dashboard.browser)
    browser.script(PASTE, "0 2 * * * /opt/dump $(date +%F)\n0 3 * * * /opt/trim")
    browser.shows("Line 1: BusyBox's crond passes % on", "1 line that can’t be imported")
    hand.click("button", "Create 1 job")
    browser.shows("choose the cron that reads this crontab")
    hand.click("label", "BusyBox (Alpine, OpenWrt)")
    browser.shows("Create 2 jobs")
    shows_no_error(browser)
    hand.click("button", "Create 2 jobs")
    browser.shows("They are disabled")
    assert empty.get("/v1/jobs/dump")["executor_config"]["command"] == "/opt/dump $(date +%F)"


def test_from_a_pasted_crontab_to_running_jobs_and_a_channel(dashboard: Dashboard, empty: Agent) -> None:
    browser, hand = dashboard.browser, Hand(dashboard.browser)
    browser.script(PASTE, CRONTAB)
    browser.shows("At 02:30 Next:", "leave it with cron", "Line 5 0 25 * * * /opt/late hour: '25' must be within 0-23")
    check_looks(browser)
    hand.click("button", "Create 2 jobs")
    browser.shows("They are disabled")
    assert browser.text_of("pre").splitlines() == CRONTAB.splitlines()[1:3]
    assert [job["disabled"] for job in empty.get("/v1/jobs")] == [True, True]
    hand.click("button", "Start 2 jobs")
    browser.shows("Created and started 2 jobs", "Hear when a job fails")
    assert hand.clicks == 2
    check_looks(browser)
    node = {"node": empty.get("/v1/overview")["node"]}
    until(lambda: all(job["next"] for job in empty.get("/v1/jobs")), 30, "both jobs are scheduled")
    assert {job["name"]: job["tags"] for job in empty.get("/v1/jobs")} == {"echo": node, "date": node}
    run = empty.run("echo")
    empty.ended("echo", run)
    assert [each["output"] for each in empty.get("/v1/jobs/echo/executions")] == ["hello\n"]

    browser.click("nav a", "Overview")
    browser.shows("Overview", "Hear when a job fails")
    with receiver() as slack:
        slack.answer = "ok"
        hand = Hand(browser)
        hand.click(".first-channel a", "Slack")
        hand.fill("input[type=password]", f"{slack.url}/services/T0/B0/key")
        hand.click("button", "Save and test")
        browser.shows("ops has accepted a test message.")
        assert (hand.clicks, len(slack.requests)) == (3, 1)


def test_pasting_again_changes_no_job(dashboard: Dashboard, empty: Agent) -> None:
    browser = dashboard.browser
    browser.click("nav a", "Jobs")
    browser.find("h1", "Jobs")
    browser.put("[aria-label=Crontab]", "@daily deploy /srv")
    browser.click("button", "Show the jobs")
    browser.shows("may run '/srv' as the user deploy")
    assert browser.refused(400) == 1
    browser.click(".mode", "One user")
    browser.click(".mode", "Running")
    browser.click("button", "Create 1 job")
    browser.shows("Created and started 1 job")
    before = empty.get("/v1/jobs/deploy")

    browser.click("a", "Go to the jobs")
    browser.click("a", "Import a crontab")
    browser.fill("#field-text", "@hourly deploy /srv\n@daily /opt/clean")
    browser.shows("deploy already has this command", "Create 1 job")
    browser.fill(name_field(2), "deploy")
    browser.click("button", "Create 1 job")
    browser.find(".error-box", "is that of an existing job")
    browser.fill(name_field(2), "tidy")
    shows_no_error(browser)
    browser.put("#field-text", "# a new first line\n@hourly deploy /srv\n@daily /opt/clean")
    assert browser.find(name_field(3)).get_property("value") == "tidy"
    browser.click("button", "Create 1 job")
    browser.shows("Created 1 job")
    assert [job["name"] for job in empty.get("/v1/jobs")] == ["deploy", "tidy"]
    assert empty.get("/v1/jobs/deploy") == before


@pytest.mark.full
def test_a_new_job_runs_on_one_node_and_solved_errors_go(dashboard: Dashboard) -> None:
    browser, server = dashboard.browser, dashboard.server
    dashboard.job("paste-all", schedule="@manually")
    dashboard.open("/new")
    browser.fill("#field-name", "paste-all")
    browser.fill("#field-executor_config-command", "true")
    browser.click("button", "Create")
    browser.find(".error-box", "already exists")
    assert browser.refused(412) == 1
    browser.fill("#field-name", "paste-one")
    shows_no_error(browser)
    browser.click("button", "JSON")
    browser.fill("textarea[aria-label=JSON]", "{")
    browser.find("[aria-label=JSON][aria-invalid]")
    browser.fill("#field-executor_config-command", "date")
    shows_no_error(browser)
    browser.click("button", "Create")
    browser.shows("paste-one was created.")
    dashboard.open("/new?from=paste-all")
    browser.click("button", "Create")
    browser.shows("paste-all-copy was created.")
    tags = {job["name"]: job["tags"] or {} for job in server.call("GET", "/v1/jobs?q=paste-")}
    assert tags == {"paste-all": {}, "paste-all-copy": {}, "paste-one": {"region": "global:1"}}

    dashboard.open("/channel?kind=slack")
    browser.click("button", "Save")
    browser.find(".error-box", "is missing")
    browser.click(".mode", "Teams")
    shows_no_error(browser)

    dashboard.open("/edit/paste-one?at=notify")
    browser.click("dialog button", "Leave")
    browser.find(".in-words.bell", "Notifies")
    place = "return document.querySelector('.escalation').getBoundingClientRect().top + scrollY"
    before = browser.script(place)
    browser.fill("#field-notify-after", "often")
    browser.until("document.querySelector('.in-words.outdated')")
    assert browser.script(place) == before, "nothing moves when the server's answer arrives"
    browser.open("about:blank")
    assert browser.refused(400) > 0
    for name in tags:
        server.call("DELETE", f"/v1/jobs/{name}")
