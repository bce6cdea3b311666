"""Every view: its data, live updates, both colour schemes, on a phone, by keyboard, and accessibility."""

from collections.abc import Generator

import pytest

from tests.cluster.dashboard.conftest import Dashboard
from tests.support.features.browser import PHONE, WIDE, Browser
from tests.support.waiting import until

pytestmark = pytest.mark.needs("chromium-headless-shell", "chromedriver", "axe.js", "etcd")

ONE_OF_EACH = ("/", "/runs?status=failed", "/jobs/view-good", "/timeline?q=view", "/edit/view-bad", "/access/roles")
"""The overview, a list, a job, a chart, a form and a page with tabs."""
COLOUR_RULES = ("color-contrast", "link-in-text-block")
"""The rules of axe-core that depend on the colours. The others need to check a page only once."""
QUIET = {"schedule": "0 0 22 * * *", "duration": "8h"}
ONE_NODE = {"server": "true:1"}


@pytest.fixture(scope="module")
def filled(_shared: Dashboard) -> Generator[Dashboard]:
    """A cluster with jobs of several kinds that have run."""
    _shared.job("view-good", "printf '\\033[31mred\\033[0m plain\\n'; sleep 0.2", schedule="@every 1h", tags=ONE_NODE)
    _shared.job("view-bad", "echo oops; exit 3", schedule="0 30 2 * * *", timezone="Europe/Berlin", tags=ONE_NODE)
    _shared.job("view-child", parent_job="view-good", tags=ONE_NODE)
    _shared.server.call("PUT", "/v1/groups/view-group", {"max": 1})
    _shared.job("view-nowhere", schedule="* * * * * *", tags={"gpu": "none"}, concurrency_groups=["view-group"])
    _shared.server.call("PUT", "/v1/channels/view-channel", {"mail": "ops@example.com", "quiet": [QUIET]})
    _shared.server.call("PUT", "/v1/calendars/view-calendar", {"holidays": ["DE"], "days": ["12-24"]})
    _shared.server.call("PUT", "/v1/secrets/view-secret", {"value": "a long secret", "description": "Of the views"})
    for name in ("view-good", "view-bad"):
        for _ in range(3):
            _shared.run(name)
    yield _shared
    _shared.server.call("DELETE", "/v1/jobs/view-nowhere")
    _shared.server.call("DELETE", "/v1/channels/view-channel")
    _shared.server.call("DELETE", "/v1/calendars/view-calendar")
    _shared.server.call("DELETE", "/v1/secrets/view-secret")


def newest(dashboard: Dashboard, job: str) -> str:
    """Return the id of the job's newest execution."""
    path = f"/v1/jobs/{job}/executions?skipped=true&output_size_limit=0"
    return until(lambda: dashboard.server.call("GET", path), 60, f"{job} has executions")[0]["id"]


def views(dashboard: Dashboard) -> dict[str, str]:
    """Return the address of every view, and a text that it shows."""
    run, skipped = newest(dashboard, "view-bad"), newest(dashboard, "view-nowhere")
    return {
        "/": "Still broken",
        "/?time=night": "Last night",
        "/jobs?q=view": "view-good",
        "/jobs?q=view&by=name&folder=view": "view-good",
        "/jobs/view-good": "Duration",
        "/jobs/view-good?tab=runs": "manually",
        "/jobs/view-nowhere?tab=explain": "Explanation",
        "/jobs/view-bad?tab=changes": "Created by",
        "/jobs/view-bad?tab=definition": '"Europe/Berlin"',
        f"/jobs/view-bad/executions/{run}": "exit code 3",
        f"/jobs/view-bad/compare/{run}": "Swap sides",
        f"/jobs/view-bad?tab=runs&pick={run}": "Picked",
        f"/jobs/view-nowhere/executions/{skipped}": "no live node has the job’s tags",
        "/runs?status=failed": "view-bad",
        "/runs?output=oops&trigger=manual&exit_code=3": "view-bad",
        "/nodes": "leader",
        f"/nodes/{dashboard.server.name}": "Jobs that can run here",
        "/notifications": "view-channel",
        "/channel/view-channel": "Quiet times",
        "/silence": "New silence",
        "/activity": "Run of view-bad",
        "/groups": "view-group",
        "/calendars": "view-calendar",
        "/calendars/view-calendar": "The coming year",
        "/calendar/view-calendar": "Public holidays",
        "/timeline?q=view": "view-good",
        "/timeline?by=node&range=hour": "Away…",
        "/load": "up to",
        "/secrets": "view-secret",
        "/access/roles": "Manages the cluster",
        "/role": "For which jobs",
        "/new": "Matching nodes",
        "/import": "Who runs the commands",
        "/edit/view-bad": "At 02:30",
        "/nowhere": "Page not found",
    }


@pytest.mark.parametrize(
    ("scheme", "rules", "only"),
    [
        pytest.param("light", (), ONE_OF_EACH, id="some in light"),
        pytest.param("light", (), None, id="light", marks=pytest.mark.full),
        pytest.param("dark", COLOUR_RULES, ("/", "/jobs/view-good", "/edit/view-bad"), id="some in dark"),
        pytest.param("dark", COLOUR_RULES, None, id="dark", marks=pytest.mark.full),
    ],
)
def test_the_views_are_accessible(
    filled: Dashboard, dashboard: Dashboard, scheme: str, rules: tuple[str, ...], only: tuple[str, ...] | None
) -> None:
    browser, texts = dashboard.browser, views(filled)
    found: dict[str, list[str]] = {}
    browser.colours(scheme)
    try:
        for address in only or texts:
            dashboard.open(address)
            browser.shows(texts[address])
            if violations := browser.violations(*rules):
                found[address] = violations
    finally:
        browser.colours("light")
    assert found == {}


def test_every_view_fits_on_a_phone(filled: Dashboard, dashboard: Dashboard) -> None:
    browser = dashboard.browser
    browser.size(*PHONE)
    try:
        for address, text in views(filled).items():
            dashboard.open(address)
            browser.shows(text)
            wide = browser.script("return document.documentElement.scrollWidth - innerWidth")
            assert wide <= 0, f"{address} is {wide} px too wide"
    finally:
        browser.size(*WIDE)


def test_jobs_and_runs_update_live(dashboard: Dashboard) -> None:
    browser = dashboard.browser
    dashboard.job("live", "echo seen; sleep 600", schedule="@every 1h", tags=ONE_NODE)
    dashboard.open("/jobs?q=liv")
    browser.shows("Every 1h", "Never ran")
    execution = dashboard.run("live")
    browser.shows("Runs")
    browser.click("td a.name", "live")
    browser.shows("Next runs", "Last runs", "Running")
    browser.click(".list.runs .what a")
    browser.shows("Output", "seen", "Details", "manually")
    assert browser.script("return location.href").endswith(f"#/jobs/live/executions/{execution}")
    dashboard.server.call("POST", f"/v1/jobs/live/executions/{execution}/kill")
    browser.shows("Killed", "complete")


def test_a_download_has_all_stored_output(dashboard: Dashboard) -> None:
    """Also if bytes are missing in the middle."""
    browser, record = dashboard.browser, "/v1/jobs/gappy/records/r1"
    dashboard.job("gappy", schedule="@manually", executor="external", executor_config={})
    dashboard.server.call("PUT", record, {"host": "db1", "started_at": "2026-11-21T00:00:00Z"})
    for offset, text in ((0, "one"), (100, "two")):
        found = dashboard.server.call("PUT", f"{record}/output?offset={offset}", text)
    dashboard.open(f"/jobs/gappy/executions/{found['execution']}")
    browser.shows('"two"')
    assert browser.download('button[aria-label="Download"]')[1] == (
        '"one"\ndkron: 95 bytes are missing here; to keep more, raise retention.output\n"two"'
    )


def test_times_in_the_zone_of_the_viewer_or_the_job(filled: Dashboard, dashboard: Dashboard) -> None:
    browser = dashboard.browser
    dashboard.open("/jobs/view-bad")
    browser.shows("02:30 in Europe/Berlin")
    browser.click('select option[value="job"]')
    browser.shows(", 02:30:00")
    browser.click('select option[value="viewer"]')
    browser.shows("02:30 in Europe/Berlin")


def focused(browser: Browser) -> str:
    return browser.script("return document.activeElement.innerText || document.activeElement.ariaLabel || ''")


def test_use_by_keyboard(filled: Dashboard, dashboard: Dashboard) -> None:
    browser = dashboard.browser
    dashboard.open("/jobs?q=view-good")
    browser.shows("view-good")
    browser.driver.refresh()
    browser.shows("view-good")
    seen: list[str] = []
    for _ in range(40):
        browser.press("Tab")
        seen.append(focused(browser))
        if seen[-1] == "view-good":
            break
    assert seen[0] == "Skip to content"
    assert {"Overview", "New job", "Search jobs", "Select view-good", "view-good"} <= set(seen)
    outline = browser.script("return getComputedStyle(document.activeElement, '::after').outlineStyle")
    assert outline == "solid", "the focus is visible, around the whole row"
    browser.press("Enter")
    browser.shows("Summary")
    until(lambda: browser.script("return document.activeElement.id") == "main", 60, "the focus is in the new view")
    browser.find("summary", "More")
    browser.script("document.querySelector('.menu summary').focus()")
    for leave in (lambda: browser.press("Escape"), lambda: browser.click("dialog button", "Close")):
        browser.press("Enter")
        browser.find("button", "Delete")
        for _ in range(6):  # Disable, Clone, Rename, Make a link, Clear its history, Delete
            browser.press("Tab")
        browser.press("Enter")
        browser.find("dialog[open]", "view-good can’t be deleted")  # it has a dependent
        leave()
        browser.until("!document.querySelector('dialog')")
        until(lambda: focused(browser) == "More", 60, "the focus returns to the menu")


def test_cached_pages_hold_no_connection(dashboard: Dashboard) -> None:
    """Browsers keep pages for the back button, but open only six connections to a server."""
    browser = dashboard.browser
    dashboard.job("kept", schedule="@manually")
    for _ in range(8):
        browser.open("about:blank")
        dashboard.open("/jobs/kept")
        browser.find("button", "Run now")
    browser.open("about:blank")
    browser.driver.back()
    browser.find("button", "Run now")
    dashboard.server.call("PATCH", "/v1/jobs/kept", {"owner": "somebody"})
    browser.shows("owned by somebody")
