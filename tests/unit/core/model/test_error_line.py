"""The line that explains a failure is found although many lines follow it."""

import pytest

from dkronpy.core.model.runs.common_cause import find_error_line

TIDYING = "".join(f"removed the temporary file /var/tmp/export/part-{number:05}.csv\n" for number in range(400))


@pytest.mark.parametrize(
    ("before", "line"),
    [
        ("ERROR: the table is locked\n", "ERROR: the table is locked"),
        ("2030-01-31 03:00:00 \x1b[31mfatal: no branch\x1b[0m\n", "fatal: no branch"),
        ("ERROR one\nKeyError: 'two'\n", "KeyError: 'two'"),
        ("ERROR one\nERROR two, retrying now\n", "ERROR one"),
        ("cache not found, so it is built\n", "done"),
    ],
)
def test_only_a_plain_error_counts_from_afar(before: str, line: str) -> None:
    assert find_error_line(f"{before}{TIDYING}done\n".encode()) == line


def test_an_error_near_the_end_comes_first() -> None:
    assert find_error_line(f"ERROR early\n{TIDYING}rm: cannot remove x\ndone\n".encode()) == "rm: cannot remove x"
