"""The dashboard with ten thousand jobs and a steady stream of runs: what its views show, the size of the first load,
and the memory of a page that is left open. The overview gets the updates of five minutes, or of an hour with --full,
which also gives the list of runs 3,000 updates (about ten minutes)."""

from collections.abc import Callable, Generator

import pytest

from tests.conftest import FULL, sample
from tests.support.agents.large_node import VIEWS, large_node
from tests.support.features.browser import Browser

pytestmark = pytest.mark.needs("chromium-headless-shell", "chromedriver", "axe.js", "etcd")

Record = Callable[[str, object], None]
EXECUTIONS = 20_000
RATE = 50
"""Runs per second."""
UPDATES = 3000
SECONDS_OPEN = 3600 if FULL else 300
WEIGHT = 200_000
"""Bytes of the first load, compressed."""
ONE_OF_EACH = ("/jobs?page=150", "/jobs/job-00042", "/runs?status=failed", "/timeline", "/nodes/node1")
HOLD_TIMERS = """
const later = setTimeout;
window.timers = [];
window.setTimeout = (action, delay) => (delay >= 1000 && delay < 15000 ? -timers.push(action) : later(action, delay));
"""
"""Holds the pauses between updates, but not the timeout of the event stream."""
UPDATE = """
const [times, done] = arguments;
const newest = () => document.querySelector('.table .name').innerText;
(async () => {
  for (let time = 0; time < times; time++) {
    for (const shown = newest(); newest() === shown; await new Promise((wake) => setTimeout(wake, 20))) {
      timers.splice(0).forEach((action) => action());
    }
  }
})().then(done);
"""
"""The page does the waiting, because it keeps the result of each of the driver's scripts, which looks like a leak."""
PASS_SECONDS = """
const [seconds, done] = arguments;
(async () => {
  const { overview } = await import(new URL('core/live.js', document.querySelector('script[type=module]').src));
  for (let second = 0; second < seconds; second++) {
    overview.value = JSON.parse(JSON.stringify(overview.value));
    await new Promise((wake) => setTimeout(wake));
  }
})().then(done);
"""
"""Draws the overview as often as the server's events do in so many seconds."""
MOST_USED = ["views/jobs/jobs.js", "views/job/job.js", "views/run/execution.js"]
"""The views that the page loads by itself, once it is idle."""
AWAIT_MODULES = """
const [paths, done] = arguments;
const main = document.querySelector('script[type=module]').src;
Promise.all(paths.map((path) => import(new URL(path, main)))).then(() => done());
"""
"""Ends when the modules and all that they import have arrived."""
TAKING_TURNS = """
const parse = JSON.parse;
let turn = 0;
JSON.parse = (...all) => {
  const data = parse(...all);
  const alarm = (name, index) => ({ name, text: name, node: `n${(turn + index) >> 1}`, since: 0 });
  if (data?.alarms && ++turn) data.alarms = ['one', 'other'].map(alarm);
  return data;
};
"""
"""Gives the overview two rows that change in turn. Each is skipped while the other is drawn, which links the trees."""
SLOW_RESPONSES = """
const quick = fetch;
window.fetch = (...request) => new Promise((wake) => setTimeout(wake, 500)).then(() => quick(...request));
"""


@pytest.fixture(scope="module")
def large(tmp_path_factory: pytest.TempPathFactory) -> Generator[str]:
    """The origin of a node with these jobs and executions."""
    with large_node(tmp_path_factory.mktemp("large"), EXECUTIONS, RATE) as origin:
        yield origin


@pytest.fixture(scope="module")
def browser() -> Generator[Browser]:
    browser = Browser()
    yield browser
    browser.close()


@pytest.mark.parametrize("address", sample(VIEWS, *ONE_OF_EACH))
def test_views(large: str, browser: Browser, address: str) -> None:
    browser.open("about:blank")
    browser.open(f"{large}/ui/#{address}")
    browser.find(*VIEWS[address])
    assert browser.complaints() == []


def test_first_load_is_light(large: str, browser: Browser, record_property: Record) -> None:
    browser.command("Network.clearBrowserCache", {})
    browser.open("about:blank")
    browser.open(f"{large}/ui/#/")
    browser.find(".health")  # No leader schedules these jobs, so the verdict changes once the first one is overdue.
    entries = "performance.getEntriesByType('navigation').concat(performance.getEntriesByType('resource'))"
    sizes = f"return {entries}.filter((e) => e.name.includes('/ui/')).map((e) => [e.name, e.transferSize])"
    browser.until(f"{MOST_USED}.every((path) => {entries}.some((e) => e.name.endsWith(path)))")
    browser.driver.execute_async_script(AWAIT_MODULES, MOST_USED)
    files = browser.script(sizes)
    weight = sum(size for _, size in files)
    record_property("bytes", weight)
    assert len(files) > 30
    assert 20_000 < weight <= WEIGHT
    assert [name for name, _ in files if "uplot.js" in name or "/editor/" in name] == []


def open_runs(origin: str, browser: Browser) -> None:
    """Open the list of runs, which then reloads only in `update`."""
    browser.open("about:blank")
    browser.open(f"{origin}/ui/#/runs")
    browser.find(".table .state", "Running")
    browser.script(HOLD_TIMERS)


def update(browser: Browser, times: int) -> None:
    """Let the list reload without its pauses, until it has shown a new run so many times."""
    browser.driver.execute_async_script(UPDATE, times)


def memory_at_rest(browser: Browser) -> tuple[int, int]:
    """Return the least of several measurements: an update that is still under way adds to some."""
    return min(browser.memory() for _ in range(3))


def test_runs_are_updated_although_a_response_takes_longer_than_the_pause(large: str, browser: Browser) -> None:
    open_runs(large, browser)
    browser.script(SLOW_RESPONSES)
    update(browser, 2)
    assert browser.complaints() == []


@pytest.mark.full
@pytest.mark.timeout(600 + UPDATES)
def test_a_page_that_is_left_open_needs_no_more_memory(large: str, browser: Browser, record_property: Record) -> None:
    open_runs(large, browser)
    while browser.script("return document.querySelectorAll('.table tbody').length") < 100:
        update(browser, 1)
    update(browser, 5)  # the browser compiles the code that it runs often
    before, nodes_before = memory_at_rest(browser)
    for _ in range(UPDATES // 50):
        update(browser, 50)
    after, nodes_after = memory_at_rest(browser)
    record_property("heap and nodes", [(before, nodes_before), (after, nodes_after)])
    assert after - before < 1_000_000, f"{before:,} bytes became {after:,}"
    assert nodes_after - nodes_before < 3000, f"{nodes_before:,} nodes became {nodes_after:,}"
    assert browser.complaints() == []


@pytest.mark.full
def test_an_overview_that_is_left_open_needs_no_more_memory(
    large: str, browser: Browser, record_property: Record
) -> None:
    browser.open("about:blank")
    script = browser.command("Page.addScriptToEvaluateOnNewDocument", {"source": TAKING_TURNS})
    browser.open(f"{large}/ui/#/")
    browser.command("Page.removeScriptToEvaluateOnNewDocument", script)
    browser.shows("Running now", "Next runs", "succeeded")
    browser.driver.execute_async_script(PASS_SECONDS, 100)  # the browser compiles the code that it runs often
    before, nodes_before = memory_at_rest(browser)
    for _ in range(SECONDS_OPEN // 100):
        browser.driver.execute_async_script(PASS_SECONDS, 100)
    after, nodes_after = memory_at_rest(browser)
    record_property("heap and nodes", [(before, nodes_before), (after, nodes_after)])
    assert after - before < 1_000_000, f"{before:,} bytes became {after:,}"
    assert nodes_after - nodes_before < 1000, f"{nodes_before:,} nodes became {nodes_after:,}"
    assert browser.complaints() == []
