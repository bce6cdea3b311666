"""The timeline: finding an overlap and moving a job, by mouse, touch and keyboard, and a node that is away."""

import time
from collections.abc import Generator
from functools import partial
from typing import Any
from urllib.error import HTTPError

import pytest

from dkronpy.core.values.times import format_rfc3339
from dkronpy.core.values.units import DAY, HOUR, MINUTE
from tests.cluster.dashboard.conftest import Dashboard
from tests.cluster.dashboard.runs.test_two_runs import evaluate
from tests.support.features.browser import PHONE, WIDE, Browser
from tests.support.features.hand import Hand
from tests.support.waiting import until

pytestmark = pytest.mark.needs("chromium-headless-shell", "chromedriver", "axe.js", "etcd")

DUE = (time.time_ns() // HOUR + 6) * HOUR
"""When `night-backup` is due. `night-vacuum` follows half an hour later, and both take 50 minutes."""
SCHEDULE = ".tl-panel [name=schedule]"


def daily(ns: int) -> str:
    return f"{ns // MINUTE % 60} {ns // HOUR % 24} * * *"


def import_run(server, job: str, run: dict[str, Any]) -> bool:
    """Return False while the server is still deleting the history of the previous test's job of this name."""
    try:
        server.call("POST", f"/v1/jobs/{job}/executions?count", [run])
    except HTTPError as error:
        error.close()
        if error.code != 409:
            raise
        return False
    return True


def add_job(dashboard: Dashboard, name: str, schedule: str, began: int, length: int) -> None:
    """Create a job of the group `night` with one past run."""
    server = dashboard.server
    node = next(member for member in server.call("GET", "/v1/members") if member["Tags"].get("server") != "true")
    fields = {"tags": {"node": node["Name"]}, "catchup": {"window": "1m"}, "concurrency_groups": ["night"]}
    dashboard.job(name, schedule=schedule, timezone="UTC", **fields)
    run: dict[str, Any] = {"group": began, "node_name": node["Name"], "state": "success", "exit_code": 0}
    times = {"started_at": format_rfc3339(began), "finished_at": format_rfc3339(began + length)}
    until(partial(import_run, server, name, run | times), 60, "the run is imported")


@pytest.fixture
def night(dashboard: Dashboard) -> Generator[Dashboard]:
    server = dashboard.server
    server.call("PUT", "/v1/groups/night", {"max": 1})
    for name, due in (("night-backup", DUE), ("night-vacuum", DUE + 30 * MINUTE)):
        add_job(dashboard, name, daily(due), due - DAY, 50 * MINUTE)
    until(lambda: server.call("GET", "/v1/timeline/overlaps?group=night")["total"], 60, "the lengths are known")
    yield dashboard
    dashboard.browser.size(*WIDE)
    dashboard.browser.open("about:blank")
    for path in ("jobs/night-backup", "jobs/night-vacuum", "groups/night"):
        server.call("DELETE", f"/v1/{path}")


def schedule(dashboard: Dashboard, name: str) -> str:
    return dashboard.server.call("GET", f"/v1/jobs/{name}")["schedule"]


def proposes(browser: Browser, text: str) -> None:
    """Wait until the panel offers to save this schedule."""
    ready = "document.querySelector('.tl-panel .primary:enabled')"
    browser.until(f"{ready} && document.querySelector('{SCHEDULE}').value === '{text}'")


def drag(browser: Browser, selector: str, hours: int, *, touch: bool = False) -> None:
    """Drag from the middle of an element by some hours of a day's timeline."""
    x, y, width = browser.script(
        "arguments[0].scrollIntoView({block: 'center'}); const box = arguments[0].getBoundingClientRect();"
        "const track = document.querySelector('.tl-track').getBoundingClientRect();"
        "return [box.x + box.width / 2, box.y + box.height / 2, track.width]",
        browser.find(selector),
    )
    steps = ("touchStart", "touchMove", "touchEnd") if touch else ("mousePressed", "mouseMoved", "mouseReleased")
    for step, at in zip(steps, (x, x + width * hours / 24, x + width * hours / 24), strict=True):
        if touch:
            points = [] if step == "touchEnd" else [{"x": at, "y": y}]
            browser.command("Input.dispatchTouchEvent", {"type": step, "touchPoints": points})
        else:
            browser.command("Input.dispatchMouseEvent", {"type": step, "x": at, "y": y, "button": "left"})


def test_find_an_overlap_and_move_a_job(night: Dashboard) -> None:
    browser, hand = night.browser, Hand(night.browser)
    night.open("/")
    hand.click(".nav a", "Timeline")
    browser.shows("night-backup and night-vacuum overlap, but the group night allows only 1 run at a time")
    hand.click("[aria-label='Move night-vacuum']")
    browser.shows("What if night-vacuum ran", "Solved", "31 runs move 20 min later")
    browser.find(".tl-bar.ghost")
    assert schedule(night, "night-vacuum") == daily(DUE + 30 * MINUTE)
    assert browser.violations() == []
    hand.click(".tl-panel .primary", "Save")
    browser.shows("night-vacuum has its new schedule", "No overlaps are in sight")
    assert schedule(night, "night-vacuum") == daily(DUE + 50 * MINUTE)
    assert hand.clicks == 3


def test_bars_move_by_mouse_keys_typing_and_touch(night: Dashboard) -> None:
    browser = night.browser
    night.open("/timeline?job=night-backup")
    browser.shows("1 overlap ahead")
    drag(browser, ".tl-bar.coming", 2)
    proposes(browser, daily(DUE + 2 * HOUR))
    browser.press("arrow_right")
    proposes(browser, daily(DUE + 2 * HOUR + 5 * MINUTE))
    typed = browser.script("return document.querySelector('.tl-panel [name=to]').value")
    browser.put(".tl-panel [name=to]", f"{typed[:-1]}{int(typed[-1]) + 1}")
    proposes(browser, daily(DUE + 2 * HOUR + 6 * MINUTE))
    browser.fill(SCHEDULE, "61 * * * *")
    browser.shows("out of range")
    browser.fill(SCHEDULE, "7 7 * * *")
    proposes(browser, "7 7 * * *")
    assert browser.refused(400)
    night.server.call("PATCH", "/v1/jobs/night-backup", {"owner": "Platform"})
    browser.click(".tl-panel .primary")
    browser.shows("Somebody has changed the job since")
    assert browser.refused(412) == 1
    browser.click(".toast button")
    browser.click(".tl-panel button", "Discard")
    browser.until("!document.querySelector('.tl-panel, .ghost')")
    assert schedule(night, "night-backup") == daily(DUE)

    browser.size(*PHONE)
    browser.until("document.querySelectorAll('.tl-axis span').length < 6")
    drag(browser, ".tl-bar.coming", 3, touch=True)
    proposes(browser, daily(DUE + 3 * HOUR))
    assert browser.script("return document.documentElement.scrollWidth") <= PHONE[0]
    browser.press("escape")

    browser.click("button", "Week")
    browser.find(".tl-bar.success")
    browser.script("document.querySelector('.tl-track').focus()")
    browser.press("home")
    browser.find(".tl-tip", "took 50 min")
    browser.press("enter")
    browser.until("location.hash.startsWith('#/jobs/night-backup/executions/')")


def test_a_node_that_is_away(night: Dashboard) -> None:
    browser, node = night.browser, night.server.call("GET", "/v1/jobs/night-backup")["tags"]["node"]
    night.open(f"/nodes/{node}")
    browser.click(".heading a", "Timeline")
    browser.fill(".filters .search", "night-backup")
    browser.until("location.hash.includes('q=night-backup') && document.querySelectorAll('.tl-bar[style]').length == 1")
    browser.until("!document.querySelector('[aria-busy=true]')")
    drag(browser, ".tl-now", 9)
    browser.shows(f"What if {node} were away", "No node")
    browser.find(".tl-bar.coming.bad")
    browser.click(".tl-label button", "Away…")
    browser.shows(f"What if {node} were away on")
    assert browser.violations() == []


def test_jobs_that_are_due_every_five_minutes(night: Dashboard) -> None:
    browser, server = night.browser, night.server
    for name in ("night-backup", "night-vacuum"):
        server.call("POST", f"/v1/jobs/{name}/toggle")
    hours = ",".join(map(str, sorted((DUE // HOUR + later) % 24 for later in range(5))))
    for name in ("often-a", "often-b"):  # They are not due during the test, so their usual length stays.
        add_job(night, name, f"*/5 {hours} * * *", DUE - DAY, 2 * MINUTE)
    try:
        until(lambda: server.call("GET", "/v1/timeline/overlaps?search=often")["total"], 60, "the lengths are known")
        night.open("/timeline?q=often&range=month")
        browser.shows("The overlaps go on, but are too many to mark after")
        night.look("overlaps-month")
        night.open("/timeline?q=often")
        browser.click("[aria-label^='Move often']")
        proposes(browser, f"2-57/5 {hours} * * *")
        browser.shows("Solved")
        browser.refused(400)  # Five minutes later, the last run would leave its hours.
    finally:
        for name in ("often-a", "often-b"):
            night.delete(name)


def test_a_week_is_the_same_in_every_time_zone(dashboard: Dashboard) -> None:
    browser, starts = dashboard.browser, []
    period = "(module.shownPeriod().start + module.shownPeriod().length / 4 - Date.now()) / module.HOUR"
    try:
        for zone in ("Pacific/Auckland", "America/Los_Angeles"):
            browser.open("about:blank")
            browser.command("Emulation.setTimezoneOverride", {"timezoneId": zone})
            dashboard.open("/timeline?range=week")
            starts.append(evaluate(dashboard, "views/timeline/axis.js", period))
    finally:
        browser.command("Emulation.setTimezoneOverride", {"timezoneId": ""})
    assert all(-1.5 < hours <= 0 for hours in starts), "it begins a quarter of a week before the last full hour"
