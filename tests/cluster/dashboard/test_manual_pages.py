"""Each view names the page of the manual that helps with it, and the server renders that page."""

import pytest

pytestmark = pytest.mark.needs("chromium-headless-shell", "chromedriver", "axe.js", "etcd")


def test_the_page_follows_the_view(dashboard):
    for view, page in {"/": "dashboard", "/notifications": "alerts", "/calendar": "schedule"}.items():
        dashboard.open(view)
        dashboard.browser.find(".manual", f"docs/guides/{page}.md")


def test_a_page_is_rendered_and_its_links_lead_on(dashboard):
    browser = dashboard.browser
    browser.open(f"{dashboard.origin}/ui/docs/guides/dashboard.md")
    browser.until("document.querySelector('img').naturalWidth > 0")
    browser.click("a", "stop reminders")
    browser.find("h2:target", "Acknowledge a failure")
    assert "<!--" not in browser.text()
    assert browser.violations() == []
    dashboard.look("manual")
