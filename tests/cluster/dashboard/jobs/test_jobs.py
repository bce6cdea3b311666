"""The list of jobs and a job's page: find jobs, act on them, read about them, bring back what they were."""

import time
from typing import Any

import pytest

from dkronpy.core.values.times import format_rfc3339
from tests.cluster.dashboard.conftest import Dashboard
from tests.support.features.browser import PHONE, WIDE, Browser
from tests.support.processes import SECOND
from tests.support.waiting import until

pytestmark = pytest.mark.needs("chromium-headless-shell", "chromedriver", "axe.js", "etcd")

DAY = 86_400 * SECOND
NEW_YORK = {"schedule": "0 0 3 * * *", "timezone": "America/New_York"}
NOTES = """## When it fails

1. run `df -h` and [read *this*](https://wiki.example.com/disk)
2. ask <b>Ann</b>, [not him](javascript:alert(1)), ![picture](https://images.example.com/a.png)
"""


def rows(browser: Browser) -> list[str]:
    """Return the names in the table of jobs."""
    return browser.script("return [...document.querySelectorAll('td .name')].map((one) => one.textContent)")


def address(browser: Browser) -> str:
    return browser.script("return location.hash")


def imported(dashboard: Dashboard, job: str, states: list[str]) -> None:
    """Add a run for each day up to yesterday, the newest first."""
    now = time.time_ns()
    records: list[dict[str, Any]] = []
    for back, state in enumerate(states, 1):
        due = now - back * DAY
        times = {"started_at": format_rfc3339(due), "finished_at": format_rfc3339(due + 5 * SECOND)}
        records.append({"group": due, "node_name": "s1", "state": state, "exit_code": int(state != "success"), **times})
    dashboard.server.call("POST", f"/v1/jobs/{job}/executions", records)


def test_times_are_on_the_jobs_clock_and_say_so(dashboard: Dashboard) -> None:
    browser = dashboard.browser
    dashboard.job("zone-york", **NEW_YORK)
    dashboard.job("zone-none", schedule="0 0 3 * * *")
    dashboard.open("/jobs?q=zone-")
    browser.find(".schedule", "New York")
    next_fire = "return document.querySelector('td[title*=\":00\"]').title"
    dashboard.open("/jobs/zone-york")
    browser.shows("At 03:00 in America/New_York")
    try:
        browser.click('select option[value="job"]')
        browser.shows("03:00:00 New York")
        dashboard.open("/jobs?q=zone-york")
        browser.until("document.querySelectorAll('td .name').length === 1")
        assert browser.script(next_fire).endswith("03:00:00 New York")
        dashboard.run("zone-york")
        dashboard.open("/runs?job=zone-york")
        browser.find("td", "New York")
        dashboard.open("/jobs/zone-none")
        zone = dashboard.server.call("GET", "/v1/whoami")["timezone"]
        browser.shows(f"{zone}, the cluster’s", f"03:00:00 {zone.rpartition('/')[2].replace('_', ' ')}")
    finally:
        browser.click('select option[value="viewer"]')


def test_find_jobs_by_words_and_by_what_they_share(dashboard: Dashboard) -> None:
    browser = dashboard.browser
    dashboard.job(
        "find-dump", "pg_dump orders | gzip", owner="Finders", metadata={"team": "blue"}, schedule="@manually"
    )
    dashboard.job("find-mail", "sendmail orders", tags={"found": "yes"}, metadata={"team": "red"}, schedule="@manually")
    dashboard.open("/jobs")
    browser.type('input[type="search"]', "orders GZIP")
    browser.until("document.querySelectorAll('td .name').length === 1")
    assert rows(browser) == ["find-dump"]
    browser.fill('input[type="search"]', "find-")
    browser.until("document.querySelectorAll('td .name').length === 2")
    browser.click('select[aria-label="Owner"] option', "Finders (1)")
    browser.until("document.querySelectorAll('td .name').length === 1")
    assert address(browser) == "#/jobs?q=find-&owner=Finders"
    dashboard.open("/jobs?tag=found%3Dyes")
    browser.find("td .name", "find-mail")
    assert rows(browser) == ["find-mail"]
    dashboard.open("/jobs?q=find-")
    browser.click('select[aria-label="Folders"] option', "Folders by team")
    browser.shows("blue 1 job", "red 1 job")
    assert rows(browser) == []
    assert browser.violations() == []
    browser.click(".folder a", "red")
    browser.until("document.querySelectorAll('td .name').length === 1")
    assert rows(browser) == ["find-mail"]
    browser.driver.refresh()
    browser.find("td .name", "find-mail")
    browser.click(".folder a", "red")
    browser.until("!document.querySelector('td .name')")


@pytest.mark.full
def test_a_full_page_of_long_names_in_another_alphabet(dashboard: Dashboard) -> None:
    """The page names all its jobs in several URLs, where each of these letters takes six bytes."""
    names = [f"ночная-выгрузка-заказов-из-магазина-на-склад-{number}" for number in range(50)]
    for name in names:
        dashboard.job(name, schedule="@manually")
    dashboard.open("/jobs?q=выгрузка")
    dashboard.browser.until("document.querySelectorAll('td .told').length === 50")
    for name in names:
        dashboard.delete(name)


def test_act_on_a_job_in_its_row(dashboard: Dashboard) -> None:
    browser = dashboard.browser
    dashboard.job("row-one", "sleep 600", schedule="@every 1h", tags={"server": "true:1"})
    dashboard.job("row-two", schedule="@every 1h")
    dashboard.open("/jobs?q=row-")
    browser.find("td .name", "row-two")
    browser.find('select[aria-label="Tag"]')  # the last of the filters, which may need a second line
    top = "return document.querySelector('table').getBoundingClientRect().top"
    before = browser.script(top)
    browser.click('input[aria-label="Select row-two"]')
    browser.shows("1 job selected")
    assert browser.script(top) == before, "the table stays where it is"
    browser.click('button[aria-label="Disable row-two"]')
    browser.find("td .state", "Disabled")
    browser.click('button[aria-label="Run row-one"]')
    browser.until("location.hash.startsWith('#/jobs/row-one')")
    dashboard.open("/jobs?q=row-")
    browser.find("td .state", "Running")
    assert browser.violations() == []
    browser.click('button[aria-label="End row-one"]')
    browser.click("dialog button", "End")
    runs = "/v1/jobs/row-one/executions?skipped=true&output_size_limit=0"
    until(lambda: dashboard.server.call("GET", runs)[0]["state"] == "killed", 60, "the run is killed")
    browser.script(
        "const place = document.querySelector('td.schedule').getBoundingClientRect();"
        "document.elementFromPoint(place.x + place.width / 2, place.y + place.height / 2).click()"
    )  # the whole row is a link
    browser.until("location.hash === '#/jobs/row-one'")


def test_the_first_job_is_on_the_first_screen_of_a_phone(dashboard: Dashboard) -> None:
    browser = dashboard.browser
    dashboard.job("phone", schedule="@every 1h", owner="Somebody")
    browser.size(*PHONE)
    try:
        dashboard.open("/jobs?q=phone")
        browser.find("td .name", "phone")
        assert browser.script("return document.querySelector('td .name').getBoundingClientRect().bottom") < 300
        browser.click("button", "Filter")
        browser.find('select[aria-label="Owner"]')
    finally:
        browser.size(*WIDE)


def test_notes_and_links(dashboard: Dashboard) -> None:
    browser = dashboard.browser
    links = {"Runbook": "https://wiki.example.com/x", "Trap": "javascript:alert(1)", "team": "blue"}
    dashboard.job("noted", schedule="@manually", notes=NOTES, metadata=links)
    dashboard.open("/jobs/noted")
    browser.find(".prose li code", "df -h")
    browser.shows("ask <b>Ann</b>, not him", "Trap=javascript:alert(1)")
    found = browser.script("return [...document.querySelectorAll('section[aria-label=Notes] a')].map((a) => a.href)")
    pages = ["https://wiki.example.com/disk", "https://images.example.com/a.png", "https://wiki.example.com/x"]
    assert found == pages
    assert browser.violations() == []


def test_what_runs_of_another_system_say(dashboard: Dashboard) -> None:
    """Their results count, and each bar and day opens what it stands for."""
    browser = dashboard.browser
    dashboard.job("brought", schedule="@manually")
    imported(dashboard, "brought", ["success", "failed", "success"])
    newest = dashboard.server.call("GET", "/v1/jobs/brought/executions?output_size_limit=0")[0]["id"]
    dashboard.open("/jobs?q=brought")
    browser.find("td .state", "Succeeded")
    assert "Never ran" not in browser.text_of("tbody")
    browser.click(".strip a:first-child")
    browser.until(f"location.hash === '#/jobs/brought/executions/{newest}'")
    dashboard.open("/jobs/brought")
    browser.find(".heading .state", "Succeeded")
    browser.click("a.day.bad")
    browser.until("location.hash.startsWith('#/jobs/brought?tab=runs&time=')")
    begin, _, end = browser.script("return new URLSearchParams(location.hash.split('?')[1]).get('time')").partition(
        ".."
    )
    failed = dashboard.server.call("GET", "/v1/jobs/brought/executions?output_size_limit=0")[1]["started_at"]
    assert begin <= failed < end


def test_rename_a_job(dashboard: Dashboard) -> None:
    browser = dashboard.browser
    dashboard.job("misnamed", schedule="H H 1 1 *")
    dashboard.open("/jobs/misnamed")
    browser.click("summary", "More")
    browser.click("button", "Rename")
    browser.fill("#new-name", "well-named")
    assert browser.violations() == []
    browser.click("dialog button", "Rename")
    browser.find("dialog", "hash_id: misnamed")
    browser.click("dialog button", "Open the job")
    browser.find("h1", "well-named")
    browser.refused(404)


def test_pages_under_an_old_name_link_to_the_renamed_job(dashboard: Dashboard) -> None:
    browser = dashboard.browser
    dashboard.job("old-name", schedule="@manually")
    dashboard.server.call("POST", "/v1/jobs/old-name/rename", {"name": "größer"})
    for view in ("/jobs/old-name", "/edit/old-name", "/jobs/old-name/runs/1"):
        dashboard.open(view)
        browser.click(".error-box a", "Open größer")
        browser.find("h1", "größer")
    assert browser.refused(404) >= 3


def test_bring_back_an_earlier_version(dashboard: Dashboard) -> None:
    browser, server = dashboard.browser, dashboard.server
    dashboard.job("earlier", "echo one", schedule="@every 1h")
    server.call("PATCH", "/v1/jobs/earlier", {"schedule": "@every 2h", "owner": "Somebody"})
    dashboard.open("/jobs/earlier?tab=changes")
    browser.click("button", "Bring back this version")
    browser.find("dialog .difference", "@every 2h")
    assert browser.violations() == []
    browser.click("dialog button", "Bring back")
    browser.shows("earlier is as it was on")
    now = server.call("GET", "/v1/jobs/earlier")
    assert (now["schedule"], now["owner"]) == ("@every 1h", "")


def test_bring_back_a_deleted_job(dashboard: Dashboard) -> None:
    browser = dashboard.browser
    dashboard.job("gone", schedule="@every 1h")
    dashboard.delete("gone")
    dashboard.open("/jobs/gone")
    browser.shows("This job was deleted by someone")
    browser.click("button", "Bring back")
    browser.shows("gone is back.", "Next runs")
    dashboard.open("/jobs?q=gone")
    browser.click('input[aria-label="Select gone"]')
    browser.click(".bulk button", "Delete")
    browser.click("dialog button", "Delete")
    browser.click(".toast button", "Undo")
    browser.find("td .name", "gone")
    until(lambda: not dashboard.server.call("GET", "/v1/deleted-jobs?name=gone"), 30, "the job is back")
    assert browser.refused(404) >= 1
    browser.open("about:blank")
