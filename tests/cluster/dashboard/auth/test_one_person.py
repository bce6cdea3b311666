"""All tabs of a dashboard have one user with their present roles, and the next user finds nothing of theirs."""

import pytest

from tests.cluster.dashboard.auth.test_access import ROOT, Guarded, guarded  # noqa: F401
from tests.support.features.browser import Browser
from tests.support.outside.prefix_proxy import prefix_proxy

pytestmark = pytest.mark.needs("chromium-headless-shell", "chromedriver", "axe.js", "etcd")


def sign_in(browser: Browser, token: str, name: str, *, stay: bool = False) -> None:
    browser.fill("#token", token)
    if stay:
        browser.click("label", "Stay signed in")
    browser.click("button", "Sign in")
    browser.shows(f"Sign out {name}")


def test_tabs_follow_the_user_and_their_roles(guarded: Guarded) -> None:  # noqa: F811
    browser, tabs = guarded.browser, guarded.browser.driver
    guarded.job("backup")
    guarded.call("PUT", "roles/ops", {"level": "admin", "output": False})
    ann, old = guarded.token("ann", "ops"), guarded.token("old", "admin")
    first = tabs.current_window_handle
    guarded.open("/access/roles")
    sign_in(browser, ROOT, "root")
    browser.shows("Edits all jobs, but not their output")
    guarded.open("/jobs/backup?dialog=run")
    browser.find("dialog")
    tabs.switch_to.new_window("tab")
    try:
        guarded.open("/jobs")
        sign_in(browser, ROOT, "root")
        browser.click("button", "Sign out root")
    finally:
        tabs.close()
        tabs.switch_to.window(first)
    browser.find("#token")
    assert "backup" not in tabs.title
    tabs.refresh()
    sign_in(browser, old, "old")
    browser.shows("No runs yet.")
    assert not browser.script("return document.querySelector('dialog')")

    browser.script("window.leftBehind = true")
    guarded.call("DELETE", "tokens/old")
    sign_in(browser, ann, "ann", stay=True)
    assert not browser.script("return window.leftBehind")
    tabs.refresh()
    browser.shows("Sign out ann", "Run now")

    guarded.call("PUT", "roles/ops", {"level": "viewer"})
    browser.script("""new MutationObserver(() => (window.alarmed ||= !!document.querySelector('.notice.bad')))
        .observe(document, {childList: true, subtree: true})""")
    browser.shows("Signed in as ann, who may not run or change jobs.")
    browser.until("!document.body.innerText.includes('Run now')")
    assert not browser.script("return window.alarmed"), "the server could be reached all the time"
    browser.click("button", "Sign out ann")
    browser.find("#token")

    with prefix_proxy(int(guarded.origin.rpartition(":")[2]), "/east") as east:
        browser.open(f"{east}/health")
        browser.script("localStorage.setItem('dkronpy.token', arguments[0])", ROOT)  # of the cluster at the host's root
        browser.open(f"{east}/ui/")
        sign_in(browser, ann, "ann", stay=True)
        assert browser.script("return localStorage.getItem('dkronpy.token')") == ROOT
        browser.open("about:blank")
    assert browser.refused(401) > 0


def test_a_locked_tab_takes_the_new_token_of_its_user(guarded: Guarded) -> None:  # noqa: F811
    browser, tabs = guarded.browser, guarded.browser.driver
    first = tabs.current_window_handle
    guarded.open("/jobs")
    sign_in(browser, guarded.token("eve", "admin"), "eve", stay=True)
    guarded.call("DELETE", "tokens/eve")
    browser.shows("was revoked")
    tabs.switch_to.new_window("tab")
    try:
        guarded.open("/jobs")
        sign_in(browser, guarded.token("eve", "admin"), "eve", stay=True)
    finally:
        tabs.close()
        tabs.switch_to.window(first)
    browser.click("button", "Sign out eve")
    browser.find("#token")
    browser.refused(401)
