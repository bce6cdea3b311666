"""What people see and can do depends on their roles. Administrators manage roles and tokens."""

import json
import urllib.request
from collections.abc import Callable, Generator
from pathlib import Path
from typing import Any

import pytest
from selenium.webdriver.common.keys import Keys

from tests.cluster.dashboard.conftest import Dashboard
from tests.cluster.dashboard.jobs.test_forms import choose, shows_error, value
from tests.support.features.browser import PHONE, WIDE, Browser
from tests.support.processes import HOST, Agent
from tests.support.waiting import until

pytestmark = pytest.mark.needs("chromium-headless-shell", "chromedriver", "axe.js", "etcd")

ROOT = "r" * 24
SIGN_IN = "sessionStorage.setItem('dkronpy.token', arguments[0])"


class Guarded:
    """The dashboard of a server that demands a sign-in."""

    def __init__(self, browser: Browser, agent: Agent) -> None:
        self.browser = browser
        self.origin = f"http://{HOST}:{agent.port}"

    def call(self, method: str, path: str, body: object = None, token: str = ROOT) -> Any:
        """Send a request, by default as an administrator."""
        data = None if body is None else json.dumps(body).encode()
        headers = {"Authorization": f"Bearer {token}"}
        request = urllib.request.Request(f"{self.origin}/v1/{path}", data, headers, method=method)
        with urllib.request.urlopen(request, timeout=30) as answer:
            return json.loads(answer.read() or b"null")

    def job(self, name: str, **fields: Any) -> None:
        config = {"command": "expr 600000000 + 66"}
        body = {"name": name, "schedule": "@manually", "executor": "shell", "executor_config": config, **fields}
        self.call("POST", "jobs", body)

    def token(self, name: str, *roles: str) -> str:
        return self.call("POST", "tokens", {"name": name, "roles": roles})["token"]

    def sign_in(self, token: str, view: str) -> None:
        """Open a view as the user of a token."""
        self.browser.open(f"{self.origin}/health")
        self.browser.script(SIGN_IN, token)
        self.open(view)

    def open(self, view: str) -> None:
        self.browser.open(f"{self.origin}/ui/#{view}")

    def buttons(self) -> set[str]:
        """Return the texts of the buttons and links in the heading."""
        shown = "return [...document.querySelectorAll(arguments[0])].map((one) => one.innerText.trim())"
        return set(self.browser.script(shown, ":is(.heading, .tab-head) > .row > *"))

    def menu(self) -> list[str]:
        return self.browser.script("return [...document.querySelectorAll('.nav a')].map((one) => one.innerText.trim())")


@pytest.fixture
def guarded(dashboard: Dashboard, make_agent: Callable[..., Agent], tmp_path: Path) -> Generator[Guarded]:
    tokens = tmp_path / "tokens"
    tokens.write_text(f"write {ROOT} root\n")
    tokens.chmod(0o600)
    agent = make_agent(options=[f"--http-token-file={tokens}"]).start()
    yield Guarded(dashboard.browser, agent)
    dashboard.browser.open("about:blank")
    assert dashboard.browser.complaints() == []


def test_make_a_role_and_a_token_with_it(guarded: Guarded) -> None:
    browser = guarded.browser
    guarded.sign_in(ROOT, "/")
    browser.click(".nav a", "Settings")
    browser.click(".tabs a", "Access")
    browser.shows("No tokens yet")
    browser.click(".tabs a", "Roles")
    browser.shows("Manages the cluster and all jobs")
    assert browser.violations() == []
    browser.click("a", "New role")
    browser.fill("#field-name", "viewer")
    browser.click("button", "Save")
    shows_error(browser, "name", "is in use")
    assert browser.refused(409) == 1
    browser.fill("#field-name", "team-a")
    browser.click(".mode", "Editor")
    browser.fill("#field-jobs", "team-a-*")
    browser.fill("#field-users", "team-a")
    browser.fill("#field-channels", "ops")
    browser.find(".in-words", "Edits team-a-* as team-a that notify ops")
    assert browser.violations() == []
    browser.click("button", "Save")
    browser.shows("Saved team-a.")
    browser.find("td", "Edits team-a-* as team-a that notify ops")

    browser.click(".tabs a", "Tokens")
    browser.click("button", "New token")
    browser.click("dialog button", "Create")
    shows_error(browser, "name", "")
    browser.find("#token-roles-fault", "needs at least 1 entry")
    assert browser.violations() == []
    browser.fill("#field-name", "deploy")
    browser.click("dialog .check", "team-a")
    choose(browser, "#field-expires_in", "30 days")
    browser.click("dialog button", "Create")
    browser.shows("Copy the token of deploy now", "It won’t be shown again", "expires in 30 d", "never used")
    until(lambda: browser.script("return document.activeElement.ariaLabel") == "New token", 60, "it has the focus")
    assert browser.violations() == []
    token = browser.text_of("code.whole")
    browser.script("Object.defineProperty(navigator, 'clipboard', {value: undefined})")  # as on a page without TLS
    browser.click("button", "Copy")
    browser.shows("Copied.")
    browser.click("button", "Done")
    browser.until("!document.querySelector('code.whole')")
    browser.click("button", "New token")
    browser.find("#field-name").send_keys(Keys.CONTROL, "v")
    assert value(browser, "#field-name") == token
    browser.click("dialog button", "Cancel")
    assert browser.refused(400) == 1

    guarded.sign_in(token, "/")
    browser.shows("Sign out deploy")
    guarded.sign_in(ROOT, "/access/roles")
    browser.find("td", "token deploy")
    browser.click("a.opens", "team-a")
    browser.click("button", "Delete")
    browser.find("dialog .pill", "deploy")
    browser.click("dialog button", "Close")
    until(lambda: guarded.call("GET", "tokens")[0]["used_at"], 120, "the token's use is stored")
    guarded.open("/access")
    browser.shows("from 127.0.0.1")
    browser.click('button[aria-label="Revoke deploy"]')
    browser.click("dialog button", "Revoke")
    browser.shows("deploy was revoked.", "No tokens yet")
    guarded.sign_in(token, "/")
    browser.shows("was revoked")
    assert browser.refused(401) > 0


def test_buttons_and_pages_follow_the_roles(guarded: Guarded) -> None:
    browser = guarded.browser
    guarded.call("PUT", "roles/team-a", {"level": "editor", "users": ["*"], "jobs": ["team-a-*"]})
    guarded.call("PUT", "roles/on-call", {"level": "runner", "owners": ["Billing"]})
    guarded.job("team-a-report")
    guarded.job("billing", owner="Billing")
    guarded.job("backup")
    run = guarded.call("POST", "jobs/backup/run")["run"]["run_id"]
    ann = guarded.token("ann", "viewer", "team-a", "on-call")

    guarded.sign_in(ann, "/jobs/team-a-report")
    browser.find("button", "Run now")
    assert guarded.buttons() == {"Run now", "Run with options…", "Edit", "Add a step after this one", "More"}
    guarded.open("/groups")
    browser.find(".tabs a", "Secrets")
    assert browser.text_of(".tabs").split() == ["Groups", "Calendars", "Secrets"]
    guarded.open("/jobs/billing")
    browser.find("h1", "billing")
    assert guarded.buttons() == {"Run now", "Run with options…", "Add a step after this one", "More"}
    browser.click("summary", "More")
    assert browser.text_of(".menu-items").split() == ["Clone"]
    guarded.open("/jobs/billing?dialog=run")
    browser.find("#run-why")
    browser.until("!document.querySelector('#run-env')")  # a runner may only set parameters
    guarded.open("/jobs/backup")
    browser.find("h1", "backup")
    assert guarded.buttons() == {"Add a step after this one", "More"}
    guarded.open(f"/jobs/backup/runs/{run}")
    browser.shows("Your roles don’t show the output of this job.", "Succeeded")
    assert "600000066" not in browser.text()
    assert guarded.buttons() == set()
    assert browser.violations() == []
    execution = browser.script("return location.hash.split('/').at(-1)")
    guarded.open(f"/jobs/backup/compare/{execution}?with={execution}")
    browser.shows("Two runs of backup", "Your roles don’t show the output of this job.")

    guarded.open("/jobs")
    browser.click('button[aria-label="Run backup"]')
    browser.find(".toast.bad", "'run' for job 'backup'")
    assert browser.refused(403) == 1
    browser.click("[aria-label='Select all on this page']")
    browser.click(".bulk button", "Delete")
    browser.shows("Delete 1 job", "team-a-report Left out (not allowed by your roles): backup billing")
    browser.click("dialog button", "Cancel")
    guarded.open("/access")
    browser.shows("Your roles don’t allow this.")

    guarded.sign_in(guarded.token("vera", "viewer"), "/jobs")
    browser.shows("team-a-report", "may not run or change jobs")
    assert browser.script("return document.querySelectorAll('td button, td input').length") == 0
    assert guarded.buttons() == {"Deleted jobs"}  # a link to a list
    guarded.open("/new")
    browser.shows("Your roles don’t allow this.")


def test_only_those_who_may_run_a_job_take_its_failure(guarded: Guarded) -> None:
    browser = guarded.browser
    guarded.call("PUT", "roles/on-call", {"level": "runner", "owners": ["Billing"]})
    for name, owner in (("billing", "Billing"), ("backup", "Platform")):
        guarded.job(name, owner=owner, executor_config={"command": "false"})
        guarded.call("POST", f"jobs/{name}/run")
    guarded.sign_in(guarded.token("ann", "viewer", "on-call"), "/")
    browser.shows("Failing billing", "Failing backup")
    browser.click('[aria-label="Acknowledge billing"]')
    browser.find(".calm button", "Unacknowledge")
    assert not {"Acknowledge", "Silence"} & {*browser.find(".troubles li", "backup").text.split()}

    guarded.sign_in(guarded.token("vera", "viewer"), "/")
    browser.shows("Acknowledged by ann", "may not run or change jobs")
    assert not browser.script("return document.querySelector('.troubles button')")


@pytest.mark.full
def test_access_on_a_phone(guarded: Guarded) -> None:
    browser = guarded.browser
    guarded.call(
        "PUT", "roles/team-a", {"level": "editor", "users": ["*"], "jobs": ["team-a-*"], "tags": {"rack": "a"}}
    )
    guarded.token("a-token-with-a-rather-long-name-for-a-phone", "team-a", "viewer")
    browser.size(*PHONE)
    browser.colours("dark")
    try:
        for view, text in {"/access": "a-token", "/access/roles": "rack=a", "/role/team-a": "In words"}.items():
            guarded.sign_in(ROOT, view)
            browser.shows(text)
            assert browser.script("return document.documentElement.scrollWidth - innerWidth") <= 0, view
            assert browser.violations("color-contrast") == [], view
    finally:
        browser.colours("light")
        browser.size(*WIDE)


def test_a_server_that_lets_everybody_in_says_so(dashboard: Dashboard) -> None:
    dashboard.open("/access")
    dashboard.browser.shows("This server lets everybody in", "No tokens yet")
    assert "New token" not in dashboard.browser.text()
    assert dashboard.browser.violations() == []


def test_take_over_a_link_that_has_ended_with_its_token(guarded: Guarded) -> None:
    browser = guarded.browser
    guarded.job("deploy")
    link = guarded.call("POST", "jobs/deploy/links", token=guarded.token("ci", "editor"))
    guarded.sign_in(ROOT, "/access")
    browser.click('button[aria-label="Revoke ci"]')
    browser.click("dialog button", "Revoke")
    browser.shows("Links to deploy have ended with ci.")
    browser.click("a", "take them over")
    browser.shows("token ci was revoked")
    assert browser.violations() == []
    browser.click("button", "Take over")
    browser.click("dialog button", "Take over")
    browser.shows("The link is yours now.", "works until")
    assert guarded.call("POST", link["path"].removeprefix("/v1/"))["job_name"] == "deploy"
    browser.until("!document.querySelector('dialog')")
    browser.click("td button", "Revoke")
    browser.click("dialog button", "Revoke")
    browser.shows("No links.")


def test_a_team_mends_its_step_and_a_viewer_only_watches(guarded: Guarded) -> None:
    browser = guarded.browser
    guarded.call("PUT", "roles/shop", {"name": "shop", "level": "editor", "users": ["*"], "owners": ["shop"]})
    guarded.job("first", owner="data")
    guarded.job("second", owner="shop", schedule="", parent_job="first", executor_config={"command": "false"})
    run = guarded.call("POST", "jobs/first/run")["run"]["run_id"]
    guarded.sign_in(guarded.token("bob", "viewer"), f"/jobs/first/chain/{run}")
    browser.shows("second failed")
    browser.find("#chosen-step .empty", "output")  # Viewers may not read it.
    assert browser.script("return document.querySelector('#chosen-step > header .button')") is None

    guarded.sign_in(guarded.token("ann", "shop"), "/edit/second")
    browser.fill("#field-executor_config-command", "#!/bin/sh\necho rows=7 > $RETURN_DATA_FILE\n")
    browser.click("button", "Try it")
    browser.shows("gets nothing from first", '{"rows":"7"}')
    browser.click("button", "Save")
    browser.click("dialog button", "Save")
    try:
        browser.size(*PHONE)
        last = browser.find(".trouble button", "Silence").rect
        assert last["x"] + last["width"] < PHONE[0]
    finally:
        browser.size(*WIDE)
    browser.click(".trouble button", "Run again")
    browser.click("dialog .primary", "Run again")
    browser.find(".heading", "Succeeded")


def test_a_trial_that_was_left_behind_is_ended_from_the_overview(guarded: Guarded) -> None:
    browser = guarded.browser
    guarded.call("PUT", "roles/shop", {"name": "shop", "level": "editor", "users": ["*"], "owners": ["shop"]})
    guarded.job("slow", owner="shop")
    guarded.call("POST", "trials", {"name": "slow", "owner": "shop", "script": "sleep 600\n"})
    guarded.sign_in(guarded.token("ann", "shop"), "/")
    browser.click("a", "slow~try-")
    browser.click("button", "End")
    browser.click("dialog button", "End")
    browser.find(".heading", "Killed")
    browser.click(".heading a", "slow~try-")
    browser.shows("Trial run of slow")
    browser.open("about:blank")
    assert browser.refused(404) > 0  # There is no such job.
