"""Jobs without tags stay on the node for which they were made, and never go to an agent that dials out."""

from collections.abc import AsyncGenerator
from itertools import count

import pytest

from dkronpy.core.model.job import Job
from dkronpy.core.model.nodes.enrolment import Enrolment, to_member
from dkronpy.core.model.nodes.member import Member, MemberStatus
from dkronpy.core.planner.placement.targeting import CandidateNodes, capable_members
from dkronpy.features.alerts.store.alarms import AlarmWriter
from dkronpy.features.alerts.watchdog.home import HomeKeeper
from dkronpy.storage.catalog.home import with_home
from dkronpy.storage.catalog.writers.jobs import JobRecordWriter
from tests.support.storage.memory_store import MemoryData
from tests.unit.storage.catalog.server import server

FIRST, SECOND = (Member(name, "10.0.0.1", 8946, {"node": name}) for name in ("n1", "n2"))
SHOP = to_member("shop", Enrolment("key", "token", 1), None, 1)


class World:
    def __init__(self, store, mirror) -> None:
        now = count(1).__next__
        self.mirror = mirror
        self.jobs = JobRecordWriter(store, mirror, now)
        self.alarms = AlarmWriter(store, mirror, now)
        self.nodes = [FIRST]
        self.keeper = HomeKeeper("n1", mirror, self.alarms, lambda: self.nodes, now)

    async def create(self, name: str, **fields) -> int:
        job = Job(name, executor="shell", **{"every_node": False, **fields})
        return (await self.jobs.put(job, by="test")).job.value.created

    async def have(self, *nodes) -> str:
        """Let the leader see these nodes, and return the text of its alarm."""
        self.nodes = [*nodes]
        for _ in range(3):
            await self.keeper.record()
        return "".join(fault.text for fault in self.keeper.find_faults().values())

    def where(self) -> dict[str, list[str]]:
        members = with_home(self.mirror, self.nodes)
        candidates = CandidateNodes(members)
        places = {name: candidates.for_job(job.value).alive for name, job in self.mirror.jobs.items()}
        for name, job in self.mirror.jobs.items():  # A retry finds its node in this way.
            assert job.value.tags or places[name] == [n.name for n in capable_members(job.value, members) if n.is_alive]
        return places


@pytest.fixture
async def world() -> AsyncGenerator[World]:
    async with server(MemoryData()) as (store, mirror, _):
        yield World(store, mirror)


async def test_only_tags_or_every_node_send_a_job_to_an_agent_that_dials_out(world: World) -> None:
    await world.create("dump")
    await world.create("all", every_node=True)
    await world.create("till", tags={"node": "shop"})
    assert await world.have(FIRST, SHOP) == ""
    assert world.where() == {"dump": ["n1"], "all": ["n1", "shop"], "till": ["shop"]}


async def test_a_job_from_dkron_only_takes_secrets_to_an_agent_that_dials_out_if_it_says_so(world: World) -> None:
    config = {"command": "x", "env": "PW={{secret: db}}"}
    await world.create("plain", every_node=None)
    await world.create("dump", every_node=None, executor_config=config)
    await world.create("meant", every_node=None, executor_config=config, intended=("every_node",))
    await world.have(FIRST, SHOP)
    assert world.where() == {"plain": ["n1", "shop"], "dump": ["n1"], "meant": ["n1", "shop"]}


async def test_a_job_stays_until_somebody_chooses(world: World) -> None:
    await world.have(FIRST, SHOP)
    created = await world.create("backup")
    await world.have(FIRST, SHOP)
    assert "backup" in await world.have(FIRST, SECOND, SHOP)
    await world.create("later")
    assert world.where() == {"backup": ["n1"], "later": ["n1", "n2"]}
    await world.have(FIRST.with_status(MemberStatus.FAILED), SECOND)
    assert world.where()["backup"] == []

    await world.alarms.accept_untagged(created, by="ann")
    assert await world.have(FIRST, SECOND) == ""
    assert world.where()["backup"] == ["n1", "n2"]


async def test_a_job_stays_even_before_the_leader_has_noted_the_growth(world: World) -> None:
    await world.have(FIRST)
    await world.create("backup")
    world.nodes = [FIRST, SECOND]
    assert world.where() == {"backup": ["n1"]}


async def test_the_other_nodes_take_over_from_one_that_has_left(world: World) -> None:
    await world.create("backup")
    await world.have(FIRST)
    await world.have(FIRST, SECOND)
    assert await world.have(FIRST.with_status(MemberStatus.LEFT), SECOND) == ""
    assert world.where() == {"backup": ["n2"]}


async def test_the_jobs_of_a_larger_cluster_are_free_after_a_restore_on_one_server(world: World) -> None:
    await world.have(FIRST, SECOND)
    await world.create("report")
    await world.have(FIRST)
    assert await world.have(FIRST, SECOND) == ""
    assert world.where() == {"report": ["n1", "n2"]}


async def test_the_jobs_that_a_standby_has_copied_are_free(world: World) -> None:
    world.keeper.is_standby = lambda: True
    await world.have(FIRST)
    await world.create("copied")
    world.keeper.is_standby = lambda: False
    await world.have(FIRST)
    assert await world.have(FIRST, SECOND) == ""
    assert world.where() == {"copied": ["n1", "n2"]}
