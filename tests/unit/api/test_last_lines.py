import pytest

from dkronpy.api.runs.last_lines import last_line


@pytest.mark.parametrize(
    ("output", "line"),
    [
        ("", ""),
        ("one\ntwo\n\n  \n", "two"),
        ("50 %\r100 %\r\n", "100 %"),
        ("\x1b[31mERROR\x1b[0m: no space \x1b]0;title\x07left\x08\n", "ERROR: no space left"),
        ("x" * 400, "x" * 299 + "…"),
    ],
)
def test_last_line(output: str, line: str) -> None:
    assert last_line(output) == line
