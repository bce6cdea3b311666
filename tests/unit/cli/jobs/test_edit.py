"""`dkron job edit`, with functions as editors."""

import tempfile
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from dkronpy.cli.jobs.edit import get_editable_fields
from dkronpy.console import editor
from tests.support.outside.fake_api import Answer, FakeServer, make_job, problem
from tests.unit.cli.conftest import Dkron, mentions

YAML = "name: a\nschedule: '@every 10s'\nexecutor: shell\nexecutor_config:\n  command: date\n"
Edit = Callable[[str], str]
Editing = Callable[..., list[str]]


@pytest.fixture(autouse=True)
def _stored(server: FakeServer, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path))
    server.on("GET", "/v1/jobs/a", Answer(make_job("a"), headers={"ETag": '"1"'}))
    server.on("POST", "/v1/apply", [changed("@every 20s")])
    server.on("PUT", "/v1/jobs/a", make_job("a"))


@pytest.fixture
def editing(monkeypatch: pytest.MonkeyPatch) -> Editing:
    """Let the editor apply one function after the other. Returns the texts that it opens."""

    def edit(*edits: Edit) -> list[str]:
        opened: list[str] = []

        def open_editor(path: Path) -> None:
            opened.append(path.read_text())
            path.write_text(edits[len(opened) - 1](opened[-1]))

        monkeypatch.setattr(editor, "_open_editor", open_editor)
        return opened

    return edit


def changed(schedule: str) -> dict[str, Any]:
    changes = [{"field": "schedule", "old": "@every 10s", "new": schedule}]
    return {"kind": "job", "name": "a", "action": "changed", "changes": changes}


def replacing(old: str, new: str) -> Edit:
    return lambda text: text.replace(old, new)


def same(text: str) -> str:
    return text


def below_remarks(text: str) -> str:
    return "".join(line for line in text.splitlines(keepends=True) if not line.startswith("#"))


def test_only_what_people_set_is_shown() -> None:
    job: Any = make_job("a", success_count=5, tags={"role": "web"}, retry={"initial": "9s"}, newer={"field": 1})
    assert get_editable_fields(job) == {
        "name": "a",
        "schedule": "@every 10s",
        "tags": {"role": "web"},
        "executor": "shell",
        "executor_config": {"command": "date"},
        "retry": {"initial": "9s"},
        "newer": {"field": 1},
    }


def test_variables_are_shown_as_an_object() -> None:
    job: Any = make_job("a", executor_config={"command": "date", "env": '{"A":"1"}'})
    assert get_editable_fields(job)["executor_config"] == {"command": "date", "env": {"A": "1"}}


def test_a_change_is_written_and_shown(dkron: Dkron, server: FakeServer, tmp_path: Path, editing: Editing) -> None:
    opened = editing(replacing("10s", "20s"))
    result = dkron("job", "edit", "a", "--format", "pretty")

    assert below_remarks(opened[0]) == YAML
    assert (result.code, result.err) == (0, "")
    assert result.out == "changed   a\n    schedule:\n      - @every 10s\n      + @every 20s\n"
    (put,) = server.seen("PUT")
    assert (put.headers["If-Match"], put.body["schedule"]) == ('"1"', "@every 20s")
    assert not [*tmp_path.iterdir()]


def test_decimal_numbers_stay_numbers_and_keep_their_spelling(
    dkron: Dkron, server: FakeServer, editing: Editing, monkeypatch: pytest.MonkeyPatch
) -> None:
    def put(request: Any) -> Any:
        server.on("GET", "/v1/jobs/a", Answer(make_job("a", owner="ann"), headers={"ETag": '"2"'}))
        return make_job("a") if request.headers["If-Match"] == '"2"' else problem(412, "the job has changed")

    server.on("GET", "/v1/jobs/a/changes", [])
    server.on("PUT", "/v1/jobs/a", put)
    monkeypatch.setattr(server, "decode_body", lambda raw, _: raw)
    editing(lambda _: YAML + "  body: {amount: 19.90}\ntags: {version: 1.10}\n", below_remarks)

    assert dkron("job", "edit", "a").code == 0
    before_conflict, merged = (request.body.decode() for request in server.seen("PUT"))
    assert mentions(before_conflict, '{"amount":19.90}…{"version":1.10}')
    assert mentions(merged, '{"amount":19.90}…{"version":1.10}…"owner":"ann"')


def test_a_job_can_be_named_as_in_dsari(dkron: Dkron, server: FakeServer, editing: Editing) -> None:
    server.on("GET", "/v1/jobs/Job%20A", Answer(make_job("a"), headers={"ETag": '"1"'}))
    editing(replacing("10s", "20s"))
    assert dkron("job", "edit", "Job A").code == 0
    assert server.requests[-1].path == "/v1/jobs/a"


@pytest.mark.parametrize(
    "edit", [same, lambda _: "", lambda text: text.split("name")[0], lambda text: text + "\n# ?\n"]
)
def test_an_unchanged_or_empty_file_changes_nothing(
    dkron: Dkron, server: FakeServer, tmp_path: Path, editing: Editing, edit: Edit
) -> None:
    editing(edit)
    result = dkron("job", "edit", "a")
    assert (result.code, result.out, len(server.requests)) == (0, "Job a is unchanged.\n", 1)
    assert not [*tmp_path.iterdir()]


def test_the_editor_opens_again_with_the_errors(dkron: Dkron, server: FakeServer, editing: Editing) -> None:
    answers = iter([problem(400, "wrong", **{"jobs.0.schedule": "must be one"}), [changed("@every 20s")]])
    server.on("POST", "/v1/apply", lambda _: next(answers))
    opened = editing(
        replacing("'@every 10s'", "{"),
        replacing("{", "'@every 2'  # mine"),
        replacing("name: a", "name: b"),
        replacing("name: b", "name: a"),
    )
    result = dkron("job", "edit", "a")

    assert result.code == 0
    remarks = [[line for line in text.splitlines() if line.startswith("#")] for text in opened[1:]]
    assert all(found[0] == "# The job was not changed:" for found in remarks)
    assert "line" in remarks[0][1]
    assert remarks[1][1:] == ["#   schedule: must be one"]
    (remark,) = remarks[2][1:]
    assert mentions(remark, "#   name:…renamed")
    assert "schedule: '@every 2'  # mine\n" in opened[3]


def test_the_editor_opens_again_if_the_roles_do_not_allow_the_job(
    dkron: Dkron, server: FakeServer, editing: Editing
) -> None:
    refused = {**changed("@every 20s"), "action": "refused", "problem": "executor_config.su: must be team-a"}
    answers = iter([[refused], [changed("@every 20s")]])
    server.on("POST", "/v1/apply", lambda _: next(answers))
    opened = editing(replacing("10s", "2m"), replacing("2m", "20s"))
    assert dkron("job", "edit", "a").code == 0
    assert "# The job was not changed:\n#   executor_config.su: must be team-a\n" in opened[1]


def test_a_text_with_errors_is_kept_if_the_user_gives_up(
    dkron: Dkron, server: FakeServer, tmp_path: Path, editing: Editing
) -> None:
    server.on("POST", "/v1/apply", problem(400, "wrong", **{"jobs.0.schedule": "must be one"}))
    editing(replacing("10s", "2"), same)
    result = dkron("job", "edit", "a")

    (kept,) = tmp_path.iterdir()
    assert below_remarks(kept.read_text()) == YAML.replace("10s", "2")
    assert (result.code, result.out, server.seen("PUT")) == (1, "", [])
    assert mentions(result.err, f"{kept}…dkron apply…not changed")


@pytest.mark.parametrize(("schedule", "clashes"), [("@every 10s", False), ("@every 20s", False), ("@daily", True)])
def test_a_conflict_says_who_it_was_and_keeps_both_changes(
    dkron: Dkron, server: FakeServer, editing: Editing, schedule: str, clashes: bool
) -> None:
    def put(request: Any) -> Any:
        theirs = make_job("a", schedule=schedule, executor_config={"command": "date", "cwd": "/srv"})
        server.on("GET", "/v1/jobs/a", Answer(theirs, headers={"ETag": '"2"'}))
        return make_job("a") if request.headers["If-Match"] == '"2"' else problem(412, "the job has changed")

    created = {"at": "2026-01-01T12:00:00Z", "by": "bob", "action": "created"}
    server.on("GET", "/v1/jobs/a", Answer(make_job("a", updated_at=created["at"]), headers={"ETag": '"1"'}))
    server.on(
        "GET", "/v1/jobs/a/changes", [{"at": "2026-01-01T12:00:00.5Z", "by": "ann", "action": "changed"}, created]
    )
    server.on("PUT", "/v1/jobs/a", put)
    mine = YAML.replace("10s", "20s").replace("date", "uptime")
    opened = editing(lambda _: mine, below_remarks)
    result = dkron("job", "edit", "a")

    assert mentions(opened[1], "# Someone else…by ann at 2026-01-0…cwd…+ /srv")
    assert ("bob" in opened[1], "both changed schedule" in opened[1]) == (False, clashes)
    assert below_remarks(opened[1]) == f"{mine}  cwd: /srv\n"
    assert (result.code, len(server.seen("PUT"))) == (0, 2)


def test_a_text_is_kept_if_the_job_was_deleted(dkron: Dkron, server: FakeServer, editing: Editing) -> None:
    def put(_: Any) -> Any:
        server.on("GET", "/v1/jobs/a", problem(404, "there is no job a"))
        return problem(412, "the job has changed")

    server.on("PUT", "/v1/jobs/a", put)
    editing(replacing("10s", "20s"))
    result = dkron("job", "edit", "a")
    assert result.code == 1
    assert mentions(result.err, "dkron apply…was deleted")


def test_a_text_is_kept_if_the_server_is_gone(
    dkron: Dkron, server: FakeServer, tmp_path: Path, editing: Editing
) -> None:
    server.on("PUT", "/v1/jobs/a", problem(503, "the store is unavailable"))
    editing(replacing("10s", "20s"))
    assert dkron("job", "edit", "a").code == 4
    assert [below_remarks(kept.read_text()) for kept in tmp_path.iterdir()] == [YAML.replace("10s", "20s")]


def test_jobs_of_a_directory_are_not_edited_here(dkron: Dkron, server: FakeServer) -> None:
    server.on("GET", "/v1/jobs/a", make_job("a", source="/etc/dsari"))
    result = dkron("job", "edit", "a")
    assert result.code == 1
    assert "comes from the directory /etc/dsari" in result.err
    assert "dkron job detach a" in result.err


@pytest.mark.parametrize(
    ("visual", "editor", "code", "said"),
    [
        ("", "sed -i -e s/10s/20s/", 0, ""),
        ("true", "false", 0, ""),
        ("", "false", 1, "false…exit code 1"),
        ("nosuch --wait", "", 2, "nosuch: No such file"),
        ("'vi", "", 2, "VISUAL…No closing quotation"),
    ],
)
def test_the_users_editor(
    dkron: Dkron, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, visual: str, editor: str, code: int, said: str
) -> None:
    monkeypatch.setenv("VISUAL", visual)
    monkeypatch.setenv("EDITOR", editor)
    result = dkron("job", "edit", "a")
    assert result.code == code
    assert mentions(result.err, said)
    assert not [*tmp_path.iterdir()]


def test_without_an_editor(dkron: Dkron, monkeypatch: pytest.MonkeyPatch) -> None:
    for name in ("VISUAL", "EDITOR", "PATH"):
        monkeypatch.setenv(name, "")
    result = dkron("job", "edit", "a")
    assert result.code == 2
    assert mentions(result.err, "no editor…EDITOR")


@pytest.mark.parametrize("edit", [replacing("date", "uptime"), lambda text: f"{text}script: uptime\n"])
def test_two_changes_of_a_script_are_pointed_out(
    dkron: Dkron, server: FakeServer, editing: Editing, edit: Edit
) -> None:
    def store(script: str) -> None:
        server.on(
            "GET", "/v1/jobs/a", Answer(make_job("a", executor_config={"script": script}), headers={"ETag": '"1"'})
        )

    def put(_: Any) -> Any:
        store("whoami")
        return problem(412, "the job has changed")

    store("date")
    server.on("GET", "/v1/jobs/a/changes", [])
    server.on("PUT", "/v1/jobs/a", put)
    opened = editing(edit, same)
    assert dkron("job", "edit", "a").code == 1
    assert mentions(opened[1], "+ whoami…both changed executor_config.script")


def test_only_a_shell_job_takes_a_script(dkron: Dkron, server: FakeServer) -> None:
    server.on("GET", "/v1/jobs/a", Answer(make_job("a", executor="external"), headers={"ETag": '"1"'}))
    assert dkron("job", "edit", "a", "--script", __file__).code == 2
    assert not server.seen("PUT")
