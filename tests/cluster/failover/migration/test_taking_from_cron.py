"""Three servers take 30 lines from Debian's cron and give them back, and their leader is killed in both switches.

All processes share a wall clock. The short version skips the idle part of each minute."""

from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from dkronpy.client import Client
from dkronpy.core.values.times import parse_rfc3339
from dkronpy.core.values.units import SECOND
from dkronpy.features.migration.sources.cron.crontabs import ROLLBACK_NOTE_PATTERN
from tests.support.agents.cluster import Cluster, ClusterNode
from tests.support.migration.real_cron import MINUTE, NEEDS, RealCron
from tests.support.processes import HOST
from tests.support.waiting import assert_soon, until

pytestmark = [NEEDS, pytest.mark.needs("etcd")]

SCHEDULES = ("* * * * *", "*/2 * * * *", "1-59/2 * * * *")
NAMES = [f"job{number}" for number in range(30)]
PATIENCE = 300


class Scene:
    """A cluster with an agent on cron's machine."""

    def __init__(self, cluster: Cluster, cron: RealCron, *, skipping: bool) -> None:
        self.cluster, self.cron, self._skipping = cluster, cron, skipping
        self.file = cron.root / "etc/cron.d/app"

    def table(self, names: list[str], user: str, prefix: str = "") -> str:
        lines = (f"{SCHEDULES[int(n[3:]) % 3]} {user}{self.cron.root}/bin/{prefix}{n}\n" for n in names)
        return "".join(['MAILTO=""\n', *lines])

    def taken(self) -> int:
        return (self.file.read_text() + self.cron.listed()).count("# dkronpy took")

    def _await_runs(self) -> None:
        """Wait until the fires of this minute have run. After the next skip they would be over a minute late, which is
        outside their catch-up window."""
        now = self.cron.now()
        assert_soon(lambda: not self.cron.figures(NAMES, now - MINUTE, now).missed, PATIENCE, "all fires have run")

    def next_minute(self) -> None:
        self._skip()
        self._await_runs()

    def _skip(self) -> None:
        """Go on to the part of the next minute in which cron can be switched. A minute that has only just begun
        counts as the next one, because neither side may have started its fires yet."""
        then = (self.cron.now() - 5 * SECOND) // MINUTE * MINUTE + MINUTE
        if self._skipping:
            self.cron.skip_to(then + 10 * SECOND)
        until(lambda: self.cron.now() >= then + 10 * SECOND, PATIENCE, "the next minute has come")

    def switch(self, command: str, begun: Callable[[], object]) -> None:
        """Switch all jobs. Kill the leader when that has `begun`, and let fires come due while nobody leads."""
        leader, follower = self.cluster.leader_and_follower()
        with ThreadPoolExecutor() as pool:
            done = pool.submit(follower.dkron, command, *NAMES, f"--timeout={PATIENCE}")
            until(lambda: begun() or done.done(), PATIENCE, "the switch has begun")
            self._await_runs()  # only waits if another minute has begun meanwhile
            leader.kill()
            self._skip()
            done.result()
        self.cluster.start()
        self._await_runs()


def fires_wait(node: ClusterNode) -> bool:
    return any(move["fires_wait_since"] for move in node.call("GET", "/v1/moves"))


@pytest.mark.full
@pytest.mark.parametrize("skipping", [pytest.param(True, id="short"), pytest.param(False, id="real time")])
def test_each_fire_runs_once(make_cluster: Callable[..., Cluster], tmp_path: Path, skipping: bool) -> None:
    cron, cluster = RealCron(tmp_path / "old", "UTC"), make_cluster(servers=3, agents=1)
    scene, (agent,) = Scene(cluster, cron, skipping=skipping), cluster.agents
    for name in (*NAMES, *(f"control-{name}" for name in NAMES)):
        cron.program(name, f"#!/bin/sh\nexec {cron.note} {name}\n")
    system, own = scene.table(NAMES[:15], "root "), scene.table(NAMES[15:], "")
    scene.file.write_text(system)
    (cron.root / "etc/cron.d/control").write_text(scene.table(NAMES, "root ", "control-"))
    (tmp_path / "own").write_text(own)
    with cron.running(parse_rfc3339("2030-01-01T12:00:05Z")):
        cron.install(own)
        for node in cluster.nodes:
            node.clock = cron.clock
        agent.module = ["tests.support.migration.real_cron", str(cron.pid)]
        cluster.start()
        for source in ([str(scene.file), "--system"], [str(tmp_path / "own"), "--user=root"]):
            cluster.any().dkron("import", "crontab", *source, "--shadow", "--tag=node=a1")
        start = cron.now()

        def compared() -> dict[str, dict[str, int]]:
            with Client(f"http://{HOST}:{cluster.wait_for_leader().port}") as client:
                client.refresh_comparisons()
                return {each["job"]: dict(each["counts"]) for each in client.comparisons()}

        scene.next_minute()
        until(lambda: sum(counts["both"] for counts in compared().values()) >= 20, PATIENCE, "the sides agree")
        scene.switch("cut-over", scene.taken)  # the leader dies once cron is changed
        assert scene.taken() == len(NAMES)
        scene.next_minute()
        scene.switch("give-back", lambda: fires_wait(cluster.any()))  # and here before that
        assert [ROLLBACK_NOTE_PATTERN.sub("", text) for text in (scene.file.read_text(), cron.listed())] == [
            system,
            own,
        ]
        scene.next_minute()
        end = cron.now() - 5 * SECOND
        cron.rest()

        assert_soon(lambda: not cron.figures(NAMES, start, end).missed, 120, "all fires have run")
        figures = cron.figures(NAMES, start, end)
        print(figures)  # noqa: T201 -- shown with -s
        assert (figures.missed, figures.twice) == ([], [])
        assert min(figures.there, figures.here) >= 20
        total = figures.there + figures.here
        assert_soon(
            lambda: sum(c["both"] + c["once"] for c in compared().values()) >= total, 120, "the comparison agrees"
        )
        assert {kind for counts in compared().values() for kind in counts if counts[kind]} == {"both", "once"}
