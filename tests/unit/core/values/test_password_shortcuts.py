"""The cheap checks that spare most lines of output the slow patterns let every form of password through."""

import pytest

from dkronpy.core.values.passwords import PASSWORD_HINT_PATTERN, contains_password


@pytest.mark.parametrize(
    "line",
    [
        "psql postgres://app:hunter2@db/shop",
        "app:hunter2@tcp(db)/shop",
        "curl -u app:hunter2 localhost",
        "mysqldump -phunter2 shop",
        "DB_PWD=hunter2",
        '{"secret":"hunter2"}',
        "Authorization: Bearer hunter2",
        "ghp_" + "a" * 20,
    ],
)
def test_a_password_passes_the_cheap_checks(line: str) -> None:
    assert PASSWORD_HINT_PATTERN.search(line.lower())
    assert contains_password(line)
