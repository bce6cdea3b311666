"""Takes the screenshots in README and docs, which show a working day of a small company. Replaces them if
DKRONPY_PICTURES=write is set.
"""

from __future__ import annotations

import os
import random
import time
from collections.abc import Generator
from pathlib import Path
from typing import Any

import pytest

from dkronpy.model.times import rfc3339
from tests.cluster.dashboard.conftest import Dashboard
from tests.support.browser import WIDE
from tests.support.forked import ROOT
from tests.support.mail_server import HOST, mail_server
from tests.support.processes import SECOND, until

pytestmark = pytest.mark.needs("chromium-headless-shell", "chromedriver", "axe.js", "etcd")

ONE = {"server": "true:1"}
HEIGHTS = {"overview": 940, "job": 1200, "output": 800, "notifications": 760, "editor": 800}


def add_history(dashboard: Dashboard, job: str, runs: int, spacing: float, bad: int = 0) -> None:
    """Add a history of runs, one about every `spacing` seconds up to now. Every `bad`th has failed."""
    chance = random.Random(job)
    now = time.time_ns()
    records: list[dict[str, Any]] = []
    for back in range(1, runs + 1):
        due = now - int(back * spacing * SECOND)
        began = due + chance.randrange(10, 90) * 1_000_000
        ended = began + int(chance.lognormvariate(0, 0.3) * 2 * SECOND)
        failed = bool(bad) and back % bad == 0
        records.append(
            {
                "group": due, "node_name": f"s{back % 3 + 1}", "state": "failed" if failed else "success",
                "exit_code": int(failed), "started_at": rfc3339(began), "finished_at": rfc3339(ended),
            }
        )  # fmt: skip
    dashboard.server.call("POST", f"/v1/jobs/{job}/executions", records)


def tell(dashboard: Dashboard, port: int) -> None:
    """Create channels, and tell one of them about a job that fails and then works again."""
    server = dashboard.server
    mail = {"host": HOST, "port": port}
    channels: dict[str, Any] = {
        "ops": {"mail": {"to": ["ops@example.com"], **mail}, "default": True, "description": "On call"},
        "shop": {"mail": {"to": ["shop@example.com"], **mail}, "rules": [{"owner": "Shop"}, {"jobs": ["*-prices"]}]},
        "chat": {"webhook": "https://chat.example.com/T0KEN", "description": "For jobs that name it"},
    }
    for name, channel in channels.items():
        server.call("PUT", f"/v1/channels/{name}", channel)
    dashboard.job("export-prices", "exit 3", schedule="@manually", tags=ONE)
    for command, state in (("exit 3", "failed"), ("true", "success")):
        server.call("PATCH", "/v1/jobs/export-prices", {"executor_config": {"command": command}})
        dashboard.run("export-prices")
        told = 1 if state == "failed" else 2
        until(lambda told=told: len(server.call("GET", "/v1/notifications?job=export-prices")) == told, 60, "a message")


def fill(dashboard: Dashboard) -> str:
    """Create jobs, run some of them, and return the execution id of one that keeps writing output."""
    progress = r"""i=0; while [ $i -lt 6000 ]; do i=$((i+1))
printf '\033[36m%s\033[0m orders batch %03d: \033[32m%d stored\033[0m' "$(date +%T)" $i $((i*7%90+40))
[ $((i%9)) -ne 0 ] || printf ', \033[1;33m1 retried\033[0m'; echo; sleep 0.05; done"""
    dashboard.job(
        "import-orders", progress, schedule="*/5 * * * *", tags=ONE, displayname="Import of orders", owner="Shop"
    )
    dashboard.job("send-invoices", "sleep 0.3", parent_job="import-orders", tags=ONE)
    dashboard.job("index-search", "sleep 0.2", parent_job="import-orders", tags=ONE)
    dashboard.job(
        "report-sales", "sleep 0.5", tags=ONE, depends_on={"parents": ["send-invoices", "index-search"]},
        notify={"to": ["chat"], "on": []},  # the channel is in use, but nothing is sent to its address
    )  # fmt: skip
    dashboard.job(
        "backup-db", "sleep 1", schedule="0 30 2 * * *", timezone="Europe/Berlin", tags=ONE, retries=2, owner="Platform"
    )
    dashboard.job("rotate-logs", "sleep 0.1", schedule="H H(0-5) * * *", tags={"server": "true"})
    dashboard.job("check-quota", "echo 'quota exceeded' >&2; exit 4", schedule="*/10 * * * *", tags=ONE)
    dashboard.job("sync-mirror", "sleep 0.2", schedule="@every 15s", tags=ONE)
    add_history(dashboard, "import-orders", 600, 4 * 3600, bad=31)
    add_history(dashboard, "sync-mirror", 250, 15)
    add_history(dashboard, "check-quota", 20, 210, bad=5)
    for name in ("backup-db", "rotate-logs", "check-quota", "send-invoices"):
        dashboard.run(name)
    return dashboard.run("import-orders")


@pytest.fixture
def mails(dashboard: Dashboard) -> Generator[int]:
    """The port of a mail server. Its channels are deleted in the end, so that other tests send nothing."""
    with mail_server() as server:
        yield server.port
        for channel in dashboard.server.call("GET", "/v1/channels"):
            dashboard.server.call("DELETE", f"/v1/channels/{channel['name']}")


def test_take_pictures(dashboard: Dashboard, mails: int, tmp_path: Path) -> None:
    browser = dashboard.browser
    folder = ROOT / "docs" / "pictures" if os.environ.get("DKRONPY_PICTURES") == "write" else tmp_path
    folder.mkdir(exist_ok=True)
    # This server has no cached overview yet, so it counts the history that was just added.
    shown = [dashboard.server, *(server for server in dashboard.cluster.servers if server.alive)][-1]
    dashboard.move(shown)
    tell(dashboard, mails)
    run = fill(dashboard)
    views = {
        "overview": ("/", "next per job"),
        "job": ("/jobs/import-orders", "Duration"),
        "output": (f"/jobs/import-orders/executions/{run}", "1 retried"),
        "notifications": ("/notifications", "check-quota failed"),
        "editor": ("/edit/backup-db", "At 02:30"),
    }
    night = {"schedule": "0 3 * * SUN", "duration": "30m"}
    window = shown.call("POST", "/v1/silences", {"nodes": ["a1"], "windows": [night], "reason": "Weekly reboot"})
    shown.call("GET", "/v1/overview")  # answers once everything is counted
    try:
        for name, (address, text) in views.items():
            browser.size(1280, HEIGHTS[name])
            dashboard.open(address)
            browser.until(f"document.body.textContent.includes({text!r})")  # includes lines outside the visible part
            if name == "output":  # any lines will do: this history keeps only those of the last 15 s
                browser.until("document.querySelectorAll('.terminal .line').length >= 30")
            if name == "job":
                browser.until("document.querySelectorAll('.u-over').length === 2")
            for scheme in ("light", "dark"):
                browser.colours(scheme)
                browser.picture(folder / f"{name}-{scheme}.png")
                assert (folder / f"{name}-{scheme}.png").stat().st_size > 20_000
    finally:
        browser.colours("light")
        browser.size(*WIDE)
        dashboard.server.call("DELETE", "/v1/jobs/report-sales")
        dashboard.server.call("DELETE", f"/v1/silences/{window['id']}")
    dashboard.server.call("POST", f"/v1/jobs/import-orders/executions/{run}/kill")


def test_the_pictures_exist() -> None:
    for name in HEIGHTS:
        for scheme in ("light", "dark"):
            size = (ROOT / "docs" / "pictures" / f"{name}-{scheme}.png").stat().st_size
            assert 20_000 < size < 200_000, (
                "take them again: DKRONPY_PICTURES=write ./test tests/cluster/dashboard/test_pictures.py"
            )
