"""Running again from the dashboard."""

from __future__ import annotations

from pathlib import Path

from tests.cluster.dashboard.conftest import Dashboard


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
    browser.shows("has been made up for")
    assert browser.refused(409) == 1
    browser.click("dialog button", "Run on all its nodes")
    browser.shows("Run of twice", "Attempts and nodes of this run")
    assert len([*server.executions("job=twice")]) == 2 * len(dashboard.cluster.nodes) + 1
