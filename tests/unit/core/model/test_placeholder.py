"""How jobs name secrets."""

import pytest

from dkronpy.core.values.environment import as_env, format_environment, parse_environment
from dkronpy.core.values.filling import fill_secrets
from dkronpy.core.values.placeholders import find_secret_names


@pytest.mark.parametrize(
    "written",
    [
        {"A": {"secret": "db"}, "B": "x"},
        [{"A": {"secret": "db"}}, "B=x"],
        [{"name": "A", "value": {"secret": "db"}}, {"name": "B", "value": "x"}],
        '{"A": {"secret": "db"}, "B": "x"}',
        "A={{secret: db}},B=x",
    ],
)
def test_an_environment_can_name_secrets(written: object) -> None:
    env = parse_environment(format_environment(written))
    assert env == as_env(written) == {"A": "{{secret: db}}", "B": "x"}


def test_other_objects_are_still_rejected() -> None:
    with pytest.raises(ValueError, match="A must be a string"):
        format_environment({"A": {"secret": "db", "key": "x"}})


def test_a_placeholder_is_replaced_by_the_value_as_it_is() -> None:
    text = "u:{{secret: db}}@{{secret:host}} {{title}} {{ .Secret }} {{secret}}"
    assert find_secret_names(text) == ["db", "host"]
    assert fill_secrets(text, {"db": r"\1{{secret: host}}", "host": "h"}) == (
        r"u:\1{{secret: host}}@h {{title}} {{ .Secret }} {{secret}}"
    )
