"""Jobs are edited on all servers while leaders change. Acknowledged edits are kept, and exactly the fires that the
definitions call for run."""

import http.client
import random
import threading
import time
from collections import Counter
from collections.abc import Callable, Collection, Generator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from typing import Any

import pytest

from dkronpy.core.values.times import parse_rfc3339
from tests.cluster.failover.conftest import REPEATS
from tests.conftest import FULL
from tests.support.agents.cluster import Cluster
from tests.support.machine import measured
from tests.support.processes import SECOND
from tests.support.waiting import assert_soon

pytestmark = pytest.mark.needs("etcd")

WRITERS = 4
EDITS_PER_JOB = 20
"""After this many edits, a job stays disabled and a new one follows: the store keeps only a job's last 100 runs."""
NOTED = SECOND
"""How long (ns) after its answer a change may at most be noted by the leader, on an idle machine."""


class Leaders:
    """Counts how often a leader was killed or its watch was delayed."""

    def __init__(self) -> None:
        self.changes = 0


@contextmanager
def meanwhile(work: Callable[[Leaders, threading.Event], None]) -> Generator[Leaders]:
    """Run `work` in a thread until its event is set."""
    done, leaders = threading.Event(), Leaders()
    with ThreadPoolExecutor(1) as pool:
        working = pool.submit(work, leaders, done)
        try:
            yield leaders
        finally:
            done.set()
        working.result()


def killing(cluster: Cluster, every: float) -> Callable[[Leaders, threading.Event], None]:
    """Return work that repeatedly kills the leader and starts it again a little later."""

    def work(leaders: Leaders, done: threading.Event) -> None:
        while not done.wait(every):
            leader = cluster.wait_for_leader(60)
            leader.kill()
            leaders.changes += 1
            time.sleep(1)
            cluster.launch(leader)
        cluster.start()

    return work


def write(cluster: Cluster, rng: random.Random, method: str, path: str, body: object) -> tuple[Any, bool]:
    """Write through any server until a write is acknowledged. Return the answer and whether an earlier attempt may have
    succeeded. Such an attempt went to a server that was killed, so it can't take effect after a later attempt has been
    answered."""
    doubtful = False
    deadline = time.monotonic() + 120
    while True:
        try:
            return rng.choice(cluster.servers).call(method, path, body, timeout=60), doubtful
        except OSError, http.client.HTTPException:
            if time.monotonic() > deadline:
                raise
            doubtful = True
            time.sleep(0.02)


def job(name: str, number: int, schedule: str, command: str, disabled: bool) -> dict[str, Any]:
    return {
        "name": name,
        "schedule": schedule,
        "tags": {"server": "true:1"},
        "executor": "shell",
        "executor_config": {"shell": "true", "command": command},
        "metadata": {"number": str(number)},
        "disabled": disabled,
    }


def in_parallel(work: Callable[[int], Any]) -> list[Any]:
    with ThreadPoolExecutor(WRITERS) as pool:
        return list(pool.map(work, range(WRITERS)))


@pytest.mark.parametrize("seed", REPEATS)
def test_acknowledged_edits_are_kept(cluster: Cluster, seed: int) -> None:
    least, jobs = 1000 if FULL else 300, 10
    acknowledged = Counter[int]()
    expected: dict[str, tuple[str, bool]] = {}

    with meanwhile(killing(cluster, 2.5)) as leaders:

        def work(writer: int) -> None:
            rng = random.Random(f"{seed} {writer}")
            number = 0
            while leaders.changes < 3 or acknowledged[writer] < least // WRITERS:
                name, number, disabled = f"kept-{writer}-{number % jobs}", number + 1, rng.random() < 0.5
                if name not in expected:
                    write(cluster, rng, "POST", "/v1/jobs", job(name, number, "@manually", "true", disabled))
                else:
                    body = {"metadata": {"number": str(number)}, "disabled": disabled}
                    write(cluster, rng, "PATCH", f"/v1/jobs/{name}", body)
                expected[name] = str(number), disabled
                acknowledged[writer] += 1
                if acknowledged[writer] > least // WRITERS:
                    time.sleep(0.1)  # a new leader reads every edit that the previous one hadn't read

        in_parallel(work)
    assert acknowledged.total() >= least

    def stored(server: Any) -> dict[str, tuple[str, bool]]:
        found = [job for job in server.call("GET", "/v1/jobs") if job["name"].startswith("kept-")]
        return {job["name"]: (job["metadata"]["number"], job["disabled"]) for job in found}

    for server in cluster.servers:  # some may not have read the others' edits yet
        assert_soon(lambda one=server: stored(one) == expected, 60, f"{server.name} has the acknowledged edits")
    for name in expected:
        cluster.any().call("DELETE", f"/v1/jobs/{name}")


def edit_and_judge(
    cluster: Cluster, faults: Callable[[Leaders, threading.Event], None], seed: int, noted: int
) -> Collection[str]:
    """Create, enable and disable jobs through all servers until leaders and jobs have changed often enough. Then
    compare the runs with the expected ones. The leader sees a change at most `noted` ns after it was answered. Return
    the jobs' names."""
    jobs, least = (10, 3000) if FULL else (4, 300)
    changes: dict[str, list[tuple[int, int, bool]]] = {}
    """By job: between which times (ns) a change was written, and whether the job is enabled since."""
    since = int(time.time())

    def change(rng: random.Random, method: str, path: str, body: dict[str, Any], name: str) -> None:
        asked = time.time_ns()
        answer, doubtful = write(cluster, rng, method, path, body)
        at, answered, enabled = parse_rfc3339(answer["updated_at"]), time.time_ns(), not body["disabled"]
        changes.setdefault(name, []).append((min(asked, at) if doubtful else at, answered, enabled))

    # The faults end before the history is read, because they could kill the server that is being asked.
    with meanwhile(faults) as leaders, measured() as machine:

        def work(writer: int) -> int:
            rng = random.Random(f"{seed} {writer}")
            edits = 0
            enabled: dict[str, bool] = {}
            while leaders.changes < 3 or edits < least // WRITERS:
                name = f"edit-{writer}-{edits // (EDITS_PER_JOB * jobs)}-{edits % jobs}"
                enabled[name] = not enabled.get(name, False)
                body = job(name, edits, rng.choice(["* * * * * *", "@every 1s"]), cluster.note, not enabled[name])
                change(rng, "POST", "/v1/jobs", body, name)
                edits += 1
                time.sleep(rng.random() * 0.1)
            for name in sorted(filter(enabled.get, enabled)):
                change(rng, "PATCH", f"/v1/jobs/{name}", {"disabled": True}, name)
            return edits

        in_parallel(work)
        time.sleep(machine.allowed(noted / SECOND))
    lag = int(machine.allowed(noted / SECOND) * SECOND)
    until_ = int(time.time()) + 1
    assert not cluster.disagreements(since, until_)
    ran = Counter((name, second) for name, second, _, _ in cluster.lines(since, until_) if name in changes)
    # A run that was sent to a killed server waits for its return, and is skipped if its job is disabled meanwhile.
    skipped = {
        (run["job_name"], parse_rfc3339(run["fire_time"]) // SECOND)
        for run in cluster.any().executions("status=skipped")
        if run["reason"] == "disabled" and run["node_name"]
    }
    owed = Counter[int | None]()
    wrong: list[str] = []
    for name, written in changes.items():
        # A fire between the timestamp of a change and its answer may have been decided before the change was written.
        # A fire that the change removes may also still run until the leader has seen the change.
        history = [(first, last if enabled else last + lag, enabled) for first, last, enabled in written]
        for second in range(since, until_):
            runs = 0 if (name, second) in skipped else expected_runs(history, second * SECOND)
            owed[runs] += 1
            if (runs is not None and ran[name, second] != runs) or ran[name, second] > 1:
                wrong.append(f"{name} at {second}: owed {runs}, ran {ran[name, second]}")
    assert not wrong
    assert owed[1] > 20, f"too few fires had a certain outcome: {owed}"
    return changes


@pytest.mark.parametrize("seed", REPEATS)
@pytest.mark.full
def test_edited_jobs_fire_by_their_current_definition(cluster: Cluster, seed: int) -> None:
    names = edit_and_judge(cluster, killing(cluster, 4), seed, NOTED)
    for name in names:
        cluster.any().call("DELETE", f"/v1/jobs/{name}")


@pytest.mark.full
@pytest.mark.parametrize("seed", REPEATS)
def test_no_run_is_lost_or_doubled_if_the_leader_sees_edits_late(
    make_cluster: Callable[..., Cluster], seed: int
) -> None:
    """The leader's watch is repeatedly delayed by seconds, and sometimes the leader is killed meanwhile."""
    longest = 4.0
    cluster = make_cluster()
    for server in cluster.servers:
        server.module = ["tests.support.faults.held_back", str(cluster.folder / f"hold-{server.name}")]
    cluster.start()
    rng = random.Random(seed)

    def hold_back(leaders: Leaders, done: threading.Event) -> None:
        while not done.wait(1):
            leader = cluster.wait_for_leader(60)
            file = cluster.folder / f"hold-{leader.name}"
            file.touch()
            time.sleep(rng.uniform(1, longest))
            if leaders.changes % 3 == 2:
                leader.kill()
            file.unlink()
            cluster.start()
            leaders.changes += 1

    edit_and_judge(cluster, hold_back, seed, int(longest * SECOND) + NOTED)


@pytest.mark.full
def test_a_leader_with_a_stalled_watch_steps_down(make_cluster: Callable[..., Cluster]) -> None:
    cluster = make_cluster()
    for server in cluster.servers:
        server.module = ["tests.support.faults.held_back", str(cluster.folder / f"hold-{server.name}")]
    cluster.start()
    cluster.add_jobs()
    leader = cluster.wait_for_leader()
    (cluster.folder / f"hold-{leader.name}").touch()
    begin = int(time.time()) + 1
    asked = cluster.follower().call("POST", "/v1/jobs", job("asked", 1, "@manually", cluster.note, disabled=False))
    cluster.follower().call("POST", f"/v1/jobs/{asked['name']}/run")
    assert_soon(lambda: "asked" in cluster.witness.read_text(), 60, "another server leads and carries out the trigger")
    (cluster.folder / f"hold-{leader.name}").unlink()
    verdict = cluster.judge(begin, int(time.time()))
    assert verdict.missed == verdict.doubled == []


def expected_runs(history: list[tuple[int, int, bool]], fire: int) -> int | None:
    """Return how many runs are expected at a time, or None if a change may have taken effect before or after it."""
    owed: int | None = 0
    for earliest, latest, enabled in history:
        if fire <= earliest:
            break
        owed = None if fire <= latest else int(enabled)
    return owed


def test_expected_runs() -> None:
    history = [(10, 10, True), (20, 25, False), (30, 30, True), (40, 60, False), (45, 46, True)]
    fires = {9: 0, 10: 0, 11: 1, 20: 1, 21: None, 25: None, 26: 0, 30: 0, 31: 1, 41: None, 46: None, 47: 1, 61: 1}
    assert {fire: expected_runs(history, fire) for fire in fires} == fires
