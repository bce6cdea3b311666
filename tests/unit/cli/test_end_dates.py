"""A date at the end of a period includes its day."""

import argparse
from datetime import datetime

import pytest

from dkronpy.console.parser import add_time


@pytest.mark.parametrize(("option", "clock"), [("--since", "00:00:00"), ("--until", "23:59:59"), ("--to", "23:59:59")])
def test_the_time_that_a_date_stands_for(option, clock) -> None:
    parser = argparse.ArgumentParser()
    add_time(parser, option, "", dest="time")
    time = datetime.fromisoformat(parser.parse_args([option, "2026-11-03"]).time)
    assert f"{time.astimezone():%F %T}" == f"2026-11-03 {clock}"
