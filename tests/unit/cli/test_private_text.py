"""Commands keep passwords out of public files, and jobs' escape codes away from the terminal."""

import sys
from pathlib import Path

import pytest

from dkronpy.cli.runs.report_html import ReportSite, render_job_page, render_run_page
from dkronpy.console.output import Output, OutputFormat
from tests.support.outside.fake_api import FakeServer, make_execution, make_job
from tests.unit.cli.conftest import Dkron

COMMAND = "mysqldump -u root -pHunter2Hunter2 shop"
HOSTILE = [b"\x1b]52;c;cm0=\x07\x1b[3", b"1mr\xc3", b"\xa9d\x1b[2J\x1b\x1b[6n\xc2\x9b\x08\x1b", b"c\n"]


def test_a_terminal_only_gets_colours(capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sys.stdout, "isatty", lambda: True)
    output = Output(OutputFormat.TABULAR)
    output.print_run_output(HOSTILE)
    output.print_line("\x1b]0;title\x07line")
    assert capsys.readouterr().out == "\x1b[31mréd\n\x1b[0mline\n"


def test_a_pipe_gets_every_byte(capsysbinary: pytest.CaptureFixture[bytes]) -> None:
    Output(OutputFormat.TABULAR).print_run_output(HOSTILE)
    assert capsysbinary.readouterr().out == b"".join(HOSTILE)


def test_a_report_hides_passwords() -> None:
    site = ReportSite("2026-11-21T12:00:00Z", "http://localhost", ".html")
    run = make_execution("dump", 1, error="can't reach https://ann:Hunter2@example.com")
    job_page = render_job_page(site, make_job("dump", executor_config={"command": COMMAND}), [run])
    run_page = render_run_page(site, run, f"+ {COMMAND}\n12 tables", "")
    assert "Hunter2" not in job_page + run_page
    assert "12 tables" in run_page


def test_only_the_owner_reads_exported_passwords(server: FakeServer, dkron: Dkron, tmp_path: Path) -> None:
    server.on("GET", "/v1/jobs", [make_job(name, executor_config={"command": COMMAND}) for name in ("new", "old")])
    server.on("GET", "/v1/calendars", [])
    (tmp_path / "old.yml").touch(0o644)
    assert dkron("job", "export", "--with-passwords", "--force", "--dir", str(tmp_path)).code == 0
    assert [path.stat().st_mode & 0o777 for path in tmp_path.glob("*.yml")] == [0o600, 0o600]
