"""Secrets: written in the dashboard, chosen in a job's form, and never shown."""

import json

import pytest

from dkronpy.core.options.hidden_options import HIDDEN_MARKER
from tests.cluster.dashboard.conftest import Dashboard
from tests.cluster.dashboard.jobs.test_forms import choose, shows_error, unfold
from tests.support.waiting import until

pytestmark = pytest.mark.needs("chromium-headless-shell", "chromedriver", "axe.js", "etcd")

ONE = {"server": "true:1"}


def test_a_job_gets_a_secret_that_nobody_can_read(dashboard: Dashboard) -> None:
    browser, server = dashboard.browser, dashboard.server
    dashboard.open("/secrets")
    browser.shows("No secrets yet")
    browser.click("button", "New secret")
    browser.fill("#field-name", "Shop DB")
    browser.click("dialog button", "Create")
    shows_error(browser, "name", "")
    browser.fill("#field-name", "shop-db")
    browser.click("dialog button", "Create")
    shows_error(browser, "value", "is missing")
    assert browser.violations() == []
    browser.put("#field-value", "hunter2hunter2\n")
    browser.find("#field-value-help", "ends with a line break")
    browser.put("#field-value", "hunter2hunter2")
    browser.click("dialog button", "Create")
    browser.shows("Saved shop-db.", "no job")
    assert browser.refused(400) == 2

    dashboard.job("shop", 'echo "$USER_NAME has $PASSWORD"', schedule="@manually", tags=ONE)
    server.call("PATCH", "/v1/jobs/shop", {"executor_config": {"env": "USER_NAME=ann"}})
    dashboard.open("/edit/shop")
    browser.click("button.add", "Add a variable")
    browser.fill("#field-executor_config-env-1-name", "PASSWORD")
    choose(browser, 'select[aria-label="Variable 2: text or secret"]', "Secret: shop-db")
    browser.until("!document.querySelector('#field-executor_config-env-1-value')")
    assert browser.violations() == []
    browser.click("button", "Save…")
    browser.click("dialog button", "Save")
    browser.shows("shop was changed.")
    env = server.call("GET", "/v1/jobs/shop")["executor_config"]["env"]
    assert json.loads(env) == {"USER_NAME": "ann", "PASSWORD": "{{secret: shop-db}}"}
    browser.click("button", "Run now")
    browser.shows("ann has ***", "Succeeded")

    dashboard.open("/secrets")
    browser.find("td .pill", "shop")
    browser.click('button[aria-label="Change shop-db"]')
    browser.find("#field-value-help", "keep the stored one")
    assert "hunter2" not in browser.script("return document.documentElement.outerHTML")
    browser.fill("#field-description", "Of the shop")
    browser.click("dialog button", "Save")
    browser.shows("Of the shop")
    browser.click('button[aria-label="Delete shop-db"]')
    browser.find("dialog .pill", "shop")
    browser.click("dialog button", "Close")
    server.call("DELETE", "/v1/jobs/shop")
    browser.click('button[aria-label="Delete shop-db"]')
    browser.click("dialog button", "Delete")
    browser.shows("shop-db was deleted.", "No secrets yet")


def test_the_form_warns_of_a_plain_password_and_keeps_it_without_showing_it(dashboard: Dashboard) -> None:
    browser, server = dashboard.browser, dashboard.server
    config = {"url": "sqlite:/none.db", "statement": "SELECT 1", "password": "hunter2"}
    job = {"name": "query", "schedule": "@manually", "executor": "sql", "executor_config": config}
    server.call("POST", "/v1/jobs", job)
    dashboard.open("/edit/query")
    browser.find("#field-executor_config-password-help", "Leave this as it is to keep it")
    browser.find("#field-executor_config-password-warning", "as the secret query-password")
    assert browser.script("return document.querySelector('#field-executor_config-password').value") == HIDDEN_MARKER
    browser.fill("#field-executor_config-statement", "SELECT 2")
    browser.click("button", "Save…")
    browser.click("dialog button", "Save")
    browser.shows("query was changed.")
    config["statement"] = "SELECT 2"
    (row,) = server.call("POST", "/v1/apply", {"jobs": [job], "dry_run": True})
    assert row["action"] == "unchanged"

    dashboard.open("/new?from=query")
    until(lambda: browser.refused(400), 60, "the form's preview is refused for the hidden password")
    browser.click("button", "Create")
    shows_error(browser, "executor_config.password", "write the value again")
    assert browser.refused(400) >= 1

    request = {"method": "GET", "url": "https://app:hunter2@example.com/"}
    server.call("PUT", "/v1/jobs/query", {**job, "executor": "http", "executor_config": request})
    dashboard.open("/edit/query")
    browser.find("#field-executor_config-url-warning", "as the secret query-url")


def test_the_form_sets_a_signing_secret_and_keeps_it_when_the_host_limit_changes(dashboard: Dashboard) -> None:
    browser, server = dashboard.browser, dashboard.server
    config = {"method": "POST", "url": "https://example.com/hook"}
    job = {"name": "callback", "schedule": "@manually", "executor": "http", "executor_config": config}
    server.call("POST", "/v1/jobs", job)
    secret = "whsec_" + "c3Nz" * 8
    for option, value in {"signingSecret": secret, "maxCallsPerHost": "3"}.items():
        dashboard.open("/edit/callback")
        if option == "signingSecret":
            unfold(browser, "Command options")
        browser.put(f"#field-executor_config-{option}", value)
        assert (secret in browser.find("#field-executor_config-signingSecret").get_property("value")) == (
            value == secret
        )
        browser.click("button", "Save…")
        browser.click("dialog button", "Save")
        browser.shows("callback was changed.")
        config[option] = value
        (row,) = server.call("POST", "/v1/apply", {"jobs": [job], "dry_run": True})
        assert row["action"] == "unchanged"
