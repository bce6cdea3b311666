"""Run `dkron` in this process against a fake server, at a fixed time and in a fixed time zone."""

import re
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Any

import pytest

from dkronpy.cli import main
from dkronpy.console import context
from dkronpy.core.schedule.zones import local_zone
from tests.support.outside.fake_api import FakeServer, serving

NOW = datetime(2026, 11, 21, 12, 0, 0, tzinfo=UTC)


@pytest.fixture
def server() -> Iterator[FakeServer]:
    with serving() as fake:
        yield fake


class _FixedTime(datetime):
    @classmethod
    def now(cls, tz: Any = None) -> datetime:
        return NOW.astimezone(tz)


@dataclass
class Result:
    code: int
    out: str
    err: str


Dkron = Callable[..., Result]


def mentions(text: str, facts: str) -> bool:
    """Return whether a message has these facts in this order. `…` separates them, and stands for any wording."""
    return re.search(".*".join(map(re.escape, facts.split("…"))), text, re.DOTALL) is not None


@pytest.fixture
def dkron(server: FakeServer, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> Iterator[Dkron]:
    """Run a command against the fake server, at a fixed time and in a fixed time zone."""
    for name in ("DKRON_API_TOKEN", "NO_COLOR", "FORCE_COLOR", "COLUMNS"):
        monkeypatch.delenv(name, raising=False)
    monkeypatch.setenv("DKRON_API_URL", server.url)
    monkeypatch.setenv("TZ", "Europe/Berlin")
    time.tzset()
    local_zone.cache_clear()
    monkeypatch.setattr(context, "datetime", _FixedTime)

    def run(*argv: str) -> Result:
        try:
            code = main.main(argv)
        except SystemExit as end:  # how argparse exits
            code = int(end.code or 0)
        captured = capsys.readouterr()
        return Result(code, captured.out, captured.err)

    yield run
    monkeypatch.undo()
    time.tzset()
    local_zone.cache_clear()
