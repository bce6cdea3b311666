"""An act is recorded in the commit that it is about."""

import msgspec
import pytest

from dkronpy.core.model.dependency import Dependency, Parent
from dkronpy.storage.catalog.ancestors import MAX_ANCESTORS
from dkronpy.storage.store.contract import StoreUnavailableError
from tests.support.storage.memory_store import Fault, MemoryData
from tests.unit.storage.catalog.server import JOB, server


async def test_neither_the_act_nor_the_change_is_there_alone() -> None:
    async with server(MemoryData()) as (store, mirror, jobs):
        store.fault = lambda *_: Fault.UNAVAILABLE
        with pytest.raises(StoreUnavailableError):
            await jobs.put(JOB, by="anna")
        assert store.data.entries == {}
        store.fault = lambda *_: None
        await jobs.put(JOB, by="anna")
        (act,) = mirror.audit_events.values()
        assert act.revision == mirror.jobs["a"].revision
        assert (act.value.by, act.value.action, act.value.name) == ("anna", "created", "a")


async def test_the_largest_write_of_a_job_leaves_room_for_its_acts() -> None:
    async with server(MemoryData()) as (_, mirror, jobs):
        names = [f"parent{number}" for number in range(MAX_ANCESTORS)]
        for name in names:
            await jobs.put(msgspec.structs.replace(JOB, name=name), by="me")
        parents = Dependency(tuple(Parent(name) for name in names))
        await jobs.put(msgspec.structs.replace(JOB, schedule="", depends_on=parents), by="me", run=True)
        assert {act.value.action for act in mirror.audit_events.values() if act.value.name == "a"} == {"created", "ran"}
