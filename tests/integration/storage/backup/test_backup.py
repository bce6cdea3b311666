"""Backups from every store restored into every other one, also while servers write."""

import asyncio
from collections.abc import AsyncGenerator
from contextlib import asynccontextmanager
from pathlib import Path

import pytest

from dkronpy.agent.features import FEATURE_KINDS
from dkronpy.core.model.auth.audit import AuditEvent
from dkronpy.core.model.auth.credentials import Link, LinkSecret, WebSession
from dkronpy.core.model.cluster_zone import ClusterZone, ZonePeriod
from dkronpy.core.model.job import Edit, Job
from dkronpy.core.model.job_state import JobState
from dkronpy.core.model.records import (
    Backfill,
    BackfillPolicy,
    BackfillProgress,
    ClusterSettings,
    Cursor,
    Drain,
    Epoch,
    Lease,
    Pause,
    RunRecord,
    Sweep,
    TriggerRecord,
)
from dkronpy.core.model.runs.chain_record import ChainRecord, ChainStep
from dkronpy.core.model.runs.execution import (
    ChainContext,
    Execution,
    ExecutionState,
    OutputChunk,
    ParentRun,
    Trigger,
    TriggerOrigin,
)
from dkronpy.core.model.runs.statistics import JobStatistics, RunStatistics
from dkronpy.core.planner.state.rename import Rename, RenameStage
from dkronpy.core.values.differences import Difference
from dkronpy.features.dsari.model import FileMark, SourceRecord
from dkronpy.storage.backup.file import (
    BackupError,
    BackupExecution,
    BackupLine,
    BackupOutput,
    BackupValue,
    BackupWriter,
)
from dkronpy.storage.backup.restore import EPOCH_INCREMENT, restore
from dkronpy.storage.backup.take import UNLIMITED_PAGE_ENTRIES, take_backup
from dkronpy.storage.catalog.keys import Keys, encode
from dkronpy.storage.history.contract import AuditQuery, ExecutionQuery, History
from dkronpy.storage.history.sqlite.history import SqliteHistory
from dkronpy.storage.history.store.history import StoreHistory
from dkronpy.storage.store.contract import Put, Store
from tests.conftest import sample
from tests.support.storage.memory_history import MemoryHistory
from tests.support.storage.memory_store import MemoryStore
from tests.support.storage.stores import STORES

KEYS = Keys("dkron", FEATURE_KINDS)
SECOND = 1_000_000_000
T = 1_795_000_000 * SECOND
"""A full second. Every fire up to here is decided."""


def ran(job: str, group: int, *, attempt: int = 1, **fields: object) -> Execution:
    state = fields.pop("state", ExecutionState.SUCCESS)
    fire = fields.pop("fire", group)
    return Execution(job, group, attempt, "n1", state, fire=fire, finished=group + 5, output_size=3, **fields)  # type: ignore[arg-type]


VALUES: dict[str, object] = {
    "jobs/tick": Job("tick", T - 500 * SECOND, schedule="@every 10s", executor="shell"),
    "jobs/child": Job("child", T - 500 * SECOND, parent_job="tick", executor="shell"),
    "jobs/ext": Job("ext", T - 500 * SECOND, schedule="@every 10s", executor="external"),
    f"runs/ext/{T:020d}": RunRecord((Execution("ext", T, state=ExecutionState.QUEUED, reason="no_report", fire=T),)),
    "states/tick": JobState(
        adopted=T - 500 * SECOND,
        success_count=5,
        last_success=T,
        backfill=BackfillProgress(T - 5, 1),
        figures=RunStatistics(3, 5, observed=5),
    ),
    "edits/tick/1": Edit(T - 500 * SECOND, "someone", Job("tick", T - 500 * SECOND)),
    f"runs/tick/{T - 10 * SECOND:020d}": RunRecord(
        (Execution("tick", T - 10 * SECOND, 1, "n1", ExecutionState.RUNNING),)
    ),
    f"runs/tick/{T - 20 * SECOND:020d}": RunRecord((ran("tick", T - 20 * SECOND),)),
    f"triggers/child/{T + 7:020d}": TriggerRecord(T + 7, by="someone"),
    f"formersteps/etl-load/{7:020d}": Job("etl-load", 7, chain="etl", stamped=7, executor="shell"),
    "drains/n9": Drain(5, "someone"),
    "backfills/tick": Backfill(T - 5, "someone", 5, 9, BackfillPolicy.ALL, 2, (6, 8)),
    "cursor": Cursor(T, "tick", 99),
    "pause": Pause(5, 6),
    "sources/%2Fetc%2Fdsari": SourceRecord("d", 5, 5, "n1"),
    "settings": ClusterSettings({"A": "1"}, 5, "someone"),
    "links/tick/a1": Link(5, 6, once=True, uses=1),
    "linkkey": LinkSecret("ab" * 32, 5),
    "files/n1": FileMark(7),
    "leader/epoch": Epoch(41, "n1", 5),
    "lease": Lease(41, 0, released=True),
}
KEPT = [
    ran("tick", T - 30 * SECOND),
    ran("tick", T),
    ran("tick", T - 20 * SECOND),  # also in the store, and final there
    ran(
        "child",
        T + 5,
        trigger=Trigger.MANUAL,
        origin=TriggerOrigin(
            parents=(ParentRun("tick", T, return_data={"a.b": "1"}),), chain=ChainContext(T, {"tick": T}), rerun_of=T
        ),
    ),
    ran("tick", T + 8, fire=6, trigger=Trigger.BACKFILL, origin=TriggerOrigin("someone", T - 5)),
    ran("ext", T - 10 * SECOND + 4, fire=T - 10 * SECOND, reported="a"),
    ran(
        "child",
        T + 6,
        trigger=Trigger.MANUAL,
        steps=ChainRecord((ChainStep("a", "etl-a", 7, run_id=T, status="failed"),)),
    ),
    ran("tick", T + 10 * SECOND + 3),  # imported: the schedule has no such fire
]
LEFT = [
    ran("tick", T + 10 * SECOND),  # decided after the store was read
    ran("tick", T - 10 * SECOND),  # in flight there
    ran("ext", T + 11, fire=T, reported="b"),  # its fire waits there for a report
    ran("ext", T + 10 * SECOND + 6, fire=T + 10 * SECOND, reported="c"),
    ran("child", T + 7, trigger=Trigger.MANUAL),  # requested in the store
    ran("tick", T + 9, fire=8, trigger=Trigger.BACKFILL, origin=TriggerOrigin("someone", T - 5)),  # started later
]


FIGURES = JobStatistics("tick", 5, 0, RunStatistics(3, 5, observed=5), None, b"digest", b"other")
COUNTED = [
    JobStatistics("tick", 9, 0, RunStatistics(3, 9, observed=9), None, b"digest", b"other"),  # newer than the store
    JobStatistics("gone", 9, 0, RunStatistics(3, 9, observed=9)),  # of a deleted job
]


async def fill(store: Store, history: History) -> None:
    await store.commit([], [Put(KEYS.root + key, encode(value)) for key, value in VALUES.items()])
    executions = [*KEPT, *LEFT]
    chunks = [OutputChunk(*execution.key, 0, b"\xffab") for execution in KEPT]
    await history.write_statistics(COUNTED)
    await history.write(executions, [*chunks, OutputChunk("tick", T - 10 * SECOND, 1, "n1", 0, b"half")])


async def lines_of(store: Store, history: History, *, page: int = 4) -> list[BackupLine]:
    lines: list[BackupLine] = []
    await take_backup(store, history, KEYS, lines.append, backend="any", now=T, page=page, progress=lambda _: None)
    return lines


async def saved(path: Path, store: Store, history: History) -> None:
    with BackupWriter(path) as writer:
        await take_backup(store, history, KEYS, writer.write, backend="any", now=T, page=4, progress=lambda _: None)
        writer.finish()


@asynccontextmanager
async def opened(kind: str, folder: Path) -> AsyncGenerator[tuple[Store, History]]:
    """Return a new store and its history."""
    await asyncio.to_thread(folder.mkdir)
    store = STORES[kind](folder)()
    history: History = SqliteHistory(folder / "history.db") if kind == "sqlite" else StoreHistory(store, "dkron")
    if kind == "memory":
        history = MemoryHistory()
    await store.open()
    await history.open()
    try:
        yield store, history
    finally:
        await history.close()
        await store.close()


async def held(store: Store) -> dict[str, bytes]:
    return {entry.key: entry.value for entry in (await store.list("dkron/", limit=UNLIMITED_PAGE_ENTRIES)).entries}


@pytest.mark.parametrize("source", sample(STORES, "sqlite", "memory", "etcd"))
async def test_backup_and_restore_between_all_stores(tmp_path: Path, source: str) -> None:
    path, back = tmp_path / "backup", tmp_path / "back"
    async with opened(source, tmp_path / "one") as (store, history):
        await fill(store, history)
        await saved(path, store, history)
        assert await store.get(KEYS.backup_marker) is None
    other = "memory" if source == "sqlite" else "sqlite"
    async with opened(other, tmp_path / "two") as (store, history):
        await restore(path, store, history, KEYS, overwrite=False, progress=lambda _: None)
        values = await held(store)
        epoch = KEYS.epoch.decode(values.pop("dkron/leader/epoch"))
        assert epoch == Epoch(41 + EPOCH_INCREMENT, "n1", 5)
        expected = {f"dkron/{key}": encode(value) for key, value in VALUES.items()}
        assert values == {k: v for k, v in expected.items() if k not in ("dkron/leader/epoch", "dkron/lease")}
        found = (await history.query(ExecutionQuery())).executions
        assert sorted(found, key=lambda e: e.key) == sorted(KEPT, key=lambda e: e.key)
        outputs = await history.read_tails([execution.key for execution in KEPT], tail=100)
        assert {output.data for output in outputs.values()} == {b"\xffab"}
        half = await history.read_output("tick", T - 10 * SECOND, 1, "n1")
        assert half.data == b"half"
        assert await history.list_statistics() == [FIGURES]
        await saved(back, store, history)
    async with opened(source, tmp_path / "three") as (store, history):
        await restore(back, store, history, KEYS, overwrite=False, progress=lambda _: None)
        assert len(await held(store)) == len(VALUES) - 1
        assert len((await history.query(ExecutionQuery())).executions) == len(KEPT)
        assert await history.list_statistics() == [FIGURES]


async def test_fires_count_in_the_clusters_zone_and_a_restore_keeps_it(tmp_path: Path) -> None:
    zone, path = ClusterZone((ZonePeriod("Asia/Kathmandu"),), follows="n1"), tmp_path / "backup"
    job = Job("hourly", T - SECOND, schedule="0 * * * *", executor="shell")
    undecided = (T // (3600 * SECOND) + 1) * 3600 * SECOND + 900 * SECOND
    async with opened("memory", tmp_path / "one") as (store, history):
        values = {KEYS.zone(): zone, KEYS.job("hourly"): job, KEYS.cursor(): Cursor(T)}
        await store.commit([], [Put(key, encode(value)) for key, value in values.items()])
        await history.write([ran("hourly", undecided)], [])
        await saved(path, store, history)
    async with opened("memory", tmp_path / "two") as (store, history):
        await restore(path, store, history, KEYS, overwrite=False, progress=lambda _: None)
        assert not (await history.query(ExecutionQuery())).executions
        assert (await held(store))[KEYS.zone()] == encode(zone.pinned)


async def test_the_record_of_acts_is_whole(tmp_path: Path) -> None:
    """Acts that have left the store go back to the history, or to the store if the history keeps none."""
    acts = {
        f"{T + number:020d}-00000{number}": AuditEvent(
            T + number, "anna", "changed", "role", f"r{number}", changes=(Difference("jobs", ["a"], ["b"]),)
        )
        for number in range(4)
    }
    path, again = tmp_path / "backup", tmp_path / "again"
    async with opened("sqlite", tmp_path / "one") as (store, history):
        assert history.audit_log is not None
        await history.audit_log.write(dict(list(acts.items())[:3]))
        await store.commit([], [Put(KEYS.audit_event(id), encode(act)) for id, act in list(acts.items())[2:]])
        await saved(path, store, history)
    async with opened("sqlite", tmp_path / "two") as (store, history):
        await restore(path, store, history, KEYS, overwrite=False, progress=lambda _: None)
        assert history.audit_log is not None
        assert dict(await history.audit_log.list_newest(AuditQuery(), 10)) == acts
        assert await held(store) == {}
        await saved(again, store, history)
        with pytest.raises(BackupError, match="not empty"):
            await restore(path, store, history, KEYS, overwrite=False, progress=lambda _: None)
        await restore(path, store, history, KEYS, overwrite=True, progress=lambda _: None)
    async with opened("etcd", tmp_path / "three") as (store, history):
        await restore(again, store, history, KEYS, overwrite=False, progress=lambda _: None)
        assert await held(store) == {KEYS.audit_event(id): encode(act) for id, act in acts.items()}


async def test_long_outputs(tmp_path: Path) -> None:
    path, data = tmp_path / "backup", bytes(range(256)) * 3000
    async with opened("sqlite", tmp_path / "one") as (store, history):
        await fill(store, history)
        await history.write([], [OutputChunk(*KEPT[0].key, 3, data)])
        whole = (await history.read_output(*KEPT[0].key)).data
        assert whole.endswith(data)
        await saved(path, store, history)
    async with opened("sqlite", tmp_path / "two") as (store, history):
        await restore(path, store, history, KEYS, overwrite=False, progress=lambda _: None)
        assert (await history.read_output(*KEPT[0].key)).data == whole


@pytest.mark.timeout(300)  # DynamoDB Local is slow on a busy machine
@pytest.mark.parametrize("kind", sample([kind for kind in STORES if kind != "sqlite"], "memory", "etcd", "redis"))
async def test_a_backup_is_consistent_while_servers_write(tmp_path: Path, kind: str) -> None:
    """Two writers keep setting all keys of a set to the same number, in one commit."""
    sets = {name: [f"{KEYS.root}edits/{name}/{n:03}" for n in range(25)] for name in ("a", "b", "z")}
    async with opened(kind, tmp_path / "one") as (store, history):
        written = dict.fromkeys(sets, 0)
        going = asyncio.Event()

        async def go_on(name: str) -> None:
            while True:
                written[name] += 1
                value = b"%d" % written[name]
                await store.commit([], [Put(key, value) for key in sets[name]])
                if min(written.values()) >= 2:
                    going.set()

        writers = [asyncio.create_task(go_on(name)) for name in sets]
        try:
            await going.wait()
            for _ in range(5):
                before = dict(written)
                taken = {
                    line.key: line.value
                    for line in await lines_of(store, history, page=7)
                    if isinstance(line, BackupValue)
                }
                assert len(taken) == 75
                for name, keys in sets.items():
                    (value,) = {taken[key[len(KEYS.root) :]] for key in keys}
                    assert before[name] - 1 <= int(value) <= written[name]
        finally:
            for writer in writers:
                writer.cancel()
            await asyncio.gather(*writers, return_exceptions=True)


async def test_a_target_that_is_used_or_not_empty_is_rejected(tmp_path: Path) -> None:
    path = tmp_path / "backup"
    async with opened("memory", tmp_path / "one") as (store, history):
        await fill(store, history)
        await saved(path, store, history)
        before = await held(store)
        with pytest.raises(BackupError, match="is not empty"):
            await restore(path, store, history, KEYS, overwrite=False, progress=lambda _: None)
        assert await held(store) == before
        await store.commit([], [Put(KEYS.root + "jobs/other", encode(Job("other", 5)))])
        await history.write([ran("other", 5)], [])
        await history.write_statistics([JobStatistics("else", 1, 0, RunStatistics(T, 1))])
        await restore(path, store, history, KEYS, overwrite=True, progress=lambda _: None)
        raised = encode(Epoch(41 + EPOCH_INCREMENT, "n1", 5))
        assert await held(store) == {
            key: raised if key == "dkron/leader/epoch" else value
            for key, value in before.items()
            if key != "dkron/lease"
        }
        assert len((await history.query(ExecutionQuery())).executions) == len(KEPT)
        assert await history.list_statistics() == [FIGURES]
    store, history = MemoryStore(), MemoryHistory()
    await store.open()
    await history.open()
    await history.write([ran("other", 5)], [])
    with pytest.raises(BackupError, match="history is not empty"):
        await restore(path, store, history, KEYS, overwrite=False, progress=lambda _: None)

    async def renew(number: int) -> None:
        await store.commit([], [Put(KEYS.lease(), encode(Lease(1, number)))])

    async def lead() -> None:
        number = 1
        while True:
            await asyncio.sleep(0.2)
            number += 1
            await renew(number)

    await renew(1)
    leader = asyncio.create_task(lead())
    try:
        with pytest.raises(BackupError, match="servers are using this store"):
            await restore(path, store, history, KEYS, overwrite=True, progress=lambda _: None)
    finally:
        leader.cancel()
    await store.close()
    await history.close()


async def test_a_damaged_backup_changes_nothing(tmp_path: Path) -> None:
    path = tmp_path / "backup"
    async with opened("memory", tmp_path / "one") as (store, history):
        await fill(store, history)
        await saved(path, store, history)
        before = await held(store)
        path.write_bytes(path.read_bytes()[:-30])
        with pytest.raises(BackupError):
            await restore(path, store, history, KEYS, overwrite=True, progress=lambda _: None)
        assert await held(store) == before


async def test_a_backup_leaves_out_undecided_fires(tmp_path: Path) -> None:
    """A new leader decides its backlog job by job, so some fires before the cursor are not decided yet."""
    async with opened("memory", tmp_path / "one") as (store, history):
        await fill(store, history)
        owed = Cursor(T, "tick", 99, (Sweep(T - 35 * SECOND, "", T - 25 * SECOND),))
        await store.commit([], [Put(KEYS.cursor(), encode(owed))])
        kept = {line.execution.run_id for line in await lines_of(store, history) if isinstance(line, BackupExecution)}
        assert kept == {execution.run_id for execution in KEPT} - {T - 30 * SECOND}
        decided = JobState(decided=T - 25 * SECOND, backfill=BackfillProgress(T - 5, 1))
        await store.commit([], [Put(KEYS.state("tick"), encode(decided))])
        kept = {line.execution.run_id for line in await lines_of(store, history) if isinstance(line, BackupExecution)}
        assert kept == {execution.run_id for execution in KEPT}


async def test_a_backup_leaves_out_the_sessions_of_people(tmp_path: Path) -> None:
    async with opened("memory", tmp_path / "one") as (store, history):
        await fill(store, history)
        await store.commit([], [Put(KEYS.session("a1"), encode(WebSession("anna", (), T, T + SECOND)))])
        assert not [
            line for line in await lines_of(store, history) if isinstance(line, BackupValue) and "session" in line.key
        ]


async def test_a_backup_has_the_output_of_a_lost_run(tmp_path: Path) -> None:
    """Only a node's report tells the size of an output."""
    lost = Execution("tick", T - 40 * SECOND, 1, "n1", ExecutionState.LOST, finished=T)
    chunk = OutputChunk(*lost.key, 0, b"last words")
    async with opened("memory", tmp_path / "one") as (store, history):
        await fill(store, history)
        await history.write([lost], [chunk])
        assert BackupOutput(chunk) in await lines_of(store, history)


async def test_a_backup_leaves_out_the_runs_of_jobs_that_were_created_meanwhile(tmp_path: Path) -> None:
    """The restored cluster would never delete them, because it doesn't know these jobs."""
    earlier = [ran("deleted", T + 1), ran("old", T + 1), ran("unknown", T - 1)]
    async with opened("memory", tmp_path / "one") as (store, history):
        await fill(store, history)
        deleted = Put(KEYS.state("deleted"), encode(JobState(adopted=T + 2, purge=T + 2)))
        renamed = Put(KEYS.rename("1"), encode(Rename("old", "tick", stage=RenameStage.RECORDS, at=T + 2)))
        await store.commit([], [deleted, renamed])
        await history.write([*earlier, ran("once", T + 3), ran("deleted", T + 3)], [])
        kept = {line.execution.key for line in await lines_of(store, history) if isinstance(line, BackupExecution)}
        assert kept == {execution.key for execution in (*KEPT, *earlier)}


@pytest.mark.parametrize("kind", sample(STORES, "sqlite", "memory", "etcd"))
async def test_overwriting_does_not_count_runs_twice(tmp_path: Path, kind: str) -> None:
    path = tmp_path / "backup"
    async with opened(kind, tmp_path / "one") as (store, history):
        await fill(store, history)
        await saved(path, store, history)
        await restore(path, store, history, KEYS, overwrite=True, progress=lambda _: None)
        days = await history.daily_counts(2, today="2026-11-18")
        assert sum(day.success for day in days) == sum(each.steps is None for each in KEPT)
