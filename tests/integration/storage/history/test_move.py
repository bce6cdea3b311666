"""Moving executions to another job, as a rename does, in every history."""

from datetime import UTC, datetime

from msgspec.structs import replace

from dkronpy.core.model.runs.execution import ExecutionKey, ExecutionState, OutputChunk
from dkronpy.storage.history.contract import ExecutionQuery, History, RetentionPolicy, StoredOutput
from dkronpy.storage.history.text import Needle
from tests.integration.storage.history.conftest import SECOND, T0, idle, ran


async def test_executions_move_with_their_output_and_count_once(history: History) -> None:
    runs = [ran("a", T0 + number * SECOND, reported=f"r{number}", output_size=6) for number in range(40)]
    records = [*runs, idle("a", T0 + 50 * SECOND)]
    await history.write([*records, ran("other", T0)], [OutputChunk(*run.key, 0, b"needle") for run in runs])
    await history.replace_output(*runs[0].key, b"gone", size=6)
    while await history.update_text_index():
        pass
    outputs = [await history.read_output(*run.key) for run in runs]
    for _ in range(2):
        await history.move([record.key for record in records], "b")

    moved = [replace(record, job="b") for record in records]
    assert list((await history.query(ExecutionQuery(job="b"))).executions) == moved[::-1]
    assert [await history.read_output("b", *run.key[1:]) for run in runs] == outputs
    assert await history.read_output(*runs[1].key) == StoredOutput(0, b"", 0)
    assert [await history.count(ExecutionQuery(job=job)) for job in ("a", "other", None)] == [0, 1, 42]
    assert await history.find_by_external_id("r3") == [moved[3]]
    assert moved[39] in (await history.find_text_candidates(ExecutionQuery(job="b"), Needle(b"needle"))).executions
    (day,) = await history.daily_counts(1, today=datetime.fromtimestamp(T0 / SECOND, UTC).date().isoformat())
    assert day.success == 41
    while await history.prune(RetentionPolicy(count=5), now=T0):
        pass
    assert await history.count(ExecutionQuery(job="b")) == 6


async def test_a_move_adds_to_what_the_new_name_has(history: History) -> None:
    lost, result = ran("a", T0, ExecutionState.LOST), ran("b", T0)
    running = (T0 + SECOND, 1, "n1")
    await history.write([lost, result], [OutputChunk("a", *running, 0, b"one "), OutputChunk("b", *running, 4, b"two")])
    await history.move([lost.key, ExecutionKey("a", *running)], "b")
    assert (await history.query(ExecutionQuery())).executions == (result,)
    assert (await history.read_output("b", *running)).data == b"one two"
    assert (await history.read_output("a", *running)).size == 0
