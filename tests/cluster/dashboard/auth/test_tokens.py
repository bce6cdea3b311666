"""Signing in with tokens behind a proxy with a path prefix. Tokens never appear in addresses. The dashboard also shows
when its server can't be reached."""

from collections.abc import Callable
from pathlib import Path

import pytest

from tests.cluster.dashboard.conftest import Dashboard
from tests.support.outside.prefix_proxy import prefix_proxy
from tests.support.processes import Agent

pytestmark = pytest.mark.needs("chromium-headless-shell", "chromedriver", "axe.js", "etcd")

READ, WRITE = "r" * 24, "w" * 24


def test_sign_in_with_a_read_token_and_a_write_token(
    dashboard: Dashboard, make_agent: Callable[..., Agent], tmp_path: Path
) -> None:
    browser = dashboard.browser
    tokens = tmp_path / "tokens"
    tokens.write_text(f"read {READ} reader\nwrite {WRITE} writer\n")
    tokens.chmod(0o600)
    agent = make_agent(options=[f"--http-token-file={tokens}"]).start()
    with prefix_proxy(agent.port, "/cron/east") as address:
        with browser.network() as asked:
            browser.open(f"{address}/dashboard/#/jobs")
            browser.fill("#token", "wrong-token-wrong-token")
            browser.click("button", "Sign in")
            browser.shows("the token is not known")
            assert browser.script("return document.getElementById('token').value") == "wrong-token-wrong-token"
            assert browser.violations() == []
            browser.fill("#token", READ)
            browser.click("button", "Sign in")
            browser.shows("There are no jobs yet.", "Signed in as reader, who may not run or change jobs.")
            assert "New job" not in browser.text()
            browser.open(f"{address}/ui/#/")
            browser.shows("There are no jobs yet.")
            assert "Create" not in browser.text()
            browser.open(f"{address}/ui/#/new")
            browser.shows("Your roles don’t allow this.")
            assert "Create" not in browser.text()
            browser.click("button", "Sign out reader")
            browser.fill("#token", WRITE)
            browser.click("button", "Sign in")
            browser.shows("Sign out writer")
            browser.open(f"{address}/ui/#/")
            browser.shows("Create your first job", f"curl -f '{address}/v1/jobs'", "$DKRON_API_TOKEN")
            browser.open(f"{address}/ui/#/new")
            browser.fill("#field-name", "written")
            browser.fill("#field-executor_config-command", "echo by whom")
            browser.click("button", "Create")
            browser.shows("written was created.")
            browser.click("a", "Changes")
            browser.shows("Created by writer")
        assert browser.refused(401) > 0
        assert browser.complaints() == []
        assert f"{address}/v1/jobs" in asked
        assert [url for url in asked if READ in url or WRITE in url] == []
        assert [url for url in asked if url.startswith("http") and not url.startswith(address)] == []
        agent.kill()
        browser.shows("Can’t reach this server.")
        agent.start()
        browser.until("!document.body.innerText.includes('reach this server')")
        browser.open("about:blank")
        browser.complaints()  # while the server was stopped
