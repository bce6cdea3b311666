"""The YAML that is written can be read again."""

from typing import Any

from hypothesis import example, given
from hypothesis import strategies as st

from dkronpy.console.yaml_output import to_yaml
from dkronpy.util.files.documents import parse_documents

_JSON = st.recursive(
    st.none() | st.booleans() | st.integers() | st.floats(allow_nan=False, allow_infinity=False) | st.text(),
    lambda inner: st.lists(inner, max_size=3) | st.dictionaries(st.text(), inner, max_size=3),
    max_leaves=10,
)


@given(st.dictionaries(st.text(), _JSON))
@example({"0E0": "1e3", "12:30": "on", "": "~", "010": "<<"})
def test_yaml_round_trip(value: dict[str, Any]) -> None:
    assert parse_documents(to_yaml(value)) == [value]


def test_several_lines_become_a_block() -> None:
    assert to_yaml({"command": "a\nb\n"}) == "command: |\n  a\n  b\n"
