"""Signing in at a real identity provider, behind a proxy with a path prefix."""

from collections.abc import Callable
from pathlib import Path

import pytest

from tests.cluster.dashboard.conftest import Dashboard
from tests.support.features.browser import Browser
from tests.support.outside.oidc_provider import CLIENT, SECRET, OidcProvider
from tests.support.outside.prefix_proxy import prefix_proxy
from tests.support.processes import Agent

pytestmark = pytest.mark.needs("chromium-headless-shell", "chromedriver", "axe.js", "etcd", "oidc-provider")


def sign_in(browser: Browser, name: str) -> None:
    browser.click("a", "Sign in with Example")
    browser.fill("input[name=login]", name)
    browser.fill("input[name=password]", "any")
    browser.click("button", "Sign-in")
    browser.click("button", "Continue")
    consent(browser)


def consent(browser: Browser) -> None:
    """The provider has issued no refresh token, so the server asks it for its consent page."""
    browser.shows("confirm previously given authorization")
    browser.click("button", "Continue")


def test_people_sign_in_act_under_their_names_and_sign_out(
    dashboard: Dashboard, make_agent: Callable[..., Agent], tmp_path: Path
) -> None:
    browser, agent = dashboard.browser, make_agent()
    with (
        prefix_proxy(agent.port, "/cron/east") as address,
        OidcProvider(tmp_path, address, {"anna": ["ops"], "bert": ["guests", "sales"]}) as provider,
    ):
        agent.options = [
            f"--public-url={address}",
            f"--oidc-issuer={provider.issuer}",
            "--oidc-name=Example",
            f"--oidc-client-id={CLIENT}",
            f"--oidc-client-secret={SECRET}",
            "--sign-in-admins=ops",
        ]
        agent.start()
        browser.open(f"{address}/ui/#/new")
        browser.find("a", "Sign in with Example")
        assert browser.violations() == []
        sign_in(browser, "anna")
        browser.shows("New job", "Sign out anna")
        assert browser.script("return location.href") == f"{address}/ui/#/new"
        assert browser.script("return document.cookie") == ""
        browser.fill("#field-name", "written")
        browser.fill("#field-executor_config-command", "echo by whom")
        browser.click("button", "Create")
        browser.shows("written was created.")
        browser.click("a", "Changes")
        browser.shows("Created by anna")

        browser.click(".nav a", "Settings")
        browser.click(".tabs a", "Access")
        browser.click(".tabs a", "Signed in")
        browser.find("tr .pill", "admin")
        assert browser.violations() == []
        browser.click('button[aria-label="Sign out anna"]')
        browser.click("dialog button", "Sign out")
        browser.shows("Your session has ended.")
        browser.click("a", "Sign in with Example")  # the provider still knows her
        consent(browser)
        browser.click('button[aria-label="Offboard anna"]')
        dashboard.look("offboard")
        browser.click("dialog button", "Offboard")
        browser.click("a", "Sign in with Example")
        consent(browser)
        browser.shows("Signed in", "until")

        browser.click(".side button", "Sign out anna")
        browser.click("button", "Yes, sign me out")
        sign_in(browser, "bert")
        browser.shows("You are signed in as bert, but have no role here.", "Your groups: guests, sales")
        assert browser.violations() == []
        browser.click("button", "Sign out bert")
        browser.click("button", "Yes, sign me out")
        browser.find("a", "Sign in with Example")

        provider.kill()
        agent.kill()  # it knows where people sign in, until it asks the provider again
        agent.start()
        browser.click("a", "Sign in with Example")
        browser.shows("You are not signed in", f"The identity provider at {provider.address} can't be reached")
        browser.click("a", "Back to the dashboard")
        browser.find("a", "Sign in with Example")
        browser.open("about:blank")
        browser.complaints()
