"""`dkron apply --check` and the JSON Schema of its files. Neither needs a server."""

import json
import re
import socket
import subprocess
import sys
import textwrap
from pathlib import Path
from runpy import run_path

import pytest
from jsonschema import Draft7Validator

from dkronpy.cli.jobs.apply.export import SCHEMA_PATH
from dkronpy.features.documents.kinds import HANDLERS_BY_KIND
from dkronpy.util.files.documents import parse_documents, parse_single_document
from tests.support.programs import ROOT
from tests.unit.cli.conftest import Dkron, Result, mentions

VALIDATOR = Draft7Validator(json.loads(SCHEMA_PATH.read_text()))
JOB = "name: a, schedule: '@daily', script: date"


@pytest.fixture
def check(dkron: Dkron, tmp_path: Path) -> Dkron:
    def run(*texts: str, strict: bool = False) -> Result:
        (tmp_path / "a.sh").write_text("date")
        for number, text in enumerate(texts):
            (tmp_path / f"{number}.yml").write_text(text)
        with pytest.MonkeyPatch.context() as patch:
            for owner, name in ((socket, "getaddrinfo"), (socket.socket, "connect"), (socket.socket, "connect_ex")):
                patch.setattr(owner, name, lambda *_, **__: pytest.fail("--check has opened a connection"))
            return dkron("apply", str(tmp_path), "--check", *["--strict"] * strict)

    return run


@pytest.mark.parametrize(
    "text",
    [
        f"[{{{JOB}, renamed_from: b, calendars: elsewhere, notify: ops, retries: '3', disabled: yes}}]",
        "jobs: [{name: größe, depends_on: [b, {job: c, on: failure}], script_file: a.sh}]",
        "{kind: job, name: 12, schedule: '@at 2020-01-01T00:00:00Z', script: date}",
        f"{{{JOB}, executor_config: {{env: {{A: {{secret: a}}}}}}, schedules: ['@hourly']}}",
        "{kind: group, name: a, max: 2}",
        "{kind: calendar, name: a, days: 12-24}",
        "{kind: role, name: a, level: editor, jobs: ['a-*'], users: [a]}",
        "{kind: settings, timezone: UTC, env: [A=1]}",
        "{kind: channel, name: a, mail: a@example.com, escalate: {to: b}}",
        *(f"{{kind: channel, name: a, {kind}}}" for kind in ("default: true", "webhook: {}", "pagerduty: {}")),
    ],
)
def test_valid_files_pass(check: Dkron, text: str) -> None:
    result = check(text, strict=True)
    assert result.code == 0, result.err
    assert "--dry-run" in result.err
    VALIDATOR.validate(parse_single_document(text))


@pytest.mark.parametrize(
    "text",
    [
        f"{{{JOB}, retires: 1}}",
        f"[{{{JOB}, retry: {{intial: 1s}}}}]",
        f"jobs: [{{{JOB}, concurrency: forbit}}]",
        f"{{{JOB}, disabled: ture}}",
        f"{{{JOB}, retries: many}}",
        f"{{{JOB}, executor_config: {{timeuot: 1s}}}}",
        f"{{{JOB}, processors: {{files: {{logdir: /a}}}}}}",
        "{name: a, script: date, depends_on: [{job: b, onn: failure}]}",
        "{name: a, schedule: '@daily', executor: docker, executor_config: {image: a, url: b}}",
        "{kind: grup, name: a}",
        "{kind: group, name: a}",
        "{kind: calendar, name: a, day: 12-24}",
        "{kind: role, name: a, level: editer}",
        "{kind: channel, name: a, mail: {too: a@example.com}}",
        "{kind: settings, time_zone: UTC}",
    ],
)
def test_the_check_and_the_schema_reject_typos(check: Dkron, text: str) -> None:
    assert check(text).code == 2
    assert not VALIDATOR.is_valid(parse_single_document(text))


@pytest.mark.parametrize(
    ("text", "problem"),
    [
        ("{name: b, schedule: '61 * * * *', script: date}", "1.yml…b: schedule"),
        (f"{{{JOB}}}", "1.yml…also in…0.yml"),
        ("{name: b, parent_job: a, script: date}", "parent_job"),
        ("{name: c, parent_job: a, script: date, renamed_from: old}", "renamed_from"),
        ("{kind: group, name: a, max: 100001}", "1.yml…max"),
        ("{kind: calendar, name: A}", "1.yml…'A'"),
        ("{kind: role, name: admin, level: viewer}", "1.yml…built in"),
        ("{kind: settings, timezone: Mars/Base}", "1.yml…timezone"),
        ("{kind: channel, name: a, slack: nonsense}", "1.yml…slack"),
        ("{kind: channel, name: a, escalate: {to: a}}", "1.yml…escalate.to.0"),
    ],
)
def test_errors_name_their_place(check: Dkron, text: str, problem: str) -> None:
    result = check("{name: a, parent_job: b, script: date, renamed_from: old}", text)
    assert result.code == 2
    assert mentions(result.err, problem)


@pytest.mark.parametrize("command", ["./a.sh", "{{secret: (hidden)}}"])
def test_strict_rejects_warnings_that_are_not_intended(check: Dkron, command: str) -> None:
    job = f"name: a\nschedule: '@daily'\nexecutor: shell\nexecutor_config: {{command: '{command}'}}\n"
    result = check(job)
    assert (result.code, "warning" in result.err) == (0, True)
    assert check(job, strict=True).code == 2
    assert check(f"{job}intended: [executor_config.command]", strict=True).code == 0


def test_strict_rejects_the_warnings_of_a_calendar(check: Dkron, dkron: Dkron, tmp_path: Path) -> None:
    ended = "BEGIN:VCALENDAR\nBEGIN:VEVENT\nDTSTART;VALUE=DATE:20200101\nEND:VEVENT\nEND:VCALENDAR\n"
    assert check(json.dumps({"kind": "calendar", "name": "a", "icalendar": ended})).code == 0
    assert check(strict=True).code == dkron("apply", str(tmp_path), "--strict").code == 2


def test_the_schema_is_current(dkron: Dkron, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.syspath_prepend(ROOT / ".ci")
    is_current = dkron("job", "schema").out == run_path(str(ROOT / ".ci/file_schema.py"))["generate_schema"]()
    assert is_current, "run .ci/file_schema.py"
    Draft7Validator.check_schema(VALIDATOR.schema)


def test_the_schema_accepts_the_examples_in_the_documentation() -> None:
    kinds = "|".join(HANDLERS_BY_KIND)
    sign = re.compile(rf"(?m)^((- |  )?(executor|script|script_file|kind(?=: ({kinds})))|command|url|steps|defaults):")
    pages = "".join(page.read_text() for page in (ROOT / "README.md", *ROOT.glob("docs/**/*.md")))
    blocks = map(textwrap.dedent, re.findall(r"(?s)```yaml[^\n]*\n(.*?)```", pages))
    examples = [document for block in blocks if sign.search(block) for document in parse_documents(block)]
    assert len(examples) >= 20
    for example in examples:
        VALIDATOR.validate({"name": "excerpt", **example} if "executor" in example else example)


def test_the_name_of_the_set_is_checked(dkron: Dkron, tmp_path: Path) -> None:
    (tmp_path / "a.yml").write_text(f"{{{JOB}}}")
    result = dkron("apply", str(tmp_path), "--check", "--set", "my/jobs")
    assert result.code == 2
    assert "--set: " in result.err


def test_checking_shell_jobs_does_not_load_the_server(tmp_path: Path) -> None:
    (tmp_path / "a.yml").write_text("{name: a, schedule: '@daily', executor: shell, executor_config: {command: date}}")
    command = [sys.executable, "-X", "importtime", "-m", "dkronpy", "apply", "--check", str(tmp_path)]
    ended = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=True)
    assert "No errors" in ended.stdout
    assert "aiohttp" not in ended.stderr
