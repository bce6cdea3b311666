"""The import of a crontab offers the safe way."""

import pytest

from tests.cluster.dashboard.jobs.test_forms import shows_error
from tests.cluster.dashboard.migration.test_paste import PASTE

pytestmark = pytest.mark.needs("chromium-headless-shell", "chromedriver", "axe.js", "etcd")


def test_a_crontab_becomes_shadows(dashboard):
    browser, server = dashboard.browser, dashboard.server
    dashboard.open("/import")
    browser.find("#field-text")
    browser.script(PASTE, "MAILTO=ops@example.com\n30 2 * * * root /opt/shadowed\n")
    browser.shows("Shadows are safer", "To have the output mailed, keep cron's mails")
    assert "--" not in browser.text_of(".remarks"), "no advice for the command line"
    browser.click("#field-keep_mail")
    browser.click(".mode", "As shadows")
    browser.click("button", "Create 1 shadow")
    shows_error(browser, "file", "needs the whole path")
    browser.fill("#field-file", "/etc/cron.d/shadowed")
    browser.click("button", "Create 1 shadow")
    browser.shows("Created 1 shadow", "Leave the crontab as it is")
    job = server.call("GET", "/v1/jobs/shadowed")
    assert (job["shadow"], job["disabled"], job["notify"]["output"]) == (True, False, True)
    counterpart = server.call("GET", "/v1/jobs/shadowed/comparison")["counterpart"]
    assert [counterpart[key] for key in ("name", "user", "place")] == ["/opt/shadowed", "root", "/etc/cron.d/shadowed"]

    dashboard.open("/compare/shadowed")
    browser.click("button", "Look now")
    browser.find(".heading .state:is(.tone-bad, .tone-warn)")
    assert not any(words in browser.text() for words in ("narrow the tags", "Agreed for"))
    dashboard.look("wrong-file")
    dashboard.open("/import")
    browser.fill("#field-text", "30 2 * * * root /opt/shadowed\n")
    browser.click(".mode", "As shadows")
    browser.fill("#field-file", "/etc/cron.d/corrected")
    browser.shows("shadowed is its shadow already")
    dashboard.look("mend-import")
    browser.click("button", "Import 1 shadow")
    browser.shows("Imported 1 shadow")
    assert server.call("GET", "/v1/jobs/shadowed/comparison")["counterpart"]["place"] == "/etc/cron.d/corrected"
    dashboard.delete("shadowed")
