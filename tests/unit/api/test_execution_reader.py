"""Pages of executions from the store and the history together are the complete list, without repeats."""

from hypothesis import given
from hypothesis import strategies as st

from dkronpy.api.base.execution_reader import ExecutionReader
from dkronpy.core.model.runs.execution import Execution, ExecutionState
from dkronpy.storage.catalog.keys import Keys
from dkronpy.storage.catalog.mirror import Mirror
from dkronpy.storage.catalog.output_feed import OutputFeed
from dkronpy.storage.catalog.tables import Versioned
from dkronpy.storage.history.contract import ExecutionQuery
from tests.support.storage.memory_history import MemoryHistory
from tests.support.storage.memory_store import MemoryStore

EXECUTIONS = st.lists(
    st.tuples(
        st.builds(
            Execution,
            job=st.sampled_from(["a", "b"]),
            run_id=st.integers(1, 6),
            attempt=st.integers(1, 2),
            node=st.sampled_from(["n", "m"]),
            state=st.sampled_from([ExecutionState.SUCCESS, ExecutionState.RUNNING]),
        ),
        st.sampled_from(["store", "history", "both"]),
    ),
    max_size=25,
    unique_by=lambda placed: placed[0].key,
)


@given(EXECUTIONS, st.integers(1, 8), st.sampled_from([None, "a"]))
async def test_pages_are_the_whole_list(placed: list[tuple[Execution, str]], limit: int, job: str | None) -> None:
    mirror = Mirror(MemoryStore(), Keys("k"))
    history = MemoryHistory()
    await history.open()
    for execution, place in placed:
        if place != "history":
            mirror.executions.setdefault(execution.job, {})[execution.key] = Versioned(execution, 1)
        if place != "store":
            await history.write([execution], [])
    reader = ExecutionReader(mirror, history, OutputFeed())
    query = ExecutionQuery(job=job)
    expected = sorted(
        (execution for execution, _ in placed if job in (None, execution.job)),
        key=lambda e: (-e.run_id, -e.attempt, e.node, e.job),
    )
    seen: list[Execution] = []
    cursor: str | None = None
    while True:
        page, cursor = await reader.page(query, limit=limit, cursor=cursor)
        seen += page
        if cursor is None:
            break
        assert len(page) == limit
    assert seen == expected
    finished = [execution for execution, _ in placed if job in (None, execution.job)]
    twice = sum(
        place == "both" and execution.state is ExecutionState.RUNNING
        for execution, place in placed
        if job in (None, execution.job)
    )
    assert await reader.count(query) == len(finished) + twice
