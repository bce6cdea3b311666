"""What a server learns from asking the nodes, and which server keeps their alarms."""

import asyncio
import math
from collections import Counter
from pathlib import Path
from types import SimpleNamespace
from typing import Any, cast

from dkronpy.cluster.node.fault_rpc import MAX_MESSAGES_PER_KIND, TIMEOUT_SECONDS
from dkronpy.cluster.node.reachability import PortReport
from dkronpy.core.model.faults import Faults
from dkronpy.core.model.nodes.member import Member, MemberStatus
from dkronpy.core.model.nodes.messages import ExecutionEnded
from dkronpy.core.model.runs.execution import ExecutionKey
from dkronpy.core.planner.placement.start_failures import FAILED_STARTS_THRESHOLD, StartFailures
from dkronpy.features.alerts.kinds import ALARMS
from dkronpy.features.alerts.model.notification import Alarm
from dkronpy.features.alerts.watchdog.cluster_faults import cluster_checks
from dkronpy.features.alerts.watchdog.health_poller import (
    POLL_INTERVAL_SECONDS,
    REQUEST_SPACING_SECONDS,
    HealthPoller,
    truncate_faults,
)
from dkronpy.features.alerts.watchdog.watchdog import Watchdog
from dkronpy.storage.catalog.tables import Versioned
from tests.support import virtual_time
from tests.support.agents.host import fake_host

FULL = {"disk": ["the disk of /data has 0 MB left"]}


class World:
    """The nodes as the server s2 sees them. Each gives its `answers`; a text is why it can't be reached."""

    def __init__(self, **answers: Faults | str) -> None:
        self.answers = answers
        self.dead: set[str] = set()
        self.asked = Counter[str]()
        self.inquiry = HealthPoller("s2", self.nodes, dict, self._ask)
        self.leader = "s2"
        self.alarms: dict[str, Alarm] = {}
        self.starts = StartFailures()

    def nodes(self) -> list[Member]:
        members = [Member(name, "", 1, {"server": str(name[0] == "s").lower()}) for name in ("s2", *self.answers)]
        return [one.with_status(MemberStatus.FAILED) if one.name in self.dead else one for one in members]

    async def _ask(self, node: Member) -> Faults:
        self.asked[node.name] += 1
        if isinstance(answer := self.answers[node.name], str):
            await asyncio.sleep(TIMEOUT_SECONDS)
            raise ConnectionError(answer)
        return answer

    def ask_for(self, seconds: float) -> None:
        async def ask() -> None:
            asking = asyncio.create_task(self.inquiry.run())
            await asyncio.sleep(seconds)
            asking.cancel()
            await asyncio.wait([asking])

        virtual_time.run(ask())

    def _table(self, kind):
        return {name: Versioned(alarm, 1) for name, alarm in self.alarms.items()} if kind is ALARMS else {}

    def watchdog(self, folder: Path) -> Watchdog:
        lead = SimpleNamespace(scheduler=SimpleNamespace(nodes=SimpleNamespace(start_failures=self.starts)))
        host = fake_host(
            settings=lambda: SimpleNamespace(node_name="s2", data_dir=folder, backend="etcd"),
            mirror=cast(Any, SimpleNamespace(table=self._table, drains={})),
            history=cast(Any, None),
            metrics=cast(Any, SimpleNamespace(leader_view=lead)),
            nodes=self.nodes,
            clock_offsets=dict,
            leader=lambda: self.leader,
            is_leader=lambda: self.leader == "s2",
            faults=dict,
            failing_store_members=dict,
            now=lambda: 1,
        )
        return Watchdog(host, self.inquiry, None, None)


def test_a_thousand_nodes_cost_no_more_than_a_hundred_even_if_they_hang() -> None:
    world = World(**{f"a{number}": "it hangs" if number % 2 else FULL for number in range(1000)})
    world.ask_for(1000 * REQUEST_SPACING_SECONDS - REQUEST_SPACING_SECONDS / 2)
    assert len(world.asked) == world.asked.total() == 1000


def test_a_node_is_unreachable_from_the_second_failure_on_and_keeps_its_faults() -> None:
    world = World(a1=FULL)
    world.ask_for(1)
    world.answers["a1"] = "its certificate has expired"
    world.ask_for(POLL_INTERVAL_SECONDS - 1)
    assert world.inquiry.faults()["a1"] == FULL
    world.ask_for(POLL_INTERVAL_SECONDS - 1)
    assert world.inquiry.faults()["a1"] == {**FULL, "unreachable": ["s2 has tried: its certificate has expired"]}
    world.dead.add("a1")
    assert "a1" not in world.inquiry.faults()


def test_many_long_messages_fit_into_an_alarm() -> None:
    (texts,) = truncate_faults({"job-dir": ["bad\n" * 10_000] * 1000, "disk": []}).values()
    (remainder,) = texts[MAX_MESSAGES_PER_KIND:]
    assert "995 more" in remainder
    assert len("".join(texts)) < 3000


def test_alarms_stay_until_their_nodes_have_answered(tmp_path: Path) -> None:
    world = World(a1={}, a2="it hangs", s1={}, s3={})
    raised_by = {"disk/a1": "s4", "disk/a2": "s4", "disk": "s4", "disk/s1": "s1", "disk/s3": "s4", "history": "s4"}
    world.alarms |= {name: Alarm("It is broken.", 1, by) for name, by in raised_by.items()}
    watchdog = world.watchdog(tmp_path)
    assert watchdog._unconfirmed_alarms() == raised_by.keys() - {"history"}
    world.ask_for(POLL_INTERVAL_SECONDS - 1)
    assert watchdog._unconfirmed_alarms() == {"disk/a2"}


def test_failed_starts_end_with_the_full_disk_that_caused_them(tmp_path: Path) -> None:
    world = World(a1=FULL)
    world.ask_for(1)
    watchdog = world.watchdog(tmp_path)
    for _ in range(FAILED_STARTS_THRESHOLD):
        world.starts.note_declined(
            ExecutionEnded(ExecutionKey("job", 1, 1, "a1"), cast(Any, None), None, 1, error="no space left"), 1
        )
    assert {name: fault.alarm_after_seconds for name, fault in watchdog._node_faults().items()} == {
        "disk/a1": 0,
        "starts/a1": math.inf,
    }
    world.answers["a1"] = {}
    world.ask_for(1)
    assert watchdog._node_faults() == {}


def test_a_node_with_closed_ports_keeps_one_alarm_while_it_flaps(tmp_path: Path) -> None:
    world = World(a1={})
    watchdog = world.watchdog(tmp_path)
    watchdog._host.closed_ports["a1"] = PortReport("open TCP port 6868")
    (gone,) = (check for check in cluster_checks(watchdog._host) if check.name == "node")
    for dead in (set(), {"a1"}):
        world.dead = dead
        assert "6868" in watchdog._node_faults()["unreachable/a1"].text
        assert not gone.probe()
