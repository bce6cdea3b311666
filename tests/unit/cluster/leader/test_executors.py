"""Servers learn of the executors that packages on the nodes have."""

import msgspec
import pytest

from dkronpy.cluster.leader import connections as keeper
from dkronpy.cluster.leader.connections import find_available_executors, find_new_descriptions
from dkronpy.core.model.job import Job
from dkronpy.core.model.nodes.member import EXECUTORS_TAG, Member, MemberStatus
from dkronpy.core.model.nodes.messages import Inventory
from dkronpy.core.options import executors
from dkronpy.core.options.options import OptionType, PluginDescription, PluginOption
from tests.support.waiting import eventually
from tests.unit.cluster.leader.test_sessions import leading

OLD = PluginDescription(
    "count", options=(PluginOption("to", OptionType.INTEGER, required=True),), package="counting 1.0"
)
NEW = msgspec.structs.replace(OLD, package="counting 2.0")


def member(name: str, status: MemberStatus = MemberStatus.ALIVE) -> Member:
    return Member(name, "", 0, {EXECUTORS_TAG: "count,sql"}, status)


@pytest.mark.parametrize(
    ("stored", "offers", "members", "written"),
    [
        ([], {"a": [OLD]}, "a", [OLD]),
        ([], {"a": [OLD], "b": [NEW]}, "ab", [OLD]),
        ([OLD], {"a": [OLD], "b": [NEW]}, "ab", []),
        ([NEW], {"a": [OLD], "b": [NEW]}, "ab", []),
        ([OLD], {"b": [NEW]}, "ab", []),  # a may still have the old version
        ([OLD], {"a": [NEW], "b": [NEW]}, "ab", [NEW]),
        ([OLD], {"a": [NEW]}, "a", [NEW]),
        ([OLD], {"a": []}, "a", []),
    ],
)
def test_different_versions_are_not_written_in_turn(stored, offers, members, written) -> None:
    assert [
        *find_new_descriptions({one.name: one for one in stored}, offers, [member(name) for name in members])
    ] == written


def test_what_some_node_has() -> None:
    away, gone = member("b", MemberStatus.FAILED), member("c", MemberStatus.LEFT)
    assert find_available_executors({"a": [OLD]}, []) == {"count"}
    assert find_available_executors({}, [away]) == {"count", "sql"}
    assert find_available_executors({}, [gone]) == set()


async def test_the_store_has_what_the_nodes_have(monkeypatch) -> None:
    monkeypatch.setattr(keeper, "EXECUTOR_SYNC_INTERVAL_SECONDS", 0.01)
    monkeypatch.setattr(keeper, "SYNCS_PER_CLEANUP", 2)
    async with leading() as bench:
        mirror, sessions = bench.leader._resources.mirror, bench.leader.sessions
        session = bench.attach()
        assert "count" not in executors.known_executors()
        sessions.receive(session, Inventory("spool", (), executors=(OLD,)))
        await eventually(lambda: "count" in mirror.executors)
        assert executors.check_executor_config("count", {}) == [("executor_config.to", "is empty: write it")]
        assert executors.check_executor_config("count", {"to": "3"}) == []

        await bench.jobs.put(Job("job", 0, schedule="@manually", executor="count"), by="test")
        sessions.receive(session, Inventory("spool", ()))
        await bench.ask()
        await eventually(lambda: mirror.states.get("job") and mirror.states["job"].value.missed_count)
        assert "count" in mirror.executors, "a job needs it"
        await bench.jobs.delete("job", by="test")
        await eventually(lambda: "count" not in mirror.executors)
        assert "count" not in executors.known_executors()


def test_an_option_of_an_unknown_type_is_text() -> None:
    later = msgspec.msgpack.encode({"name": "count", "options": [{"name": "at", "type": "moment"}], "icon": "x"})
    assert msgspec.msgpack.decode(later, type=PluginDescription).options[0].type == OptionType.TEXT
