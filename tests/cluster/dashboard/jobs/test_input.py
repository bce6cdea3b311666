"""What is saved is what the form showed, or the form says why not."""

import random

import pytest
from selenium.webdriver.common.action_chains import ActionChains
from selenium.webdriver.common.keys import Keys

from tests.cluster.dashboard.jobs.test_forms import shows_error, unfold, value
from tests.conftest import FULL

pytestmark = pytest.mark.needs("chromium-headless-shell", "chromedriver", "axe.js", "etcd")

UNFOLD_ALL = "document.querySelectorAll('details.fold').forEach((one) => (one.open = true))"
ODD = {"lines": "one\ntwo=2", "padded": " x ", "list": "a=1, b=2", "empty": "", "größe": "é"}


def shell(**options):
    return {"executor": "shell", "executor_config": options}


SHAPES = [
    [
        {"schedule": "0 6 * * 0-7"},
        {"schedule": "0 15 4 L * *", "timezone": "America/New_York", "spread": "30m"},
        {"schedule": "@every 90s", "starts_at": "2090-03-01T02:30:00.25Z", "expires_at": "2091-01-01T00:00:00+05:30"},
        {"schedule": "H H * * *", "hash": "dsari", "hash_id": "other"},
        {"schedules": [{"schedule": "@daily", "timezone": "Asia/Tokyo", "env": {"A": "1,B=2"}}]},
        {"schedule": "@manually", "ephemeral": True},
        {"parent_job": "shape-parent"},
        {"depends_on": {"parents": [{"job": "shape-parent", "on": "failure"}], "window": "90m", "match": "newest"}},
    ],
    [
        shell(command="echo 'a  b' ", shell="1", env="A=1,B=x y", cwd="/tmp"),
        shell(command="/bin/date -u", env='{"A": "one\\ntwo", "B": ""}', clean_env="true", timeout="90s"),
        shell(script="#!/bin/sh\n\techo é \n\n", nice="5", payload="aW5wdXQ="),
        {"executor": "http", "executor_config": {"method": "POST", "url": "http://localhost/a?b=c", "body": "{\r\n}"}},
        {"executor": "count", "executor_config": {"last_number": "03", "words": "x", "names": "a, b", "aloud": "T"}},
    ],
    [{}, {"tags": {"node": "a1"}}, {"tags": {"region": "global:2", "dc": "dc1"}}, {"every_node": True}],
    [
        {},
        {"parameters": [{"name": "DAY", "choices": [" a", "b, c"], "default": " a"}, {"name": "N", "default": ""}]},
        {"blackouts": [{"schedule": "0 0 22 * * *", "duration": "90m"}], "notes": "# Notes\r\n\n  two\n"},
        {"retries": 3, "retry": {"initial": "1500ms", "on": "any"}, "catchup": {"window": "0s", "policy": "none"}},
        {"notify": {"to": [], "on": ["unusual"], "every": "0s", "after": "3"}, "grace": "0s", "expected": "2h"},
        {"concurrency": "queue_newest", "processors": {"log": {"forward": "true"}}, "retention": {"runs": 5}},
    ],
]
"""The variants of each part of a job: when, what, where, and the rest."""
EDITS = [
    ("owner", "Ann Lee", "Ann Lee"),
    ("displayname", "A title", "A title"),
    ("priority", "-7", -7),
    ("metadata", "\nadded=1", {**ODD, "added": "1"}),
]
"""A field, what is typed at its end, and its value then."""


@pytest.mark.parametrize("seed", range(4 if FULL else 1))
def test_changing_one_field_keeps_all_others(dashboard, seed):
    """Each variant and each edit occurs with every seed, which decides how they are combined."""
    browser, server, chance = dashboard.browser, dashboard.server, random.Random(seed)
    dashboard.job("shape-parent", schedule="@manually")
    *parts, edits = [chance.sample(variants, len(variants)) for variants in (*SHAPES, EDITS)]
    for number in range(max(map(len, SHAPES))):
        name = f"shape-{seed}-{number}"
        shape = {field: value for part in parts for field, value in part[number % len(part)].items()}
        dashboard.job(name, disabled=True, metadata=ODD, **shape)
        before = server.call("GET", f"/v1/jobs/{name}")
        field, typed, expected = edits[number % len(edits)]
        dashboard.open(f"/edit/{name}")
        browser.find("h1", name)
        browser.find(".editor")
        browser.script(UNFOLD_ALL)
        if field == "priority":
            browser.type("#field-priority", typed)
        else:
            browser.find(f"#field-{field}").send_keys(typed)
        browser.click(".deciding button", "Save")
        browser.click("dialog button", "Save")
        browser.shows(f"{name} was changed.")
        after = server.call("GET", f"/v1/jobs/{name}")
        assert after == {**before, field: expected, "updated_at": after["updated_at"]}, shape
    browser.open("about:blank")


def test_the_job_form_keeps_what_was_typed_or_says_why_not(dashboard):
    browser, server = dashboard.browser, dashboard.server
    config = {"command": "true", "env": "A=1,B=2"}
    metadata = {"imported_command": "true", "team": "shop"}
    dashboard.job("shared", schedule="0 6 * * 0-7", displayname="Kept", executor_config=config, metadata=metadata)
    dashboard.open("/edit/shared")
    browser.put(".clicks [type=time]", "07:30")
    browser.until("document.querySelector('#field-schedule').value === '30 7 * * 0-7'")
    assert browser.script("return document.querySelectorAll('.days :checked').length") == 7
    browser.fill("#field-schedule", "0 6 * * MON")
    browser.find(".days :disabled + span", "Mon")
    assert browser.script("return getComputedStyle(document.querySelector('.days :disabled + span')).opacity") == "1"

    browser.fill("#field-schedule", "*/10 * * * *")
    minutes = browser.find("[aria-label=Minutes]")
    minutes.send_keys(Keys.END, Keys.BACKSPACE, Keys.BACKSPACE)
    unfold(browser, "More schedules", "Exclusions")
    browser.find("#field-starts_at").send_keys("03032")  # no time, in any order of day and month
    browser.fill("#field-metadata", "team=a\nteam=b")
    browser.click(".deciding button", "Save")
    browser.shows("Schedule: needs 1 to 9999 minutes", "Not before: needs a date and a time")
    shows_error(browser, "metadata", "has “team” twice")
    minutes.send_keys("5")
    assert (value(browser, "[aria-label=Minutes]"), value(browser, "#field-schedule")) == ("5", "*/5 * * * *")
    browser.put("#field-starts_at", "2090-03-03T04:00")
    browser.fill("#field-metadata", "imported_command=true\nteam=shop, floor=2")
    browser.shows("“team=shop, floor=2” counts as one")

    browser.click("button", "Add a calendar")
    browser.fill("#field-calendars-0", "nowhere")
    browser.click(".deciding button", "Save")
    browser.click("dialog button", "Save")
    browser.find(".error-box", "Calendar 1: there is no calendar 'nowhere': create it first")
    browser.click("[aria-label='Remove calendar 1']")

    browser.click("button", "Add a variable")
    browser.fill("[aria-label='Variable 3: name']", "MINE")
    server.call("PATCH", "/v1/jobs/shared", {"executor_config": {"env": "A=1,B=2,THEIRS=3"}})
    browser.click(".deciding button", "Save")
    browser.click("dialog button", "Merge and save")
    browser.shows("shared was changed.")
    job = server.call("GET", "/v1/jobs/shared")
    assert job["executor_config"]["env"] == '{"A":"1","B":"2","THEIRS":"3","MINE":""}'
    assert (job["schedule"], job["starts_at"][:7]) == ("*/5 * * * *", "2090-03")

    dashboard.open("/new?from=shared")
    browser.click("button", "Create")
    browser.shows("shared-copy was created.")
    clone = server.call("GET", "/v1/jobs/shared-copy")
    assert (clone["displayname"], [*clone["metadata"]]) == ("", ["team"])

    browser.script(
        "return import(document.querySelector('script[type=module]').src.replace('main.js', 'views/start/paste.js'))"
        ".then((paste) => paste.openPasted('#!/bin/sh\\necho pasted\\n'))"
    )
    browser.find(".script-editor")
    browser.click(".deciding a", "Cancel")
    browser.click("dialog button", "Leave")
    assert browser.refused(400) >= 1  # the unknown calendar, in saving and perhaps in the preview


def test_other_forms_keep_what_they_show(dashboard):
    browser, server = dashboard.browser, dashboard.server
    dashboard.open("/calendar")
    browser.fill("#field-name", "picked")
    browser.fill("#field-days", "12-24, 12-31")
    browser.put("[type=date]", "2090-02-01")
    browser.click("button", "Save")
    browser.shows("Saved picked.")
    calendar = server.call("GET", "/v1/calendars/picked")
    assert (calendar["days"], calendar["timezone"]) == (["12-24", "12-31", "2090-02-01"], "")

    dashboard.open("/role")
    browser.fill("#field-name", "shown")
    browser.click(".mode", "Editor")
    browser.fill("#field-jobs", "shop-*, web-*")
    browser.fill("#field-users", "root")
    browser.click(".mode", "Runner")
    browser.click("button", "Save")
    browser.shows("Saved shown.")
    role = server.call("GET", "/v1/roles/shown")
    assert (role["jobs"], role["users"]) == (["shop-*", "web-*"], [])

    server.call("PUT", "/v1/groups/taken", {"max": 4})
    dashboard.open("/groups")
    browser.click("button", "New group")
    browser.fill("#group-name", "taken")
    name, page = browser.find("#group-name"), browser.find(".nav")
    ActionChains(browser.driver).drag_and_drop(name, page).click(page).perform()  # neither closes the dialog
    browser.click("dialog button", "Save")
    browser.find("#group-name-fault", "is in use")
    assert browser.refused(412) == 1
    assert server.call("GET", "/v1/groups/taken")["max"] == 4
    browser.click("dialog button", "Cancel")
    browser.click("button", "New group")
    ActionChains(browser.driver).drag_and_drop(browser.find("dialog h2"), page).perform()
    assert browser.script("return document.querySelector('dialog').open")
    ActionChains(browser.driver).pause(0.6).click(page).perform()  # not the second half of a double click
    browser.until("!document.querySelector('dialog')")

    dashboard.job("moved", schedule="@yearly")
    dashboard.open("/timeline?move=moved&fire=2090-01-01T00:00:00Z")
    browser.put("[name=to]", "2020-01-01T03:00")
    browser.find(".tl-answer", "That time has passed")
    browser.open("about:blank")
    browser.refused(400)  # the fire is too far ahead for a preview
