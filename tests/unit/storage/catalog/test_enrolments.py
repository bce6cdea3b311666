"""What the store keeps of agents that dial out, and for how long."""

from dkronpy.core.model.auth.credentials import TokenRecord
from dkronpy.core.model.nodes.enrolment import ENDED_KEPT_NS
from dkronpy.core.model.records import Epoch
from dkronpy.storage.catalog.keys import encode
from dkronpy.storage.catalog.tables import Versioned
from dkronpy.storage.catalog.writers.enrolments import EnrolmentWriter
from dkronpy.storage.store.contract import Put
from tests.support.storage.memory_store import MemoryData
from tests.unit.storage.catalog.server import KEYS, server

TOKEN = TokenRecord("digest", (), 1, "ann")


async def test_enrolments_that_have_long_ended_are_deleted() -> None:
    now = 10
    async with server(MemoryData()) as (store, mirror, _):
        enrolments = EnrolmentWriter(store, mirror, lambda: now)
        for name in ("off", "left", "revoked", "just-left"):
            await enrolments.enrol(name, name, "token", TOKEN, {}, None)
        await enrolments.note_leave("left", by="ann")
        await enrolments.revoke("revoked", by="ann")
        now += ENDED_KEPT_NS + 1
        await enrolments.note_leave("just-left", by="ann")
        await enrolments.prune()
        assert mirror.table(KEYS.enrolment).keys() == {"off", "just-left"}
        assert not enrolments.is_lost("revoked", "revoked", 10)


async def test_only_the_current_leader_can_outbid_an_epoch() -> None:
    async with server(MemoryData()) as (store, mirror, _):
        enrolments = EnrolmentWriter(store, mirror, lambda: 10)
        await enrolments.enrol("shop", "key", "token", TOKEN, {}, None)
        epochs = [Epoch(number, "n1", 1) for number in (5, 6)]
        former, current = [Versioned(one, await store.commit([], [Put(KEYS.epoch(), encode(one))])) for one in epochs]
        await enrolments.outbid("shop", 6, former)
        assert enrolments.find("shop").epoch_offset == 0
        await enrolments.outbid("shop", 1006, current)
        assert enrolments.find("shop").epoch_offset == 1001
