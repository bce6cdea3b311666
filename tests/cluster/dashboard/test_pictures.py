"""Takes the screenshots in README and docs, which show the made-up shop. Replaces them if DKRONPY_PICTURES=write is
set.
"""

import os
from collections.abc import Generator
from contextlib import ExitStack
from pathlib import Path

import pytest

from dkronpy.client.short_form import Part, expand_in_file
from tests.cluster.dashboard.conftest import Dashboard
from tests.support.agents import showcase
from tests.support.agents.cluster import Cluster, ClusterNode
from tests.support.features.browser import Browser
from tests.support.forked import ROOT
from tests.support.outside.mail_server import HOST, mail_server

pytestmark = [pytest.mark.full, pytest.mark.needs("chromium-headless-shell", "chromedriver")]

AT_REST = "!document.querySelector('.loading, .stale, [aria-busy=true]')"


@pytest.fixture
def shop(tmp_path: Path) -> Generator[Dashboard]:
    """A cluster of its own, so that no other test's jobs are in the pictures."""
    with ExitStack() as stack:
        mails = stack.enter_context(mail_server())
        options = ["--notify-after=1s", "--encrypt=AAECAwQFBgcICQoLDA0ODw=="]
        cluster = Cluster(tmp_path / "cluster", servers=1, agents=1, options=options, store=None)
        stack.callback(cluster.clean_up)
        browser = Browser()
        stack.callback(browser.close)
        cluster.start()
        add_channels(cluster.servers[0], mails.port)
        yield Dashboard(browser, cluster, cluster.servers[0])


def add_channels(server: ClusterNode, port: int) -> None:
    mail = {"host": HOST, "port": port}
    ops = {"mail": {"to": ["ops@example.com"], **mail}, "default": True, "description": "On call"}
    shop = {"mail": {"to": ["shop@example.com"], **mail}, "rules": [{"owner": "Shop"}, {"jobs": ["*-prices"]}]}
    night = {"schedule": "0 3 * * SUN", "duration": "30m"}
    server.call("PUT", "/v1/channels/ops", ops)
    server.call("PUT", "/v1/channels/shop", shop)
    server.call("POST", "/v1/silences", {"nodes": ["a1"], "windows": [night], "reason": "Weekly reboot"})


def add_chain(server: ClusterNode) -> None:
    """Start a chain whose third step waits for approval."""
    server.call("PUT", "/v1/roles/finance", {"level": "viewer", "jobs": ["payout-*"], "output": True})
    steps = [
        {"name": "sum", "script": 'seq 214 > "$RETURN_FILES_DIR/payouts.csv"; echo summed 214 payouts'},
        {"name": "check", "script": 'echo total=48211.50 >> "$RETURN_DATA_FILE"; echo the ledger agrees'},
        {"name": "send", "script": "echo sent", "approval": "finance"},
        {"name": "clean-up", "script": "echo done", "on": "always"},
    ]
    chain = {"name": "payout", "schedule": "0 6 * * MON", "owner": "Finance", "tags": {"server": "true:1"}}
    jobs = [job.fields for job in expand_in_file(Part((), {**chain, "steps": steps}))]
    server.call("POST", "/v1/apply", {"jobs": jobs, "chains": ["payout"]})
    server.call("POST", "/v1/jobs/payout/run")


def test_take_pictures(shop: Dashboard, tmp_path: Path) -> None:
    browser = shop.browser
    folder = ROOT / "docs" / "pictures" if os.environ.get("DKRONPY_PICTURES") == "write" else tmp_path
    failed = showcase.fill(shop.server)["backup-db"]

    def take(name: str, height: int, *texts: str) -> None:
        browser.size(1280, height)
        browser.colours(name.rpartition("-")[2])
        browser.shows(*texts)
        browser.until(AT_REST)
        browser.picture(folder / f"{name}.png")
        assert 20_000 < (folder / f"{name}.png").stat().st_size < 200_000

    add_chain(shop.server)
    shop.open("/jobs/payout")
    browser.click("a", "Approve or reject")
    take("chain-light", 900, "This run needs approval", "payouts.csv")
    shop.open("/notifications")
    take("notifications-light", 760, "export-prices", "Weekly reboot")
    shop.open("/")
    for scheme in ("light", "dark"):
        take(f"overview-{scheme}", 1000, "Feeds the price portals.", "next per job")
    shop.open(f"/jobs/backup-db/executions/{failed}")
    take("output-dark", 720, "no space left", "Compare with last good run")
    browser.click("a", "Compare with last good run")
    take("two-runs-light", 800, "wrote 41 GB", "lines differ")
    shop.open("/timeline")
    take("timeline-light", 800, "clean-baskets", "the group database allows only")
    shop.open("/edit/vacuum-db")
    take("editor-light", 800, "At 02:30")
    assert browser.complaints() == []
