"""A run's page lists the files that it has left, and those of its parents."""

import pytest

from tests.support.processes import HOST
from tests.support.waiting import until

pytestmark = pytest.mark.needs("chromium-headless-shell", "chromedriver", "axe.js", "etcd")


def test_the_files_of_a_run_and_of_its_parent_can_be_downloaded(make_agent, dashboard):
    browser, server = dashboard.browser, make_agent().start()  # The shared server's history can't keep files.
    server.job("export", 'cd "$RETURN_FILES_DIR"; mkdir out; printf "id,sum" > "out/<b>März & more.csv"')
    server.job("load", 'head -c 2048 /dev/zero > "$RETURN_FILES_DIR/own.bin"', schedule="", parent_job="export")
    server.run("export")
    [execution] = until(lambda: [one for one in server.executions("load") if one["success"]], 60, "load has ended")
    browser.open(f"http://{HOST}:{server.port}/ui/#/jobs/load/executions/{execution['id']}")
    browser.shows("own.bin", "2 kB", "Files from its parents", "out/<b>März & more.csv from export", "6 B")
    assert browser.violations() == []
    assert browser.download('button[aria-label^="Download out/"]') == ("<b>März & more.csv", "id,sum")
