"""Calendars: what they exclude next, who uses them, and the form that makes and changes them."""

from datetime import UTC, date, datetime
from pathlib import Path

import pytest

from tests.cluster.dashboard.conftest import Dashboard
from tests.cluster.dashboard.jobs.test_forms import shows_error, unfold

pytestmark = pytest.mark.needs("chromium-headless-shell", "chromedriver", "axe.js", "etcd")

TODAY = datetime.now(UTC).date()
YEAR = TODAY.year + 1
PARTY_DAY = next((date(TODAY.year, month, 1) for month in (3, 8, 12) if month > TODAY.month + 1), date(YEAR, 3, 1))
"""This day is no holiday, and near enough to be among the next excluded times that the pages list."""
PARTY = (
    f"BEGIN:VEVENT\nDTSTART:{PARTY_DAY:%Y%m%d}T200000Z\nDTEND:{PARTY_DAY:%Y%m%d}T230000Z\nSUMMARY:Party\nEND:VEVENT\n"
)


def test_make_change_and_delete_a_calendar(dashboard: Dashboard, tmp_path: Path) -> None:
    browser, server = dashboard.browser, dashboard.server
    dashboard.open("/calendars")
    browser.click("a", "New calendar")
    browser.fill("#field-name", "Office")
    browser.fill("#field-timezone", "Nowhere")
    browser.click("button", "Add a country")
    browser.fill("#field-holidays-0", "XX")
    browser.fill("#field-days", "soon")
    browser.click("button", "Save")
    browser.shows("Not saved.")
    for field, text in (("name", "'O'"), ("timezone", "Nowhere"), ("days", "'soon' is not a day")):
        shows_error(browser, field, text)
    browser.shows("XX not available")
    assert browser.violations() == []
    browser.fill("#field-name", "office")
    browser.fill("#field-timezone", "UTC")
    browser.fill("#field-holidays-0", "US")
    browser.fill("#field-days", "12-24")
    browser.put("input[type=date]", f"{YEAR}-02-01")
    browser.click(".clicks button", "Add")
    browser.until(f"document.querySelector('#field-days').value === '12-24\\n{YEAR}-02-01'")
    file = tmp_path / "party.ics"
    file.write_text(PARTY)
    browser.find("#field-icalendar").send_keys(str(file))
    browser.shows("1 event.")
    unfold(browser, "Hours")
    browser.click("button", "Add a time")
    browser.click("#field-blackouts-0-kind option", "repeatedly")
    browser.fill("#field-blackouts-0-schedule", "0 0 4 7 *")
    browser.fill("#field-blackouts-0-duration", "1h")
    browser.find(".beside", "Party")
    browser.click("button", "Save")
    day = f"1 {PARTY_DAY:%b}" if PARTY_DAY.year == TODAY.year else f"1 {PARTY_DAY:%b %Y}"
    browser.shows("Saved office.", "The coming year", "Christmas Day", f"{day}, 20:00–23:00 Party")
    assert browser.violations() == []
    assert browser.refused(400) >= 1
    made = server.call("GET", "/v1/calendars/office")
    assert (made["holidays"], made["days"], made["icalendar"]) == (["US"], ["12-24", f"{YEAR}-02-01"], PARTY)

    dashboard.job("0-office", schedule="@daily", calendars=["office"])
    browser.find(".pill", "0-office")
    browser.click(".crumbs a", "Calendars")
    browser.find("tr .pill", "0-office")
    assert browser.violations() == []
    server.call("PUT", "/v1/calendars/office", {"all_jobs": True, "description": "Closed by another user"})
    browser.shows("Closed by another user", "all jobs", "nothing within a year")
    browser.click("a.opens", "office")
    browser.click("button", "Delete")
    browser.shows("office can’t be deleted", "It is used by 1 job. Remove it there first. 0-office")
    browser.click("dialog button", "Close")
    server.call("DELETE", "/v1/jobs/0-office")
    browser.click("button", "Delete")
    browser.click("dialog button", "Delete")
    browser.shows("office was deleted.")
    browser.refused(404)  # the page may have loaded it again just before it knew


def test_a_new_calendar_does_not_replace_another(dashboard: Dashboard) -> None:
    browser = dashboard.browser
    dashboard.server.call("PUT", "/v1/calendars/taken", {"days": ["12-25"]})
    dashboard.open("/calendar")
    browser.fill("#field-name", "taken")
    browser.click("button", "Save")
    shows_error(browser, "name", "is in use: choose another name, or edit that calendar")
    assert browser.refused(412) == 1
