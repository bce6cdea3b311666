"""The command line adds its own remedy to a message that says what is missing."""

from typing import get_args

from dkronpy.console.remedies import with_remedies
from dkronpy.util.missing import MissingKind, missing_message


def test_each_kind_has_a_command() -> None:
    for kind in get_args(MissingKind.__value__):
        assert "'a': create it first, with dkron " in with_remedies(missing_message(kind, "a"))


def test_a_name_is_one_word_of_the_command() -> None:
    said = with_remedies(f"{missing_message('concurrency group', 'big db')}; more")
    assert said.endswith("with dkron group set 'big db' --max 1; more")
