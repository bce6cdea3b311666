"""No button acts twice, and a drain says what it stops."""

from typing import Any

import pytest

from tests.cluster.dashboard.conftest import Dashboard
from tests.support.features.browser import Browser

pytestmark = pytest.mark.needs("chromium-headless-shell", "chromedriver", "axe.js", "etcd")

WATCH_WRITES = """
const send = window.fetch;
window.writes = [];
window.gate = null;
window.fetch = async (url, options) => {
    if ((options.method ?? 'GET') === 'GET') return send(url, options);
    writes.push([`${options.method} ${new URL(url).pathname}`, options.headers['Idempotency-Key']]);
    const answer = await send(url, options);
    await gate;
    return answer;
};
"""
"""Records the page's writes. Their answers wait for the promise `gate`."""
LOSE_ANSWER = """
const [request] = arguments;
const send = window.fetch;
window.fetch = async (url, options) => {
    const answer = await send(url, options);
    if (`${options.method} ${new URL(url).pathname}` !== request || String(url).includes('dry_run')) return answer;
    window.fetch = send;
    throw new TypeError('no answer');
};
"""
"""The server carries out the next such request, but the page gets no answer."""


class Pointer:
    """The mouse, which stays where an element was, whatever appears there."""

    def __init__(self, browser: Browser, selector: str, containing: str = "") -> None:
        self._browser = browser
        self._place = browser.script(
            "arguments[0].scrollIntoView({block: 'center'}); const box = arguments[0].getBoundingClientRect();"
            "return {x: box.x + Math.min(box.width / 2, 16), y: box.y + box.height / 2}",
            browser.find(selector, containing),
        )

    def click(self, *counts: int) -> None:
        """Send these clicks of a series: 2 is the second one of a double click."""
        for count in counts:
            for kind in ("mousePressed", "mouseReleased"):
                event = {"type": kind, "button": "left", "clickCount": count, **self._place}
                self._browser.command("Input.dispatchMouseEvent", event)


def enter(browser: Browser, *, repeated: bool) -> None:
    key = {"key": "Enter", "code": "Enter", "windowsVirtualKeyCode": 13, "text": "\r"}
    browser.command("Input.dispatchKeyEvent", {"type": "keyDown", "autoRepeat": repeated, **key})


def writes(browser: Browser) -> list[Any]:
    return [request for request, _ in browser.script("return writes.splice(0)")]


def test_no_button_acts_twice(dashboard: Dashboard) -> None:
    browser = dashboard.browser
    dashboard.job("twice", schedule="@manually", tags={"node": dashboard.server.name})
    dashboard.open("/jobs/twice")
    run = Pointer(browser, "button", "Run now")
    browser.script(WATCH_WRITES + "gate = new Promise((open) => { window.release = open; });")

    run.click(1, 2, 1)  # while the answer is on its way
    assert browser.script("return [document.activeElement.innerText, document.activeElement.ariaBusy]") == [
        "Run now",
        "true",
    ]
    browser.script("release()")
    browser.until("location.hash.includes('/executions/')")
    assert writes(browser) == ["POST /v1/jobs/twice/run"]

    dashboard.open("/jobs?q=twice")
    toggle = Pointer(browser, "button[aria-label='Disable twice']")
    toggle.click(1)
    enable = browser.find("button[aria-label='Enable twice']:not([aria-busy])")
    toggle.click(2, 3)  # after the answer
    assert writes(browser) == ["PATCH /v1/jobs/twice"]

    browser.script("arguments[0].focus()", enable)
    enter(browser, repeated=False)
    browser.find("button[aria-label='Disable twice']:not([aria-busy])")
    enter(browser, repeated=True)
    assert writes(browser) == ["PATCH /v1/jobs/twice"]

    dashboard.open("/jobs/twice")
    options = Pointer(browser, "button", "Run with options")
    options.click(1)
    browser.find("dialog[open]")
    options.click(2)  # on the backdrop, which closes a dialog
    Pointer(browser, "dialog button[type=submit]").click(1, 2)
    browser.until("location.hash.includes('/executions/')")
    assert writes(browser) == ["POST /v1/jobs/twice/run"]
    dashboard.delete("twice")


def test_other_buttons_and_text_take_fast_clicks(dashboard: Dashboard) -> None:
    browser = dashboard.browser
    dashboard.open("/nodes")
    Pointer(browser, "h1", "Nodes").click(1, 2)
    assert browser.script("return getSelection().toString().trim()") == "Nodes"

    browser.script(
        "return import(document.querySelector('script[type=module]').src.replace('main.js', 'lib.js'))"
        ".then(({html, render}) => { window.pages = 0;"
        "render(html`<button id='next' onClick=${() => pages++}>Next</button>`, document.querySelector('h1')); })"
    )
    Pointer(browser, "#next").click(1, 2, 3)
    enter(browser, repeated=False)
    enter(browser, repeated=True)
    assert browser.script("return pages") == 5


def test_a_run_whose_answer_was_lost_is_not_started_again(dashboard: Dashboard) -> None:
    browser = dashboard.browser
    dashboard.job("lost", schedule="@manually", tags={"node": dashboard.server.name})
    dashboard.open("/jobs/lost")
    browser.find("button", "Run now")
    browser.script(WATCH_WRITES + "gate = {then: (_, fail) => fail(new TypeError('no answer'))};")
    browser.click("button", "Run now")
    browser.shows("can’t be reached")
    browser.script("gate = null")
    browser.click("button", "Run now")
    browser.until("location.hash.includes('/executions/')")
    first, second = browser.script("return writes")
    assert first == second
    assert len(dashboard.server.call("GET", "/v1/activity?name=lost&action=ran")) == 1
    dashboard.delete("lost")


def test_a_job_whose_answer_was_lost_is_not_called_unsaved(dashboard: Dashboard) -> None:
    browser = dashboard.browser
    dashboard.open("/new")
    browser.fill("#field-name", "doubtful")
    browser.fill("#field-executor_config-command", "echo once")
    browser.script(LOSE_ANSWER, "POST /v1/jobs")
    browser.click("button[type=submit]", "Create")
    browser.find(".error-box", "No answer: this may have worked, or not.")
    dashboard.look("lost-answer")
    browser.click("button[type=submit]", "Create")
    browser.shows("doubtful was created.")

    browser.click("a", "Edit")
    browser.fill("#field-executor_config-command", "echo twice")
    browser.script(LOSE_ANSWER, "PUT /v1/jobs/doubtful")
    browser.click("button[type=submit]", "Save")
    browser.click("dialog button", "Save")
    browser.find(".error-box", "No answer: this may have worked, or not.")
    browser.click("button[type=submit]", "Save")
    browser.click("dialog button", "Save")
    browser.shows("doubtful was changed.")
    assert len(dashboard.server.call("GET", "/v1/jobs/doubtful/changes")) == 2
    dashboard.delete("doubtful")


def test_a_drain_says_what_it_stops(dashboard: Dashboard) -> None:
    browser, name = dashboard.browser, dashboard.server.name
    dashboard.job("only-there", schedule="@yearly", tags={"node": name}, catchup={"window": "2h"})
    dashboard.open("/nodes")
    browser.shows(f"Leader {dashboard.cluster.wait_for_leader().name} Epoch")
    browser.click("a.opens", name)
    browser.click("button", "Drain")
    browser.find("dialog", "will have no node")
    assert browser.find("dialog tr", "only-there").text.endswith("2 h")
    assert browser.violations() == []
    try:
        Pointer(browser, "dialog button", "Drain anyway").click(1, 2)
        browser.find("section[aria-label$='no node']", "only-there")
        assert browser.violations() == []
        browser.click("button", "Undrain")
        browser.until("!document.querySelector('.impacted, dialog')")
    finally:
        dashboard.server.call("POST", f"/v1/nodes/{name}/undrain")
        dashboard.server.call("DELETE", "/v1/jobs/only-there")
