"""A follower finds fires that the leader has not decided, and never suspects a leader that has."""

from typing import Any

import pytest

from dkronpy.agent.features import FEATURE_KINDS
from dkronpy.core.model.calendar import Blackout
from dkronpy.core.model.job import Job
from dkronpy.core.model.job_state import EarlyFires, JobState
from dkronpy.core.model.records import Cursor, Pause, RunRecord, Sweep
from dkronpy.core.model.runs.execution import Execution, ExecutionState
from dkronpy.core.model.runs.statistics import ExecutionSummary
from dkronpy.core.planner.timing.early_fires import pack_fires
from dkronpy.features.alerts.watchdog.overdue_fires import MAX_DECISION_DELAY_NS, OverdueFireDetector
from dkronpy.storage.catalog.keys import Keys, encode
from dkronpy.storage.catalog.mirror import Mirror
from dkronpy.storage.history.contract import HistoryError
from dkronpy.storage.store.contract import StoreEvent
from tests.support.storage.memory_history import MemoryHistory
from tests.support.storage.memory_store import MemoryStore

SECOND = 10**9
MINUTE = 60 * SECOND
KEYS = Keys("dkron", FEATURE_KINDS)
T0 = 1_800_000_000 * SECOND  # 08:00:00 UTC
FIRE = T0 + 10 * MINUTE


class Follower:
    """What a follower knows: one job that fires at 08:10, and whatever the leader has written."""

    def __init__(self, **job: Any) -> None:
        self.now = T0
        self.mirror = Mirror(MemoryStore(), KEYS)
        self.history = MemoryHistory()
        self.job = Job("report", T0 - MINUTE, schedule="10 8 * * *", timezone="UTC", **job)
        self.write(KEYS.job("report"), self.job)
        self.state()
        self.fires = OverdueFireDetector(self.mirror, self.history, lambda: self.now)

    def write(self, key: str, record: object) -> None:
        self.mirror._apply([StoreEvent(key, encode(record), self.mirror.revision + 1)])

    def state(self, **changes: Any) -> None:
        self.write(KEYS.state("report"), JobState(**{"adopted": self.job.since, **changes}))

    async def until(self, time: int, *, decides: bool = True) -> dict[str, int]:
        """Check every 20 s. The leader moves its cursor meanwhile, if it `decides`."""
        await self.history.open()
        while self.now < time:
            self.now += 20 * SECOND
            if decides:
                self.write(KEYS.cursor(), Cursor(self.now))
            await self.fires.check()
        return self.fires.overdue


async def test_finds_a_leader_that_decides_nothing() -> None:
    follower = Follower()
    follower.write(KEYS.cursor(), Cursor(T0))
    assert await follower.until(FIRE + MAX_DECISION_DELAY_NS - 20 * SECOND, decides=False) == {}
    assert await follower.until(FIRE + MAX_DECISION_DELAY_NS + MINUTE, decides=False) == {"report": FIRE}
    follower.write(KEYS.cursor(), Cursor(FIRE, "report"))
    follower.state(last_good=ExecutionSummary("1", FIRE, FIRE, FIRE, 0))
    assert await follower.until(FIRE + 10 * MINUTE, decides=False) == {}


async def test_finds_a_fire_that_the_leader_has_left_out() -> None:
    follower = Follower()
    assert await follower.until(FIRE + 10 * MINUTE) == {"report": FIRE}
    follower.fires.restart()
    assert await follower.until(FIRE + 20 * MINUTE) == {}, "a new leader is not to blame"


async def test_a_shadow_raises_no_alarm() -> None:
    assert await Follower(shadow=True).until(FIRE + 10 * MINUTE) == {}


async def test_finds_an_edit_that_the_leader_ignores() -> None:
    follower = Follower()
    follower.state(adopted=1)
    assert await follower.until(FIRE + 10 * MINUTE) == {"report": FIRE}


@pytest.mark.parametrize(
    "outcome",
    [
        {"last_good": ExecutionSummary("1", FIRE, FIRE, FIRE + SECOND, 0)},
        {"last_bad": ExecutionSummary("1", FIRE, FIRE, FIRE + SECOND, 1)},
        {"last_missed": FIRE + SECOND},
        {"early": EarlyFires(1, T0, pack_fires([FIRE]))},
        {"spent": True},
    ],
)
async def test_accepts_every_outcome(outcome: dict[str, Any]) -> None:
    follower = Follower()
    follower.state(**outcome)
    assert await follower.until(FIRE + 10 * MINUTE) == {}


async def test_accepts_a_run_in_flight() -> None:
    follower = Follower()
    running = Execution("report", FIRE, 1, "n1", ExecutionState.RUNNING, fire=FIRE)
    follower.write(KEYS.run("report", FIRE), RunRecord((running,)))
    assert await follower.until(FIRE + 10 * MINUTE) == {}


async def test_accepts_a_skipped_fire_that_only_the_history_knows() -> None:
    follower = Follower()
    await follower.history.open()
    await follower.history.write([Execution("report", FIRE, 0, "", ExecutionState.SKIPPED, fire=FIRE)], [])
    assert await follower.until(FIRE + 10 * MINUTE) == {}


async def test_accepts_a_record_that_its_copy_of_the_history_still_lacks(monkeypatch: pytest.MonkeyPatch) -> None:
    follower = Follower()

    async def catch_up() -> None:
        await follower.history.write([Execution("report", FIRE, 0, "", ExecutionState.SKIPPED, fire=FIRE)], [])

    monkeypatch.setattr(follower.history, "catch_up", catch_up)
    assert await follower.until(FIRE + 10 * MINUTE) == {}


@pytest.mark.parametrize("call", ["catch_up", "query"])
async def test_accepts_a_history_that_does_not_answer(monkeypatch: pytest.MonkeyPatch, call: str) -> None:
    async def fail(*_: object, **__: object) -> None:
        raise HistoryError("away")

    follower = Follower()
    monkeypatch.setattr(follower.history, call, fail)
    assert await follower.until(FIRE + 10 * MINUTE) == {}


async def test_expects_nothing_during_a_pause_or_a_blackout() -> None:
    follower = Follower()
    follower.write(KEYS.pause(), Pause(T0))
    assert await follower.until(FIRE + 10 * MINUTE) == {}
    off = Follower(blackouts=(Blackout(start=FIRE - MINUTE, end=FIRE + MINUTE),))
    assert await off.until(FIRE + 10 * MINUTE) == {}


async def test_accepts_a_backlog_that_the_leader_knows() -> None:
    follower = Follower()
    follower.write(KEYS.cursor(), Cursor(FIRE + MINUTE, sweeps=(Sweep(T0, "", FIRE + MINUTE),)))
    assert await follower.until(FIRE + 10 * MINUTE, decides=False) == {}


async def test_expects_no_fires_of_jobs_that_are_disabled_or_deleted() -> None:
    follower = Follower(disabled=True)
    assert await follower.until(FIRE + 10 * MINUTE) == {}
    follower = Follower()
    assert await follower.until(FIRE + 10 * MINUTE) == {"report": FIRE}
    follower.mirror._apply([StoreEvent(KEYS.job("report"), None, follower.mirror.revision + 1)])
    assert await follower.until(FIRE + 11 * MINUTE) == {}
