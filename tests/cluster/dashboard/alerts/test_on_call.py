"""The first message, taking and silencing failures, chains that are broken, and the settings for being on call."""

from collections.abc import Callable, Generator
from pathlib import Path
from typing import Any

import pytest

from tests.cluster.dashboard.conftest import Dashboard
from tests.cluster.dashboard.jobs.test_forms import choose, shows_error, value
from tests.cluster.dashboard.test_views import COLOUR_RULES
from tests.conftest import FULL
from tests.support.features.browser import PHONE, WIDE, Browser
from tests.support.outside.receiver import receiver
from tests.support.processes import HOST, Agent
from tests.support.waiting import until

pytestmark = pytest.mark.needs("chromium-headless-shell", "chromedriver", "axe.js", "etcd")

ONE = {"server": "true:1"}
COUNT_CLICKS = "window.clicks = 0; addEventListener('mousedown', () => clicks++, true)"


@pytest.fixture
def on_call(dashboard: Dashboard) -> Generator[Dashboard]:
    """Its silences and channels, and the jobs named `call-…`, are deleted in the end. The user is ann."""
    dashboard.open("/")
    dashboard.browser.script("localStorage.setItem('dkronpy.name', 'ann')")
    dashboard.browser.open("about:blank")
    yield dashboard
    dashboard.browser.open("about:blank")
    server = dashboard.server
    for silence in server.call("GET", "/v1/silences"):
        server.call("DELETE", f"/v1/silences/{silence['id']}")
    for job in sorted(server.call("GET", "/v1/jobs?q=call-"), key=lambda job: job["created_at"], reverse=True):
        server.call("DELETE", f"/v1/jobs/{job['name']}")
    for channel in server.call("GET", "/v1/channels"):
        server.call("DELETE", f"/v1/channels/{channel['name']}")


def end(dashboard: Dashboard, job: str, code: int) -> str:
    """Let a run of the job end with this exit code, and return its execution's id."""

    def ended() -> int:
        state = dashboard.server.call("GET", f"/v1/jobs/{job}")
        return state["success_count"] + state["error_count"]

    before = ended()
    dashboard.server.call("PATCH", f"/v1/jobs/{job}", {"executor_config": {"command": f"exit {code}"}})
    execution = dashboard.run(job)
    until(lambda: ended() > before, 60, f"{job} ends")
    return execution


def silences(dashboard: Dashboard) -> list[Any]:
    return dashboard.server.call("GET", "/v1/silences")


def check_looks(browser: Browser) -> None:
    """Check that the page is accessible and fits on a phone. With --full, check its dark colours too."""
    assert browser.violations() == []
    browser.colours("dark")
    browser.size(*PHONE)
    try:
        if FULL:
            assert browser.violations(*COLOUR_RULES) == []
        assert browser.script("return document.documentElement.scrollWidth - innerWidth") <= 0
    finally:
        browser.colours("light")
        browser.size(*WIDE)


def test_from_an_empty_server_to_slack_in_two_clicks(dashboard: Dashboard, make_agent: Callable[..., Agent]) -> None:
    browser, agent = dashboard.browser, make_agent().start()
    with receiver() as slack:
        slack.answer = "ok"
        browser.open(f"http://{HOST}:{agent.port}/ui/#/")
        browser.shows("Hear when a job fails")
        check_looks(browser)
        browser.script(COUNT_CLICKS)
        browser.click(".first-channel a", "Slack")
        browser.until("document.activeElement.type === 'password'")
        browser.command("Input.insertText", {"text": f"{slack.url}/services/T0/B0/key"})
        browser.click("button", "Save and test")
        browser.shows("ops has accepted a test message.")
        assert browser.script("return clicks") == 2
        (message,) = slack.requests
        assert message.path == "/services/T0/B0/key"
        assert message.json["text"]
        assert message.json["blocks"]
    channel = agent.get("/v1/channels/ops")
    assert (channel["type"], channel["default"]) == ("slack", True)
    browser.open("about:blank")


@pytest.mark.parametrize(
    ("kind", "secret", "address"),
    [("pagerduty", "key", "server"), pytest.param("ntfy", "token", "url", marks=pytest.mark.full)],
)
def test_a_service_keeps_its_secret_when_the_channel_is_edited(
    on_call: Dashboard, kind: str, secret: str, address: str
) -> None:
    browser, key = on_call.browser, "0123456789abcdef" * 2
    with receiver() as service:
        on_call.open(f"/channel?kind={kind}")
        browser.fill("#field-name", "pager")
        browser.put(f"#field-{kind}-{secret}", key)
        browser.put(f"#field-{kind}-{address}", f"{service.url}/alerts")
        browser.click("button", "Save")
        browser.click('a[aria-label="Edit pager"]')
        browser.find(f"#field-{kind}-{secret}-help", "Set, and never shown.")
        browser.click("button", "Save and test")
        browser.shows("pager has accepted a test message.")
        assert key in f"{service.requests[0].text} {service.requests[0].headers.get('Authorization')}"


def test_a_first_channel_for_urgent_jobs_is_no_default(dashboard: Dashboard, make_agent: Callable[..., Agent]) -> None:
    browser, agent = dashboard.browser, make_agent().start()
    with receiver() as service:
        browser.open(f"http://{HOST}:{agent.port}/ui/#/channel?kind=opsgenie")
        browser.shows("API ends on 5 April 2027")
        browser.put("#field-opsgenie-server", service.url)
        browser.put("#field-opsgenie-key", "key")
        browser.click("#field-receives option", "urgent jobs")
        check_looks(browser)
        browser.click("button", "Save")
        browser.shows("notify nobody, unless they are urgent.", "urgent jobs and alarms", "API ends on 5 April 2027")
    channel = agent.get("/v1/channels/ops")
    assert (channel["receives"], channel["default"]) == ("urgent", False)
    browser.open("about:blank")


def test_take_and_silence_a_failure_wherever_it_is_shown(on_call: Dashboard) -> None:
    browser = on_call.browser
    on_call.job("call-pay", schedule="@manually", tags=ONE)
    execution = end(on_call, "call-pay", 3)
    on_call.open("/")
    browser.click('[aria-label="Acknowledge call-pay"]')
    browser.find(".calm", "Acknowledged by ann, until")
    assert [one["taken"] for one in silences(on_call)] == [True]
    check_looks(browser)
    browser.click(".calm button", "Unacknowledge")
    browser.click('[aria-label="Silence call-pay"]')
    browser.click("dialog .mode", "Other")
    browser.fill("#silence-for", "soon")
    browser.click("dialog button", "Silence")
    browser.find("dialog [role=alert]", "soon")
    assert browser.refused(400) == 1
    check_looks(browser)
    browser.click("dialog .mode", "8 hours")
    browser.fill("#silence-reason", "The bank is down")
    browser.click("dialog button", "Silence")
    browser.find(".silence", "The bank is down")
    assert "Failing call-pay" in " ".join(browser.find(".calm", "call-pay").text.split())
    browser.click(".silence button", "End")
    browser.find('[aria-label="Silence call-pay"]')

    on_call.open(f"/jobs/call-pay/executions/{execution}")
    browser.find('[aria-label="Silence call-pay"]')
    check_looks(browser)
    browser.click('[aria-label="Acknowledge call-pay"]')
    browser.find(".trouble .silence", "Acknowledged")
    on_call.open("/jobs?q=call-pay")
    browser.find("td.calm", "Acknowledged by")
    on_call.open("/jobs/call-pay")
    browser.click(".trouble button", "Unacknowledge")
    browser.find('[aria-label="Silence call-pay"]')
    on_call.open("/jobs?q=call-pay")
    browser.click('[aria-label="Select call-pay"]')
    browser.click(".bulk button", "Silence")
    browser.click("dialog button", "Silence")
    browser.find("td.calm", "Silenced")
    browser.click('.row-actions [aria-label="Acknowledge call-pay"]')
    browser.find("td.calm", "Acknowledged by")


def test_a_short_silence_after_an_acknowledgement_ends_with_a_message(on_call: Dashboard) -> None:
    browser = on_call.browser
    with receiver() as chat:
        on_call.server.call("PUT", "/v1/channels/chat", {"webhook": chat.url, "rules": [{"jobs": ["call-quiet"]}]})
        on_call.job("call-quiet", schedule="@manually", tags=ONE)
        end(on_call, "call-quiet", 3)
        until(lambda: chat.requests, 60, "the failure is told")
        on_call.open("/jobs/call-quiet")
        browser.click('[aria-label="Acknowledge call-quiet"]')
        browser.find(".trouble .silence", "Acknowledged")
        browser.click('[aria-label="Silence call-quiet"]')
        browser.find("dialog", "it replaces the acknowledgement by ann.")
        on_call.look("silence")
        browser.click("dialog .mode", "Other")
        browser.fill("#silence-for", "2s")
        browser.click("dialog button", "Silence")
        until(lambda: any("is still broken" in one.text for one in chat.requests), 60, "its end is told")
    assert silences(on_call) == []


def test_a_message_links_to_the_dialog_that_silences_the_job(on_call: Dashboard) -> None:
    browser = on_call.browser
    on_call.job("call-linked", schedule="@manually", tags=ONE)
    end(on_call, "call-linked", 1)
    on_call.open("/jobs/call-linked?dialog=silence")
    browser.click("dialog .mode", "Until it works again")
    browser.click("dialog button", "Silence")
    browser.find(".trouble .silence", "until recovery")
    browser.find(".trouble .calm", "Failing")
    assert browser.script("return location.hash") == "#/jobs/call-linked"
    check_looks(browser)
    end(on_call, "call-linked", 0)
    browser.until("!document.querySelector('.trouble')")


@pytest.mark.full
def test_silence_nodes_channels_and_patterns(on_call: Dashboard) -> None:
    browser, node = on_call.browser, on_call.server.name
    on_call.server.call("PUT", "/v1/channels/chat", {"mail": "ops@example.com"})
    on_call.open(f"/nodes/{node}")
    browser.click("button", "Silence")
    browser.click("dialog button", "Silence")
    browser.find(".silence", f"node {node}")
    on_call.open("/notifications")
    browser.find("td", "No job names it")
    browser.click('[aria-label="Silence chat"]')
    browser.click("dialog button", "Silence")
    browser.find("td .silenced")
    browser.click("a", "New silence")
    browser.fill("#field-jobs", "call-*")
    browser.fill("#field-channels", "nobody")
    browser.click("button", "Save")
    shows_error(browser, "channels", "nobody")
    assert browser.refused(400) == 1
    browser.fill("#field-channels", "chat")
    browser.click("button", "Save")
    browser.find(".silence", "call-* to channel chat")
    browser.click("a", "New maintenance window")
    browser.fill("#field-nodes", "db*")
    browser.put("#field-windows-0-from", "23:30")
    check_looks(browser)
    browser.click("button", "Save")
    browser.find(".silence", "node db*")
    check_looks(browser)
    (window,) = silences(on_call)[-1]["windows"]
    assert (window["schedule"], window["duration"]) == ("0 30 23 * * *", "4h30m")
    browser.click(".silence button", "Remove")
    browser.click("dialog button", "Remove")
    browser.shows("The maintenance window is removed.")
    assert len(silences(on_call)) == 3


@pytest.mark.full
def test_a_chain_whose_first_step_failed_looks_broken(on_call: Dashboard) -> None:
    browser = on_call.browser
    on_call.job("call-extract", schedule="@manually", tags=ONE)
    on_call.job("call-load", parent_job="call-extract", tags=ONE)
    on_call.job("call-publish", parent_job="call-load", tags=ONE)
    end(on_call, "call-extract", 0)
    on_call.open("/jobs?q=call-publish")
    browser.find("td.is", "Succeeded")
    end(on_call, "call-extract", 1)
    browser.shows("Blocked waits for call-extract, which is broken")
    check_looks(browser)
    on_call.open("/jobs?q=call-&by=name")
    browser.shows("1 still broken 2 blocked")
    on_call.open("/jobs/call-publish")
    browser.find(".heading .tone-bad", "Blocked")
    browser.find(".trouble", "waits for call-extract, which is broken")
    browser.until("document.querySelectorAll('.graph-frame a:is(.blocked, :has(.tone-bad))').length === 3")
    browser.script("document.querySelector('.graph').scrollIntoView()")
    assert browser.violations() == []
    end(on_call, "call-extract", 0)
    browser.find(".heading .tone-good", "Succeeded")
    browser.until("!document.querySelector('.trouble, .graph-frame a:is(.blocked, :has(.tone-bad))')")


def test_a_job_that_flaps_is_marked(on_call: Dashboard, tmp_path: Path) -> None:
    browser = on_call.browser
    on_call.job("call-flaky", schedule="@manually", tags=ONE)
    command = f"sh -c 'rmdir {tmp_path}/turn || ! mkdir {tmp_path}/turn'"  # runs by hand would not count
    on_call.server.call(
        "PATCH", "/v1/jobs/call-flaky", {"schedule": "@every 4s", "executor_config": {"command": command}}
    )
    until(lambda: on_call.server.call("GET", "/v1/jobs/call-flaky")["flapping"], 90, "the job flaps")
    on_call.server.call("PATCH", "/v1/jobs/call-flaky", {"schedule": "@manually"})
    end(on_call, "call-flaky", 1)
    on_call.open("/")
    browser.shows("call-flaky flaps")
    end(on_call, "call-flaky", 0)
    browser.click(".recovered summary")
    browser.shows("Recovered call-flaky flaps")
    on_call.open("/jobs?q=call-flaky")
    browser.shows("Succeeded flaps")
    on_call.open("/jobs/call-flaky")
    browser.click('[aria-label="Acknowledge call-flaky"]')
    browser.find(".trouble .calm", "works now, but fails again and again")


def test_the_forms_set_and_keep_who_is_woken(on_call: Dashboard) -> None:
    browser, server = on_call.browser, on_call.server
    server.call("PUT", "/v1/channels/boss", {"mail": "boss@example.com"})
    server.call("PUT", "/v1/channels/an-ops", {"mail": "ops@example.com"})
    on_call.open("/channel/an-ops")
    browser.click("button", "Add a quiet time")
    browser.put("#field-quiet-0-to", "07:30")
    browser.click(".escalation .check", "boss")
    check_looks(browser)
    browser.click("button", "Save")
    browser.shows("escalates to boss after 30m")
    (quiet,) = server.call("GET", "/v1/channels/an-ops")["quiet"]
    assert (quiet["schedule"], quiet["duration"]) == ("0 0 22 * * *", "9h30m")
    on_call.open("/channel/an-ops")
    browser.find("#field-quiet-0-from")
    assert (value(browser, "#field-quiet-0-from"), value(browser, "#field-quiet-0-to")) == ("22:00", "07:30")

    on_call.job("call-form", schedule="@manually")
    on_call.open("/edit/call-form?at=notify")
    choose(browser, "#field-notify-level", "urgent")
    browser.fill("#field-notify-after", "often")
    browser.click(".escalation .check", "boss")
    browser.fill("#field-notify-escalate-after", "15m")
    browser.click("button", "Save…")
    browser.click("dialog button", "Save")
    shows_error(browser, "notify.after", "write a number of failures")
    browser.fill("#field-notify-after", "3")
    browser.shows("urgent · after 3 failures · escalates to boss")
    check_looks(browser)
    browser.click("button", "Save…")
    browser.click("dialog button", "Save")
    browser.click("a", "Edit")
    browser.fill("#field-notify-every", "2h")
    browser.click("button", "Save…")
    browser.click("dialog button", "Save")
    browser.shows("Last runs")
    assert browser.refused(400) > 0, "the save, and the previews of the wrong value"
    assert server.call("GET", "/v1/jobs/call-form")["notify"] == {
        "to": None, "on": ["failure", "recovery"], "every": "2h", "after": "3", "level": "urgent",
        "escalate": {"after": "15m", "to": ["boss"]}, "output": False,
    }  # fmt: skip
