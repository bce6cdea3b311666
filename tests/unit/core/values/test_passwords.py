"""Warnings about jobs, reports and the answers for assistants share one idea of what looks like a password."""

import pytest

from dkronpy.cli.mcp.answers import hide_passwords
from dkronpy.core.values.passwords import PASSWORD_HINT_PATTERN, contains_password, hide_password_lines, is_password


@pytest.mark.parametrize(
    "line",
    [
        "psql postgres://app:hunter2@db/shop",
        "app:hunter2@tcp(db)/shop",
        "curl -u app:hunter2 localhost",
        "mysqldump -phunter2 shop",
        "Server=db;Pwd=hunter2",
        "Authorization: Bearer hunter2",
        "Cookie: session=hunter2",
        "ghp_" + "a" * 20,
        "got eyJhbGciOiJIUzI1NiJ9.eyJzdWIiOiIxIn0.c2ln",
        "password: x",
        "2027-01-09 INFO connecting with password: hunter2 to db1",
        'config: "user=app password=hunter2"',
        'password: "correct horse battery"',
    ],
)
def test_a_password_passes_the_cheap_checks(line: str) -> None:
    assert PASSWORD_HINT_PATTERN.search(line.lower())
    assert contains_password(line)


@pytest.mark.parametrize("name", ["Api-Key", "password", "DB_PASSWORD", "clientSecret", "Ocp-Apim-Subscription-Key"])
@pytest.mark.parametrize(
    "form",
    [
        "N=V",
        "N: V",
        "  - N: 'V'",
        "N = V",
        'N = "V"',
        '["Accept: */*","N: V"]',
        '{"N":"V"}',
        '{"N": "V", "note": "' + "x" * 300 + '"}',
        r'"{\"N\": \"V\"}"',
        "{'user': 'app', 'N': 'V'}",
        "{user: app, N: V}",
        '"N" => "V"',
        "settings['N'] = 'V'",
        "<N>V</N>",
        r'{"script": "cat <<END\nN: V\nEND"}',
        "curl -H 'N: V' localhost",
    ],
)
def test_a_name_that_is_warned_of_is_hidden_in_every_notation(name: str, form: str) -> None:
    assert is_password(name, "swordfish")
    line = form.replace("V", "swordfish").replace("N", name)
    assert contains_password(line)
    assert "swordfish" not in "".join(hide_passwords(line))


@pytest.mark.parametrize(
    "line",
    [
        "token: could not be renewed",
        "error: invalid token: expired",
        "Access denied for user 'app'@'db' (using password: YES)",
        "password: {{secret: db}}",
        "password: ***",
        "password: $PASSWORD",
        "password:",
        "Api-Key: {{secret: key}}",
        'curl -H "Api-Key: $KEY" localhost',
        "{'password': None, 'token': ''}",
        "def login(password: str, token: str | None = None):",
        "token = response.json()['token']",
        "password = args.password",
        'if token == "":',
        "UPDATE users SET password = NULL WHERE token = ?",
        "token_file: /etc/token",
        "tokens: 5000",
    ],
)
def test_messages_and_code_stay(line: str) -> None:
    assert not contains_password(line)
    assert hide_passwords(line) == [line]


def test_keys_and_rows_of_a_table_are_hidden() -> None:
    text = "a\n-----BEGIN PRIVATE KEY-----\nabc\n-----END PRIVATE KEY-----\n  apiToken  hunter2\n" + "aB" * 32
    assert hide_password_lines(text, "X") == "a\nX\n  apiToken  X\nX"
