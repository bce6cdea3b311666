"""Reports and pings about one run add up to the same, in whatever order they arrive."""

from itertools import permutations

import msgspec
import pytest

from dkronpy.core.model.runs.external_runs import PING_RETRY_WINDOW_NS, HostReport, RunPing
from dkronpy.core.values.units import SECOND

T = 1_795_000_000 * SECOND
BEGIN = HostReport(7, T, "db1", started=T, command="backup")
END = HostReport(7, T, "db1", started=T, finished=T + 5, exit_code=3, error="full", output_size=9, command="backup")


@pytest.mark.parametrize("reports", [*permutations([BEGIN, BEGIN, END, END])])
def test_the_order_of_reports_does_not_matter(reports: tuple[HostReport, ...]) -> None:
    known = HostReport(7, T)  # output came first
    for report in reports:
        known = known.merge(msgspec.structs.replace(report, run_id=0, at=T + 9))
    assert known == END


def test_the_first_end_counts() -> None:
    again = msgspec.structs.replace(END, exit_code=0, finished=T + 50)
    assert END.merge(again) == END


def test_a_ping_begins_a_run_or_belongs_to_the_last_one() -> None:
    start, end = RunPing(T, "db1", start=True), RunPing(T, "db1", end=True, exit_code=0)
    running = HostReport(7, T - SECOND, started=T - SECOND)
    old = HostReport(7, T - 2 * PING_RETRY_WINDOW_NS, started=T - 2 * PING_RETRY_WINDOW_NS)
    ended = msgspec.structs.replace(running, finished=T - 1)
    alone = msgspec.structs.replace(ended, started=None)
    begins = {"start": [start.begins_new_run(last) for last in (None, running, old, ended, alone)]}
    begins["end"] = [end.begins_new_run(last) for last in (None, running, old, ended, alone)]
    assert begins == {"start": [True, False, True, True, True], "end": [True, False, False, False, True]}
