"""The server's messages reach the dashboard without advice for the command line."""

import ast
import re
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.cluster.dashboard.conftest import Dashboard
from tests.cluster.dashboard.runs.test_two_runs import evaluate
from tests.support.forked import ROOT

pytestmark = pytest.mark.needs("chromium-headless-shell", "chromedriver", "axe.js", "etcd")

SHOWN = (
    "api", "core/model", "core/options", "storage/catalog", "features/whatif/api",
    *(f"features/alerts/{part}" for part in ("api", "model", "store", "watchdog")),
    *(f"features/migration/{part}" for part in ("api", "compare", "cutover", "model", "store")),
)  # fmt: skip
"""The packages whose messages the dashboard shows."""
ADVICE = re.compile(r"\bdkron [a-z]")
NO_CONTROL = re.compile(r"--(local|by-hand|log)\b|dkron (keygen|keyring|restore|record|cluster untagged)")
"""What is done on a machine, or with a command for which the dashboard has no control."""


def sentences(node: ast.AST) -> Iterator[str]:
    """Yield the texts in the code, without docstrings. A value that is filled in becomes `x`."""
    match node:
        case ast.JoinedStr(parts):
            yield "".join(str(part.value) if isinstance(part, ast.Constant) else "x" for part in parts)
        case ast.Constant(str(text)):
            yield text
        case ast.Expr(ast.Constant()):
            pass
        case _:
            for child in ast.iter_child_nodes(node):
                yield from sentences(child)


def test_no_message_names_a_command_where_the_dashboard_has_a_control(dashboard: Dashboard) -> None:
    files: list[Path] = [file for package in SHOWN for file in (ROOT / "dkronpy" / package).rglob("*.py")]
    found = [text for file in files for text in sentences(ast.parse(file.read_text()))]
    messages = [text for text in found if not text.startswith("dkron ") and "%r" not in text]  # no log lines
    advice = [*filter(ADVICE.search, messages)]
    assert advice
    dashboard.open("/jobs")
    shown = evaluate(dashboard, "core/remedies.js", "arguments[0].map(module.inOwnWords)", advice)
    left = [text for text in shown if ADVICE.search(text) and not NO_CONTROL.search(text)]
    assert left == [], "give these a remedy in core/remedies.js"


def test_messages_lose_the_advice_of_other_interfaces(dashboard: Dashboard) -> None:
    dashboard.open("/jobs")
    messages = {
        "there is no role 'a': create it first": "there is no role 'a': create it first, under Settings, Access",
        "there is no node 'a': GET /v1/nodes lists them": "there is no node 'a'",
        "there is no channel 'a': dkron channel list shows them": "there is no channel 'a'",
        "write a time such as 2030-01-15T12:00:00Z": "write a time such as 2030-01-15T12:00:00Z",
    }
    given = [*messages, "it was revoked at 2030-01-15T12:00:00.123456789Z"]
    *said, revoked = evaluate(dashboard, "core/remedies.js", "arguments[0].map(module.inOwnWords)", given)
    assert (said, "Jan 2030, " in revoked, "." in revoked) == ([*messages.values()], True, False)
