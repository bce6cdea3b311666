"""Two people edit one job, calendar, channel or role."""

import json
from typing import Any

import pytest

from tests.cluster.dashboard.conftest import Dashboard
from tests.cluster.dashboard.jobs.test_forms import value

pytestmark = pytest.mark.needs("chromium-headless-shell", "chromedriver", "axe.js", "etcd")

JSON = "textarea[aria-label=JSON]"
_MERGE = """
const [base, mine, theirs] = arguments;
return import(new URL('views/editor/conflict/merge.js', document.querySelector('script[type=module]').src))
  .then(({merge}) => merge({base, mine, theirs}, [], {}))
  .then(({merged, clashes}) => [merged, clashes.map(({path}) => path)]);
"""


def test_what_is_merged_and_what_clashes(dashboard: Dashboard) -> None:
    dashboard.open("/nodes")
    for base, mine, theirs, merged, clashes in (
        (1, 2, 2, 2, False),
        (1, 2, 3, 2, True),
        ("a", "", "b", "", True),
        (None, {"a.b": 1}, {"c": 2}, {"a.b": 1, "c": 2}, False),
        ({"a": 1, "b": 1}, {"b": 1}, {"a": 1, "b": 2}, {"b": 2}, False),
        ({"a": 1}, None, {"a": 2}, None, True),
        (["a"], ["a", "b"], ["a", "c"], ["a", "c", "b"], False),
        (["a", "b"], ["a"], ["b"], ["a"], True),
        ("a\nb\nc\n", "A\nb\nc\n", "a\nb\nC\n", "A\nb\nC\n", False),
        ("a\nb\nc\n", "A\nb\nc\n", "x\nb\nC\n", "A\nb\nC\n", True),
        ('{"A":"1"}', '{"A":"2"}', '{"A":"1","B":"1"}', '{"A":"2","B":"1"}', False),
    ):
        *versions, expected = ({"executor_config": {"env": one}} for one in (base, mine, theirs, merged))
        assert dashboard.browser.script(_MERGE, *versions) == [expected, ["executor_config.env"] * clashes]


def test_the_second_person_keeps_their_changes_also_after_a_third_edit(dashboard: Dashboard) -> None:
    browser, server, path = dashboard.browser, dashboard.server, "/v1/jobs/contested"
    dashboard.job("contested", schedule="@yearly", executor_config={"script": "set -e\ndate\n\nuptime\n"})
    dashboard.open("/edit/contested")
    browser.click("button", "JSON")
    browser.find(JSON)
    mine = {"schedule": "@monthly", "retries": 2, "executor_config": {"script": "set -e\ndate -u\n\nuptime\n"}}
    text = json.dumps(json.loads(value(browser, JSON)) | mine)
    browser.fill(JSON, text[:-1])
    browser.click("button", "Save…")
    browser.find(".error-box", "The JSON has an error")
    browser.fill(JSON, text)
    server.call("PATCH", path, {"schedule": "@weekly", "executor_config": {"script": "set -e\ndate -R\n\nuptime -p\n"}})
    browser.click("button", "Save…")
    browser.shows("someone changed schedule and script", "You both changed schedule", "date -R", "date -u")
    assert "created" not in browser.text_of(".edits")
    assert browser.violations() == []
    browser.click(".side-choice", "@weekly")
    browser.find("dialog .primary:disabled")
    browser.click(".side-choice", "Keep mine (+)")

    server.call("PATCH", path, {"owner": "Shop"})
    browser.click("button", "Merge and save")
    browser.find(".edits", "changed owner")
    assert browser.refused(412) == 1
    browser.click("button", "Merge and edit")
    browser.until(f"document.querySelector('{JSON}').value.includes('Shop')")
    browser.click("button", "Save…")
    assert "Shop" not in browser.text_of("dialog")
    browser.click("dialog button", "Save")
    browser.shows("contested was changed.")
    job = server.call("GET", path)
    assert (job["schedule"], job["retries"], job["owner"]) == ("@weekly", 2, "Shop")
    assert job["executor_config"] == {"script": "set -e\ndate -u\n\nuptime -p\n"}


def test_a_command_and_a_script_are_not_mixed_and_a_deleted_job_comes_back(dashboard: Dashboard) -> None:
    browser, server = dashboard.browser, dashboard.server
    dashboard.job("vanishing", schedule="@manually")
    dashboard.open("/edit/vanishing")
    browser.fill("#field-executor_config-command", "date")
    dashboard.job("vanishing", schedule="@manually", executor_config={"script": "uptime", "cwd": "/srv"})
    browser.click("button", "Save…")
    browser.click(".side-choice", "Keep mine")
    browser.find(".edits")
    server.call("DELETE", "/v1/jobs/vanishing")
    browser.click("button", "Merge and save")
    browser.find(".edits", "deleted the job")
    assert (browser.refused(412), browser.refused(404)) == (1, 1)
    browser.click("button", "Create it again")
    browser.shows("vanishing was created.")
    options = server.call("GET", "/v1/jobs/vanishing")["executor_config"]
    assert options == {"command": "date", "shell": "true", "strict": "true", "cwd": "/srv"}


def test_an_edit_follows_a_job_that_is_renamed_meanwhile(dashboard: Dashboard) -> None:
    browser, server = dashboard.browser, dashboard.server
    dashboard.job("moving-1", schedule="@yearly")
    dashboard.open("/edit/moving-1")
    browser.fill("#field-executor_config-command", "date")
    server.call("POST", "/v1/jobs/moving-1/rename", {"name": "moving-2"})
    browser.click("button", "Save…")
    assert "deleted" not in browser.text_of("dialog")
    browser.find(".edits", "renamed the job")
    browser.click("button", "Merge and edit")
    browser.click("button", "Save…")
    browser.find("dialog", "Save moving-2?")
    server.call("POST", "/v1/jobs/moving-2/rename", {"name": "moving-3"})
    browser.click("dialog button", "Save")
    browser.click("button", "Merge and save")
    browser.shows("moving-3 was changed.")
    (job,) = server.call("GET", "/v1/jobs?q=moving-")
    assert (job["name"], job["executor_config"]["command"]) == ("moving-3", "date")
    assert (browser.refused(412), browser.refused(404)) == (1, 2)


@pytest.mark.parametrize(
    ("kind", "view", "first", "theirs"),
    [
        ("calendar", "calendar", {"days": ["12-24"]}, {"days": ["12-25"]}),
        ("role", "role", {"level": "editor"}, {"level": "viewer"}),
        ("channel", "channel", {"slack": "http://127.0.0.1/a"}, {"teams": "http://127.0.0.1/b"}),
    ],
)
def test_other_records(dashboard: Dashboard, kind: str, view: str, first: Any, theirs: Any) -> None:
    browser, server, path = dashboard.browser, dashboard.server, f"/v1/{kind}s/contested"
    server.call("PUT", path, first)
    dashboard.open(f"/{view}/contested")
    browser.fill("#field-description", "mine")
    server.call("PUT", path, theirs)
    expected = server.call("GET", path) | {"description": "mine", "updated_at": None}
    browser.click("button", "Save")
    browser.find(".edits", "someone changed")
    browser.click("button", "Merge and save")
    browser.shows("Saved contested.")
    assert browser.refused(412) == 1
    browser.open("about:blank")
    assert server.call("GET", path) | {"updated_at": None} == expected
    server.call("DELETE", path)
