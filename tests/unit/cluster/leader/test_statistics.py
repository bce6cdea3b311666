"""Job statistics stay exact whenever a leader dies and whatever a deposed leader still writes."""

import asyncio
import itertools
import zlib
from collections.abc import Sequence
from functools import reduce

import pytest
from fastdigest import TDigest
from hypothesis import given, settings
from hypothesis import strategies as st
from msgspec.structs import replace

from dkronpy.cluster.leader.statistics import (
    JOBS_PER_WRITE,
    OBSERVATIONS_PER_BUSY_FLUSH,
    OBSERVATIONS_PER_FLUSH,
    StatisticsWriter,
)
from dkronpy.cluster.metrics.exporter import Exporter
from dkronpy.cluster.metrics.job_metrics import DEFAULT_QUANTILES, JobMetricsRenderer, exact_quantiles
from dkronpy.core.model.job import HashMethod, Job
from dkronpy.core.model.job_state import JobState, last_finished_execution
from dkronpy.core.model.runs.execution import Execution, ExecutionState
from dkronpy.core.model.runs.statistics import MAX_RECENT_OBSERVATIONS, JobStatistics
from dkronpy.core.planner.results.counters import count_execution, reset_counters
from dkronpy.core.planner.state.state_table import DigestPosition
from dkronpy.storage.history.contract import HistoryError
from dkronpy.util.tasks import cancel_and_wait
from tests.support.storage.memory_history import MemoryHistory
from tests.support.waiting import eventually

SECOND = 1_000_000_000
JOB = Job("job", hash=HashMethod.DSARI, hash_id="The job")


class History(MemoryHistory):
    """A history that `dies` after carrying out a write, so the leader never learns of it."""

    statistics_delay_seconds = 0.0
    dies = False
    held_back: Sequence[JobStatistics] | None = None

    async def write_statistics(self, statistics: Sequence[JobStatistics]) -> None:
        if self.held_back is not None:
            self.held_back = statistics
            return
        await super().write_statistics(statistics)
        if self.dies:
            raise ConnectionAbortedError


class Term:
    """One leader's statistics, and what it knows to be stored."""

    def __init__(self, history: History, state: JobState, job: Job = JOB) -> None:
        self.folded: dict[str, DigestPosition] = {}
        self._history = history
        self.states = {"job": state}
        self.keeper = StatisticsWriter(history, DEFAULT_QUANTILES, {"job": job}, self.states, self.folded.__setitem__)

    def commit(self, state: JobState, name: str = "job") -> None:
        self.states[name] = state
        self.keeper.on_commit({name: state})

    async def work(self) -> None:
        """Let the keeper finish its work, or try a few times while the history is broken."""
        task = asyncio.create_task(self.keeper.run())
        async with asyncio.timeout(60):
            for tries in itertools.count():
                await asyncio.sleep(0.005)
                if task.done() or not self.keeper.is_behind or (self._history.broken and tries > 20):
                    break
        task.cancel()
        await asyncio.wait([task])


def ended(number: int, state: ExecutionState = ExecutionState.SUCCESS) -> Execution:
    """Return execution `number`, which took that many seconds and was half as late."""
    start = number * SECOND // 2
    return Execution("job", 0, 1, "n1", state, started=start, finished=start + number * SECOND)


def values(digest: bytes) -> list[float]:
    """Return each value in a digest that is not full yet."""
    if not digest:
        return []
    found = TDigest.from_bytes(zlib.decompress(digest)).centroids
    return sorted(mean for mean, weight in found for _ in range(round(weight)))


@settings(max_examples=40)
@given(
    st.lists(
        st.one_of(
            st.integers(1, OBSERVATIONS_PER_FLUSH + 4),
            st.sampled_from(("write", "die after writing", "new leader", "late write", "broken", "clear")),
        ),
        max_size=14,
    )
)
def test_every_run_is_counted_once(events: list[int | str]) -> None:
    asyncio.run(_happens(events))


async def _happens(events: list[int | str]) -> None:
    history = History()
    await history.open()
    state, number = JobState(), 0
    since = before = 0
    term = Term(history, state)
    late: list[JobStatistics] = []
    for event in [*events, "new leader", "write"]:
        match event:
            case int():
                for _ in range(event):
                    number += 1
                    state = count_execution(state, ended(number), term.folded.get("job", (0, 0)))
                    term.commit(state)
            case "write":
                await term.work()
            case "die after writing":
                history.dies = True
                await term.work()
                history.dies = False
                term = Term(history, state)
            case "late write":
                # Of this leader, which is superseded before its write is carried out.
                history.held_back = ()
                await term.work()
                late += history.held_back
                history.held_back = None
                term = Term(history, state)
            case "broken":
                history.broken = HistoryError("away")
                await term.work()
                history.broken = None
            case "clear":
                since, before = since + 1, number
                await history.delete("job", until=since)
                state = reset_counters(state, since)
                term.commit(state)
            case _:
                term = Term(history, state)
                await term.work()
                await history.write_statistics(late)
        assert state.success_count == state.figures.observed == number - before
    expected = [float(run) for run in range(before + 1, number + 1)]
    (row,) = term.keeper.rows(["job"])
    held = (await history.get_statistics(["job"])).get("job")
    if not expected:
        assert held is None or held.figures.origin < since or held.success == 0
        return
    assert held is not None
    assert held.figures.version == state.figures.version
    assert (held.success, held.figures.observed) == (len(expected), len(expected))
    assert held.dsari_name == row.dsari_name == "The job"
    assert values(held.durations) == expected
    assert values(held.latencies) == [run / 2 for run in expected]
    assert row.success == len(expected)
    if row.values is not None:
        (middle,) = exact_quantiles(expected, [0.5])
        assert abs(row.values[0][2] - middle) <= 0.01 * len(expected)
    assert state.figures.run_time == sum(expected) * SECOND


@pytest.mark.parametrize("shadow", [False, True])
async def test_the_exporter_leaves_out_shadows(shadow: bool) -> None:
    history = History()
    await history.open()
    await Term(history, count_execution(JobState(), ended(1), (0, 0)), Job("job", shadow=shadow)).work()
    text = await Exporter(history, JobMetricsRenderer(DEFAULT_QUANTILES), cache_time=0).exposition()
    assert (b'job_name="job"' in text) is not shadow


def counted(runs: int) -> JobState:
    return reduce(lambda state, number: count_execution(state, ended(number), (0, 0)), range(1, runs + 1), JobState())


async def test_a_state_is_only_written_once_it_is_committed() -> None:
    history = History()
    await history.open()
    term = Term(history, counted(1))
    term.states["job"] = counted(2)
    await term.work()
    assert await history.get_statistics(["job"]) == {}
    term.commit(counted(2))
    await term.work()
    assert (await history.get_statistics(["job"]))["job"].success == 2


async def test_a_finished_ephemeral_job_is_not_written() -> None:
    history = History()
    await history.open()
    term = Term(history, JobState())
    term.commit(replace(counted(1), spent=True))
    await term.work()
    assert await history.list_statistics() == []


async def test_jobs_collect_more_observations_while_many_wait(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("dkronpy.cluster.leader.statistics.JOBS_PER_SECOND", 0)
    history = History()
    history.statistics_delay_seconds = 3600
    await history.open()
    term = Term(history, JobState())
    await term.work()
    for number in range(JOBS_PER_WRITE):
        term.commit(counted(1), f"rare-{number}")
    term.commit(counted(OBSERVATIONS_PER_BUSY_FLUSH - 1), "frequent")
    term.commit(counted(OBSERVATIONS_PER_BUSY_FLUSH), "very-frequent")
    task = asyncio.create_task(term.keeper.run())
    await eventually(lambda: term.folded, 10, "a job is written")
    await cancel_and_wait(task)
    assert term.folded == {"very-frequent": (0, OBSERVATIONS_PER_BUSY_FLUSH)}


def test_folded_observations_are_dropped_and_others_kept_up_to_a_limit() -> None:
    state = JobState()
    for number in range(1, 101):
        state = count_execution(state, ended(number), (0, number - 5))
    assert [duration for duration, _ in state.figures.recent_after(0)] == list(range(96, 101))
    assert [duration for duration, _ in state.figures.recent_after(98)] == [99, 100]
    state = count_execution(state, ended(101), (7, 100))  # folded of another origin
    assert state.figures.first_recent == 96
    for number in range(102, 102 + MAX_RECENT_OBSERVATIONS):
        state = count_execution(state, ended(number), (0, 0))
    assert len(list(state.figures.recent_after(0))) == MAX_RECENT_OBSERVATIONS
    assert (state.figures.observed, state.success_count) == (
        101 + MAX_RECENT_OBSERVATIONS,
        101 + MAX_RECENT_OBSERVATIONS,
    )


def test_executions_without_a_known_start_or_end_are_only_counted() -> None:
    lost = Execution("job", 0, 1, "n1", ExecutionState.LOST, fire=1, started=2, finished=9)
    unstarted = Execution("job", 0, 1, "n1", ExecutionState.FAILED, fire=1, finished=5, error="no such program")
    state = count_execution(count_execution(JobState(), lost, (0, 0)), unstarted, (0, 0))
    assert (state.error_count, state.figures.lost, state.figures.observed) == (2, 1, 0)
    assert last_finished_execution(state) == state.last_bad
    assert state.last_bad is not None
    assert (state.last_bad.started, state.last_bad.finished) == (2, 9)
    assert state.figures.changes == 2
