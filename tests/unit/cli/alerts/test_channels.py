"""`dkron channel set` and `dkron apply` of channels."""

import io
import sys
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from dkronpy.features.alerts.commands.channels import parse_quiet_time
from dkronpy.features.alerts.model.channel_kinds import CHANNEL_KINDS
from tests.support.outside.fake_api import Answer, FakeServer, Request, problem
from tests.unit.cli.conftest import Dkron, mentions
from tests.unit.cli.test_every_format import CHANNEL

HOOK = CHANNEL | {
    "type": "webhook",
    "target": "https://hooks.example.com",
    "mail": None,
    "webhook": {"method": "POST", "body": ""},
    "escalate": None,
    "secrets": ["webhook.url"],
}


def set_channel(dkron: Dkron, server: FakeServer, *options: str) -> dict[str, Any]:
    """Run `dkron channel set ops`, and return the fields that it changes."""
    old = server.answers.get(("GET", "/v1/channels/ops"), {})
    server.on("PUT", "/v1/channels/ops", CHANNEL)
    result = dkron("channel", "set", "ops", *options)
    assert (result.code, result.err) == (0, "")
    new = server.seen("PUT")[-1].body
    return {key: value for key, value in new.items() if key not in old or old[key] != value}


def test_a_new_channel_has_only_what_is_given(dkron: Dkron, server: FakeServer) -> None:
    assert set_channel(dkron, server, "--mail", "a@b", "--mail", "c@d", "--default") == {
        **dict.fromkeys(CHANNEL_KINDS),
        "mail": {"to": ["a@b", "c@d"]},
        "default": True,
    }


def test_what_is_not_given_stays(dkron: Dkron, server: FakeServer) -> None:
    server.on("GET", "/v1/channels/ops", CHANNEL)
    assert set_channel(dkron, server, "--no-cluster", "--limit", "5") == {"cluster": False, "limit": 5}
    mail = CHANNEL["mail"]
    assert set_channel(dkron, server, "--mail", "a@b") == {"mail": {**mail, "to": ["a@b"]}}
    assert set_channel(dkron, server, "--clear", "password") == {"mail": {**mail, "password": ""}}
    assert set_channel(dkron, server, "--clear", "rules", "--clear", "quiet") == {"rules": [], "quiet": []}
    rule = {"jobs": ["db-*"], "tags": {"role": "db"}}
    assert set_channel(dkron, server, "--job", "db-*", "--tag", "role=db") == {"rules": [rule]}
    assert set_channel(dkron, server, "--webhook", "https://a/") == {
        **dict.fromkeys(CHANNEL_KINDS),
        "webhook": {"url": "https://a/"},
    }


@pytest.mark.parametrize(
    ("options", "others", "default"),
    [
        (("--slack", "https://a/"), [], True),
        (("--slack", "https://a/"), [HOOK], None),
        (("--slack", "https://a/", "--job", "db-*"), [], None),
        (("--slack", "https://a/", "--no-default"), [], False),
        (("--slack", "https://a/", "--receives", "urgent"), [], None),
        (("--slack", "https://a/", "--receives", "all"), [], True),
        (("--webhook", "https://a/"), [], None),
    ],
)
def test_the_first_service_is_told_about_everything(
    dkron: Dkron, server: FakeServer, options: tuple[str, ...], others: list[Any], default: bool | None
) -> None:
    server.on("GET", "/v1/channels", others)
    assert set_channel(dkron, server, *options).get("default") is default
    assert ("--no-default ends that" in dkron("channel", "set", "ops", *options).out) is bool(default)


def test_what_a_channel_receives(dkron: Dkron, server: FakeServer) -> None:
    server.on("GET", "/v1/channels/ops", CHANNEL | {"receives": "urgent"})
    assert "urgent jobs and alarms" in dkron("channel", "show", "ops", "--format", "pretty").out
    assert set_channel(dkron, server, "--receives", "all")["receives"] == "all"
    assert set_channel(dkron, server, "--clear", "receives").get("receives") is None


@pytest.mark.parametrize(("type", "target"), [("opsgenie", "Opsgenie"), ("apprise", "opsgenie://")])
def test_the_end_of_opsgenie_is_announced(dkron: Dkron, server: FakeServer, type: str, target: str) -> None:
    server.on("GET", "/v1/channels", [CHANNEL | {"type": type, "target": target}])
    assert mentions(dkron("channel", "list", "--format", "pretty").err, "channel ops…Opsgenie…2027")


def test_escalation(dkron: Dkron, server: FakeServer) -> None:
    server.on("GET", "/v1/channels/ops", CHANNEL | {"escalate": None})
    assert set_channel(dkron, server, "--escalate-to", "boss") == {"escalate": {"to": ["boss"]}}
    result = dkron("channel", "set", "ops", "--escalate-after", "1h")
    assert result.code == 2
    assert mentions(result.err, "--escalate-after…--escalate-to")
    server.on("GET", "/v1/channels/ops", CHANNEL)
    assert set_channel(dkron, server, "--escalate-after", "1h") == {"escalate": {"after": "1h", "to": ["boss"]}}
    assert set_channel(dkron, server, "--clear", "escalate") == {"escalate": None}


def test_a_channel_that_nothing_uses_says_so(dkron: Dkron, server: FakeServer) -> None:
    unused = CHANNEL | {"cluster": False, "rules": [], "unused": "no job names it"}
    server.on("PUT", "/v1/channels/ops", unused)
    server.on("GET", "/v1/channels/ops", unused)
    server.on("GET", "/v1/channels", [unused])
    for command in (("set", "ops", "--limit", "5"), ("list", "--format", "pretty"), ("list",), ("show", "ops")):
        result = dkron("channel", *command)
        assert result.code == 0
        assert mentions(result.err, "channel ops…not used…no job names it")
    shown = dkron("channel", "show", "ops", "--format", "pretty").out
    assert "Messages about  nothing\n" in shown
    assert "Not used        no job names it\n" in shown


def test_secrets_come_from_files_and_standard_input(
    dkron: Dkron, server: FakeServer, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    server.on("GET", "/v1/channels/ops", CHANNEL)
    (tmp_path / "password").write_text("hunter2\n")
    assert set_channel(dkron, server, "--password", f"@{tmp_path}/password")["mail"]["password"] == "hunter2"
    assert dkron("channel", "set", "ops", "--password", f"@{tmp_path}/none").code == 2
    (tmp_path / "headers").write_text("Authorization: Bearer x\nA: b:c\n")
    monkeypatch.setattr(sys, "stdin", io.TextIOWrapper(io.BytesIO(b"https://hooks.example.com/x\n")))
    found = set_channel(dkron, server, "--webhook", "-", "--header", f"@{tmp_path}/headers")
    assert found["webhook"] == {
        "url": "https://hooks.example.com/x",
        "headers": {"Authorization": "Bearer x", "A": "b:c"},
    }
    assert "is empty" in dkron("channel", "set", "ops", "--apprise", "-").err
    monkeypatch.setattr(sys, "stdin", SimpleNamespace(isatty=lambda: True))
    monkeypatch.setattr("getpass.getpass", lambda _: "typed")
    assert set_channel(dkron, server, "--password", "-")["mail"]["password"] == "typed"


def test_options_of_a_notifier(dkron: Dkron, server: FakeServer, tmp_path: Path) -> None:
    options = [{"name": "user", "type": "text"}, {"name": "token", "type": "secret"}]
    server.on("GET", "/v1/notifiers", [{"name": "room", "options": options}])
    (tmp_path / "token").write_text("hunter2\n")
    given = ("--option", "user=@ops", "--option", f"token=@{tmp_path}/token")
    found = set_channel(dkron, server, "--notifier", "room", *given)
    assert (found["notifier"], found["notifier_config"]) == ("room", {"user": "@ops", "token": "hunter2"})
    old = CHANNEL | {"type": "notifier", "mail": None, "notifier": "room", "notifier_config": {"user": "@ops"}}
    server.on("GET", "/v1/channels/ops", old)
    assert set_channel(dkron, server, "--option", "size=3") == {"notifier_config": {"user": "@ops", "size": "3"}}
    assert "notifier_config" not in set_channel(dkron, server, "--mail", "a@b")
    server.on("GET", "/v1/channels/ops", CHANNEL)
    assert mentions(dkron("channel", "set", "ops", "--option", "a=b").err, "--option…only…--notifier")


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig"])
def test_secret_files_as_editors_save_them(dkron: Dkron, server: FakeServer, tmp_path: Path, encoding: str) -> None:
    server.on("GET", "/v1/channels/ops", CHANNEL)
    file = tmp_path / "secret"
    for text, password in (("hünter2\r\n", "hünter2"), (" two words \n\n", " two words "), ("\nx", "x")):
        file.write_bytes(text.encode(encoding))
        assert set_channel(dkron, server, "--password", f"@{file}")["mail"]["password"] == password
    file.write_bytes(" https://hooks.example.com/x \r\n".encode(encoding))
    assert set_channel(dkron, server, "--webhook", f"@{file}")["webhook"]["url"] == "https://hooks.example.com/x"
    file.write_bytes("A: b\r\n\r\nC: d\r\n".encode(encoding))
    assert set_channel(dkron, server, "--webhook", "https://a/", "--header", f"@{file}")["webhook"]["headers"] == {
        "A": "b",
        "C": "d",
    }
    result = dkron("channel", "set", "ops", "--password", f"@{file}")
    assert result.code == 2
    assert mentions(result.err, f"{file}…several lines…password")


def test_options_of_another_kind_are_rejected(dkron: Dkron, server: FakeServer) -> None:
    server.on("GET", "/v1/channels/ops", HOOK)
    result = dkron("channel", "set", "ops", "--host", "smtp.example.com")
    assert result.code == 2
    assert "--mail" in result.err
    assert not server.seen("PUT")


def test_a_kind_of_a_newer_server_is_shown(dkron: Dkron, server: FakeServer) -> None:
    server.on("GET", "/v1/channels/ops", HOOK | {"type": "pigeon", "target": "the loft", "webhook": None})
    assert (
        "Type            pigeon\nTarget          the loft\n"
        in dkron("channel", "show", "ops", "--format", "pretty").out
    )


def test_what_a_channel_lacks_is_said_at_once(dkron: Dkron, server: FakeServer) -> None:
    server.on("PUT", "/v1/channels/ops", CHANNEL | {"fault": "there is no mail server"})
    result = dkron("channel", "set", "ops", "--mail", "a@b")
    assert (result.code, result.out) == (0, "Channel ops is saved.\n")
    assert mentions(result.err, "channel ops…no mail server")


@pytest.mark.parametrize(
    ("text", "schedule", "duration", "timezone"),
    [
        ("22:00-07:00", "0 22 * * *", "540m", None),
        ("9:30-10:15 Europe/Berlin", "30 9 * * *", "45m", "Europe/Berlin"),
        ("Sat,Sun 00:00-24:00", "0 0 * * Sat,Sun", "1440m", None),
        ("Sat, Sun 00:00 – 24:00 ", "0 0 * * Sat,Sun", "1440m", None),
        ("Mon-Fri 00:00-00:00 UTC", "0 0 * * Mon-Fri", "1440m", "UTC"),
    ],
)
def test_quiet_times(text: str, schedule: str, duration: str, timezone: str | None) -> None:
    zone = {"timezone": timezone} if timezone else {}
    assert parse_quiet_time(text) == {"schedule": schedule, "duration": duration, **zone}


@pytest.mark.parametrize("text", ["22-7", "24:00-07:00", "22:60-07:00", "22:00-24:01", "night", ""])
def test_invalid_quiet_times(dkron: Dkron, text: str) -> None:
    result = dkron("channel", "set", "ops", "--quiet", text)
    assert result.code == 2
    assert "time of day" in result.err


def test_a_failed_test_says_why(dkron: Dkron, server: FakeServer) -> None:
    server.on("POST", "/v1/channels/ops/test", problem(502, "smtp.example.com rejects the login: check the password"))
    result = dkron("channel", "test", "ops")
    assert (result.code, result.err) == (1, "dkron: smtp.example.com rejects the login: check the password\n")


def apply(dkron: Dkron, tmp_path: Path, text: str, *options: str) -> Any:
    (tmp_path / "ops.yml").write_text(text)
    return dkron("apply", str(tmp_path / "ops.yml"), *options)


FILE = "{kind: channel, name: ops, webhook: {url: https://hooks.example.com/T0KEN}}"


def test_apply_shows_which_secrets_change(dkron: Dkron, server: FakeServer, tmp_path: Path) -> None:
    def put(request: Request) -> Answer:
        return Answer({**HOOK, "changed_secrets": changed}, 200 if request.query else 201)

    server.on("PUT", "/v1/channels/ops", put)
    changed = ["webhook.url"]
    assert apply(dkron, tmp_path, FILE).out.splitlines()[1].startswith("channel/ops\tcreated\t")
    assert [request.query for request in server.seen("PUT")] == [{"dry_run": "true"}, {}]
    assert server.seen("PUT")[1].body["webhook"] == {"url": "https://hooks.example.com/T0KEN"}

    server.on("GET", "/v1/channels/ops", HOOK)
    assert apply(dkron, tmp_path, FILE).out.splitlines()[1] == "channel/ops\tchanged\twebhook.url"
    shown = apply(dkron, tmp_path, FILE, "--dry-run", "--format", "pretty").out
    assert shown == "changed   channel/ops\n    webhook.url:\n      - (secret)\n      + (new secret)\n"

    changed = []
    before = len(server.seen("PUT"))
    assert apply(dkron, tmp_path, FILE).out.splitlines()[1] == "channel/ops\tunchanged\t"
    assert len(server.seen("PUT")) == before + 1  # only the dry run


@pytest.mark.parametrize(
    ("text", "said"),
    [
        ("{kind: channel, name: ops, mial: a@b}", "channel/ops: mial: unknown…mail?"),
        ("{kind: channel, name: ops, mail: {too: a@b}}", "channel/ops: mail.too: unknown…to?"),
        ("{kind: channel, name: ops, mail: a@b, rules: [{job: a}]}", "channel/ops: rules.0.job: unknown field"),
        ("{kind: channel, name: ops, mail: a}", "channel/ops: mail.to.0: is no address"),
    ],
)
def test_an_invalid_channel_stops_everything(
    dkron: Dkron, server: FakeServer, tmp_path: Path, text: str, said: str
) -> None:
    server.on("PUT", "/v1/channels/ops", problem(400, "it is wrong", **{"mail.to.0": "is no address"}))
    result = apply(dkron, tmp_path, text)
    assert (result.code, result.out) == (2, "")
    assert mentions(result.err, said)


def test_applying_a_channel_needs_a_token_that_may_write(dkron: Dkron, server: FakeServer, tmp_path: Path) -> None:
    server.on("PUT", "/v1/channels/ops", problem(403, "the token only allows reading"))
    result = apply(dkron, tmp_path, FILE, "--dry-run")
    assert result.code == 1
    assert "whose roles allow this" in result.err
