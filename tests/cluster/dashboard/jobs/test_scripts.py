"""Scripts in the job form: the editor, trial runs, and the steps of a chain."""

from collections.abc import Callable
from pathlib import Path

import pytest
from selenium.webdriver.common.keys import Keys

from tests.cluster.dashboard.conftest import Dashboard
from tests.cluster.dashboard.jobs.test_forms import choose, value
from tests.support.features.browser import Browser
from tests.support.processes import HOST, Agent
from tests.support.waiting import until

pytestmark = pytest.mark.needs("chromium-headless-shell", "chromedriver", "axe.js", "etcd")

COMMAND = "#field-executor_config-command"
EDITOR = "document.querySelector('.script-editor > div')?.shadowRoot"
IN_EDITOR = f"Boolean({EDITOR}?.activeElement)"


def type_keys(browser: Browser, keys: str) -> None:
    browser.script(f"return {EDITOR}.activeElement").send_keys(keys)


def shows_keyword(browser: Browser, keyword: str) -> None:
    browser.until(f"{EDITOR}?.querySelector('.tok-keyword')?.textContent === '{keyword}'")


def create(dashboard: Dashboard, name: str) -> dict[str, str]:
    """Save the form, and return the options of the new job."""
    dashboard.browser.fill("#field-name", name)
    dashboard.browser.click("button", "Create")
    dashboard.browser.shows(f"{name} was created.")
    return dashboard.server.call("GET", f"/v1/jobs/{name}")["executor_config"]


def test_a_pasted_script_is_edited_with_the_keyboard(dashboard: Dashboard) -> None:
    browser = dashboard.browser
    browser.command("Page.setBypassCSP", {"enabled": False})  # a check with axe leaves it on
    with browser.network() as requested:
        dashboard.open("/new")
        browser.shows("any node")
    assert not [address for address in requested if "codemirror" in address]
    browser.fill(COMMAND, "\n#!/bin/bash\nif true; then date; fi\n")
    shows_keyword(browser, "if")
    assert browser.script(f"return getComputedStyle({EDITOR}.querySelector('.cm-scroller')).display") == "flex"
    type_keys(browser, f"# a comment{Keys.SHIFT}{Keys.HOME}{Keys.NULL}ls /j?k{Keys.CONTROL}k")
    browser.press("Tab")
    assert browser.script(f"return {IN_EDITOR} && !document.querySelector('dialog[open]')")
    browser.press("Escape")
    browser.press("Tab")
    assert not browser.script(f"return {IN_EDITOR}")
    browser.script("document.querySelector('.asked .link').focus()")
    for inside in (True, False):  # tabbing through the form indents nothing
        browser.press("Tab")
        assert browser.script(f"return {IN_EDITOR}") == inside
    assert browser.violations() == []
    browser.click(".mode", "Command")
    browser.fill(COMMAND, "date")
    browser.click(".mode", "Script")
    browser.click("summary", "Command options")
    browser.fill("#field-executor_config-env_file", "/etc/shop.env")
    script = "#!/bin/bash\nif true; then date; fi\n  ls /j?k"
    assert create(dashboard, "pasted") == {"script": script, "env_file": "/etc/shop.env"}


def test_a_pasted_or_loaded_script_replaces_the_suggested_lines(dashboard: Dashboard, tmp_path: Path) -> None:
    browser, file = dashboard.browser, tmp_path / "report.py"
    dashboard.open("/new")
    browser.click(".mode", "Script")
    browser.click(".script-editor")
    type_keys(browser, Keys.CONTROL + Keys.END)
    browser.command("Input.insertText", {"text": "#!/usr/bin/python3\npass\n"})
    shows_keyword(browser, "pass")
    picker = browser.script("return document.querySelector('[type=file]')")
    file.write_bytes(b"\x7fELF\0")
    picker.send_keys(str(file))
    browser.shows("report.py is not a text")
    file.write_bytes(b"\xef\xbb\xbf#!/usr/bin/env -S uv run\r\nimport os\r\n")
    picker.send_keys(str(file))
    shows_keyword(browser, "import")
    assert create(dashboard, "loaded") == {"script": "#!/usr/bin/env -S uv run\nimport os\n"}


def test_without_the_editor_there_is_a_textarea(dashboard: Dashboard) -> None:
    browser = dashboard.browser
    with browser.network():
        browser.command("Network.setBlockedURLs", {"urls": ["*/codemirror.js"]})
        try:
            dashboard.open("/new")
            browser.click(".mode", "Script")
            browser.shows("The editor didn")
        finally:
            browser.command("Network.setBlockedURLs", {"urls": []})
    browser.put("textarea.script-plain", "")
    browser.click("button", "Create")
    browser.find("textarea.script-plain[aria-invalid]")
    assert browser.refused(400) == 1
    browser.fill("textarea.script-plain", "date\n")
    assert create(dashboard, "plain-script") == {"script": "date\n", "strict": "true"}


def test_a_script_as_the_first_job(dashboard: Dashboard, make_agent: Callable[..., Agent]) -> None:
    browser = dashboard.browser
    browser.open(f"http://{HOST}:{make_agent().start().port}/ui/#/")
    browser.fill("[name=crontab]", "#!/usr/bin/python3\nimport os\n")
    browser.click("button", "Show the jobs")
    shows_keyword(browser, "import")
    browser.open("about:blank")


def test_a_trial_shows_its_output_and_result_and_can_be_stopped(dashboard: Dashboard, tmp_path: Path) -> None:
    browser, pid = dashboard.browser, tmp_path / "pid"
    saved = dashboard.job("tried", schedule="@manually", parameters=[{"name": "DAY"}])["executor_config"]
    dashboard.open("/edit/tried")
    browser.fill(COMMAND, 'echo "no orders on $DAY"; exit 3')
    browser.click("button", "Try it")
    browser.find(".trial .error-box", "DAY")
    assert browser.refused(400) == 1
    browser.fill(".trial label input", "Monday")
    browser.click("button", "Try again")
    browser.shows("no orders on Monday", "Failed", "exit code 3")
    assert any(f"on {node['name']}" in browser.text_of(".trial") for node in dashboard.server.call("GET", "/v1/nodes"))
    assert browser.violations() == []

    browser.fill(COMMAND, f"#!/bin/bash\necho $$ > {pid}; echo step $((6 * 7)); exec sleep 600\n")
    browser.shows("You have changed the job since")
    browser.click("button", "Try again")
    browser.find(".trial", "step 42")
    browser.click(".trial button", "Stop")
    browser.click("button", "Try again")
    browser.find(".trial", "Running")
    browser.find(".trial", "step 42")
    browser.click("a", "Cancel")
    browser.click("dialog button", "Leave")
    browser.shows("The trial run was stopped.")
    until(lambda: not Path("/proc", pid.read_text().strip()).exists(), 30, "the script has ended")
    assert dashboard.server.call("GET", "/v1/jobs/tried")["executor_config"] == saved


def test_each_further_step_takes_a_name_a_command_and_a_click(dashboard: Dashboard) -> None:
    browser, server = dashboard.browser, dashboard.server
    shared = {"owner": "Shop", "tags": {"dkron_server": "true:1"}, "timezone": "Asia/Tokyo"}
    dashboard.job("steps-1", schedule="@yearly", metadata={"team": "shop", "imported_from": "crontab:1"}, **shared)
    dashboard.open("/new?after=steps-1")
    for step in (2, 3):
        browser.shows(f"New step after steps-{step - 1}", "$PARENT_DATA_FILE")
        browser.until("document.activeElement.id === 'field-name'")
        browser.command("Input.insertText", {"text": str(step)})
        browser.fill(COMMAND, "date")
        browser.click("button", "Create and add the next step")
    browser.shows("New step after steps-3", "$PARENT_DATA_FILE")
    expected = {**shared, "parent_job": "steps-2", "metadata": {"team": "shop"}, "schedule": ""}
    assert server.call("GET", "/v1/jobs/steps-3").items() >= expected.items()

    assert value(browser, "#field-name") == "steps-"
    browser.click("button", "Several jobs")
    browser.click("button", "Add a parent")
    browser.fill("#field-depends_on-parents-1-job", "steps-1")
    choose(browser, "#field-depends_on-match", "newest")
    browser.shows("$PARENT_STEPS_3_DATA_FILE")
    browser.fill(COMMAND, "date")
    browser.click("button", "Try it")
    browser.find(".trial", "Succeeded")
    create(dashboard, "steps-4")
    assert server.call("GET", "/v1/jobs/steps-4")["depends_on"]["match"] == "newest"
