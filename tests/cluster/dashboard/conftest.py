"""A server, an agent and a browser, which all tests in this folder share. With --full there are three servers, and the
browser shows one that doesn't lead."""

import os
from collections.abc import Generator
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path
from typing import Any
from urllib.parse import quote

import pytest

from tests.conftest import FULL
from tests.support.agents.cluster import Cluster, ClusterNode
from tests.support.features.browser import PHONE, WIDE, Browser
from tests.support.packages import install
from tests.support.waiting import until

PACKAGE = '''
from pathlib import Path
from typing import Annotated, Literal

import msgspec

from dkronpy.executors import Duration, Executor, ExecutorOptions, Size
from dkronpy.plugins import Failed, Notifier, Options, Secret

class CountOptions(ExecutorOptions):
    last_number: Annotated[int, "How far to count."]
    words: Annotated[str, "What to write after each number."]
    every: Annotated[Duration, "The time between two numbers."] = 0
    style: Annotated[Literal["plain", "loud"], "How it looks."] = "plain"
    most: Annotated[Size, "The longest output."] = msgspec.field(name="mostOutput", default=1 << 20)
    names: Annotated[tuple[str, ...], "Who counts."] = ()
    labels: Annotated[dict[str, str], "What to write at the end."] = {}
    upwards: Annotated[bool, "Begins with the lowest number."] = True
    aloud: Annotated[bool, "Says it."] = False

    def __post_init__(self):
        if self.last_number > 100:
            raise ValueError("last_number: must be at most 100")

class Count(Executor[CountOptions]):
    """Counts up to a number."""

    async def run(self):
        for number in range(1, self.options.last_number + 1):
            print(number, self.options.words)

class Away(Executor[ExecutorOptions]):
    """Needs what no node has."""

    async def run(self):
        pass

    @classmethod
    def missing(cls):
        return "it needs a socket"

class RoomOptions(Options):
    file: Annotated[str, "The file to write to."]
    token: Annotated[Secret, "The key of the room."] = ""
    labels: Annotated[dict[str, str], "What to write, too."] = {}

class Room(Notifier[RoomOptions]):
    """Writes to a room."""

    async def send(self, message):
        if self.options.token == "wrong":
            raise Failed("the room does not know this key: wrong")
        Path(self.options.file).write_text(f"{self.options.token} {message.event} {message.title}")
'''
"""An installed package, whose executor `away` no node can run."""


@dataclass
class Dashboard:
    """A browser that shows the dashboard of `server`."""

    browser: Browser
    cluster: Cluster
    server: ClusterNode

    @property
    def origin(self) -> str:
        return f"http://{self.server.host}:{self.server.port}"

    def open(self, view: str) -> None:
        """Open a view by the part of its address after `#`."""
        self.browser.open(f"{self.origin}/ui/#{view}")

    def look(self, name: str) -> None:
        """Save the page in both widths and colour schemes, if DKRONPY_LOOKS names a folder for people to look at."""
        if not (folder := os.environ.get("DKRONPY_LOOKS")):
            return
        for width, height in ((1280, 900), PHONE):
            for scheme in ("dark", "light"):
                self.browser.size(width, height)
                self.browser.colours(scheme)
                self.browser.script("return new Promise((done) => requestAnimationFrame(() => setTimeout(done)))")
                self.browser.picture(Path(folder) / f"{name}-{width}-{scheme}.png")
        self.browser.size(*WIDE)

    def job(self, name: str, command: str = "true", **fields: Any) -> Any:
        """Create a shell job through the API."""
        body = {"name": name, "executor": "shell", "executor_config": {"shell": "true", "command": command}, **fields}
        return self.server.call("POST", "/v1/jobs", body)

    def delete(self, name: str) -> None:
        """Delete a job, after leaving the page, which would log that it is gone."""
        self.browser.open("about:blank")
        self.server.call("DELETE", f"/v1/jobs/{quote(name)}")

    def run(self, name: str) -> str:
        """Run a job, wait until the run has started, and return its execution's id."""
        group = self.server.call("POST", f"/v1/jobs/{quote(name)}/run")["run"]["group"]

        def started() -> str | None:
            found = self.server.call("GET", f"/v1/executions?job={quote(name)}&group={group}&output_size_limit=0")
            return next((run["id"] for run in found if run["started_at"]), None)

        return until(started, 60, f"{name} runs")


def pytest_itemcollected(item: pytest.Item) -> None:
    """A story in the browser takes hundreds of steps, which add up to minutes on a busy machine. Each step has its own
    limit, so one that hangs still fails sooner."""
    item.add_marker(pytest.mark.timeout(600))


@pytest.fixture(scope="package")
def _shared(tmp_path_factory: pytest.TempPathFactory) -> Generator[Dashboard]:
    with ExitStack() as stack:
        packages = tmp_path_factory.mktemp("packages")
        install(packages, "trial", PACKAGE, executors=["count=Count", "away=Away"], notifiers=["room=Room"])
        stack.enter_context(pytest.MonkeyPatch.context()).setenv("PYTHONPATH", str(packages))
        options = ["--notify-after=1s", "--encrypt=AAECAwQFBgcICQoLDA0ODw=="]
        cluster = Cluster(tmp_path_factory.mktemp("dashboard"), servers=3 if FULL else 1, agents=1, options=options)
        stack.callback(cluster.clean_up)
        browser = Browser()
        stack.callback(browser.close)
        cluster.start()
        yield Dashboard(browser, cluster, cluster.follower() if FULL else cluster.any())


@pytest.fixture(scope="module")
def _disable_jobs_afterwards(_shared: Dashboard) -> Generator[None]:
    """Disable the jobs that a module leaves behind. Broken ones would push those of later tests off the overview, and
    how many are broken depends on the time of day."""
    yield
    for job in _shared.server.call("GET", "/v1/jobs"):
        if not (job["disabled"] or job["first_step"]):
            _shared.server.call("POST", f"/v1/jobs/{quote(job['name'])}/toggle")


@pytest.fixture
def dashboard(_shared: Dashboard, _disable_jobs_afterwards: None) -> Generator[Dashboard]:
    """Fail a test whose page logs warnings, as it does when it tries to contact another site."""
    _shared.browser.open("about:blank")  # ends the requests of the previous test's page
    _shared.browser.complaints()
    yield _shared
    assert _shared.browser.complaints() == []
