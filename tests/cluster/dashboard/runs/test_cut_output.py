"""An output of which only the two ends are kept."""

import pytest

from tests.cluster.dashboard.runs.test_two_runs import changed_lines
from tests.support.agents import showcase

pytestmark = pytest.mark.needs("chromium-headless-shell", "chromedriver", "axe.js", "etcd")

COMMAND = 'echo "timeout ($LIMIT)"; seq 30000; echo "ERROR: lost"; seq 30000; echo "lag $LAG"'


@pytest.fixture
def runs(dashboard):
    """Return the ids of two runs that differ in their first and their last line."""
    fields = {"schedule": "@manually", "tags": {"server": "true:1"}, "retention": {"output": "3kB"}}
    ids = []
    for variables in ("LIMIT=300s LAG=00:00:01", "LIMIT=5s LAG=04:10:00"):
        dashboard.job("cut", f"{variables}; {COMMAND}", **fields)
        ids.append(showcase.run(dashboard.server, "cut")["id"])
    yield ids
    dashboard.delete("cut")


def test_the_viewer_and_its_search_say_that_most_is_missing(dashboard, runs):
    dashboard.open(f"/jobs/cut/executions/{runs[1]}?find=ERROR")
    dashboard.browser.shows("incomplete: ", " %) are not kept", "0 lines in this part")
    dashboard.look("cut-output")


def test_a_comparison_has_both_ends_and_every_changed_line(dashboard, runs):
    dashboard.open(f"/jobs/cut/compare/{runs[1]}?with={runs[0]}")
    dashboard.browser.shows("is only compared in part", "lag 04:10:00")
    before, after = (changed_lines(dashboard.browser, side) for side in ("before", "after"))
    assert (before[0], after[0], before[-1], after[-1]) == (
        "timeout (300s)",
        "timeout (5s)",
        "lag 00:00:01",
        "lag 04:10:00",
    )
    dashboard.look("cut-comparison")
