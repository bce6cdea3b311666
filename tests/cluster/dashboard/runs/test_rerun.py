"""Running again from the dashboard."""

from pathlib import Path

import pytest

from tests.cluster.dashboard.conftest import Dashboard
from tests.support.waiting import until


def test_the_failed_node_runs_again_or_all_of_them(dashboard: Dashboard, tmp_path: Path) -> None:
    browser, server = dashboard.browser, dashboard.server
    command = f'test "${{RUN_ID##*-}}" != a1 || test -e {tmp_path}/mended'
    dashboard.job("twice", command, schedule="@manually", tags={"region": "global"})
    server.dkron("job", "run", "twice", "--wait", code=5)
    [failed] = server.executions("job=twice&status=failed")
    (tmp_path / "mended").touch()
    dashboard.open(f"/jobs/twice/executions/{failed['id']}")
    browser.click("button", "Run again")
    browser.shows("It runs for", "Run on all its nodes")
    assert browser.violations() == []
    browser.click("dialog button", "Run again on a1")
    browser.shows("again for", "Succeeded", "Repeats")

    dashboard.open(f"/jobs/twice?dialog=rerun&run={failed['run_id']}")  # as a message links to it
    browser.shows("was made up for")
    assert browser.refused(409) == 2  # The dialog also asks whether the failed nodes are a choice.
    browser.click("dialog button", "Run on all its nodes")
    browser.shows("Run of twice", "Attempts and nodes of this run")
    assert len([*server.executions("job=twice")]) == 2 * len(dashboard.cluster.nodes) + 1


@pytest.mark.full
def test_running_again_from_the_list_and_from_the_search(dashboard: Dashboard) -> None:
    browser, server = dashboard.browser, dashboard.server
    fields = {"schedule": "@manually", "tags": {"node": "a1"}}
    dashboard.job("mending", "false", **fields)
    server.dkron("job", "run", "mending", "--wait", code=5)
    dashboard.open("/jobs?q=mending")
    browser.click("tbody input[type=checkbox]")
    browser.click(".bulk button", "Run again")
    browser.click("dialog button", "Run again")
    browser.shows("1 job started again")
    until(lambda: server.call("GET", "/v1/jobs/mending")["error_count"] == 2, 60, "the rerun fails")

    dashboard.job("mending", 'echo "to $STAGE"', parameters=[{"name": "STAGE"}], **fields)
    browser.click("button", "Search")
    browser.fill("dialog input", "rerun mending")
    browser.click("dialog [role=option]", "Run mending again")
    browser.shows("STAGE: is missing")
    assert browser.refused(400) == 1
    browser.fill("dialog label input", "live")
    browser.click("dialog button", "Run again")
    browser.shows("again for", "to live")
