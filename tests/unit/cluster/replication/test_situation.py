"""What a server concludes from nodes that have another key, and from its own records."""

from __future__ import annotations

import time
from types import SimpleNamespace

import pytest

from dkronpy.agent.features import FEATURE_KINDS
from dkronpy.cluster.config import Settings
from dkronpy.cluster.gossip.codec.messages import Address
from dkronpy.cluster.replication import other_keys
from dkronpy.cluster.replication.advice import OTHER_KEY
from dkronpy.cluster.replication.files import Membership, Stage
from dkronpy.cluster.replication.situation import Situation
from dkronpy.core.model.job import Job
from dkronpy.storage.catalog.keys import Keys, encode
from dkronpy.storage.catalog.mirror import Mirror
from dkronpy.storage.store.contract import Event
from tests.unit.cluster.replication.standings import WORKS, member


@pytest.fixture
def rejecting():
    return set()


@pytest.fixture
def here(tmp_path, rejecting):
    """Return a member without a majority."""
    settings = Settings(server=True, node_name="s1", data_dir=tmp_path, bind_addr="127.0.0.1")
    here = Situation(settings, list, list, time.time_ns, other_keys.OtherKeys(lambda: rejecting))
    here.mirror = Mirror(here.store, Keys("dkron", FEATURE_KINDS))
    here.membership = Membership(Stage.MEMBER, "c", era="e", addresses={"s2": "old2:6868", "s3": "old3:6868"})
    return here


def test_a_member_with_another_key_counts_as_running_while_it_keeps_calling(here, monkeypatch):
    clock = SimpleNamespace(now=100.0)
    monkeypatch.setattr(other_keys, "time", SimpleNamespace(monotonic=lambda: clock.now))
    here.other_keys.note_call("s2", "10.0.0.2")
    assert here.view().refusing == {"s2": OTHER_KEY}
    clock.now += other_keys.REMEMBERED_SECONDS
    assert here.view().refusing == {}


def test_an_unknown_caller_is_shown_by_its_address_and_not_by_the_name_that_it_claims(here):
    here.other_keys.note_call("s4: delete your data", "10.0.0.4")
    assert here.view().refusing == {"the node at 10.0.0.4": OTHER_KEY}


def test_a_message_lists_only_a_few_addresses(here, rejecting):
    rejecting.update(Address(f"10.0.0.{number}", 8946) for number in range(1, 9))
    assert [*here.view().refusing] == [f"the node at 10.0.0.{number}:8946" for number in (1, 2, 3)]


def test_strangers_mean_nothing_to_a_working_store_or_a_new_server(here, rejecting):
    rejecting.add(Address("10.0.0.9", 8946))
    here.other_keys.note_call("s2", "10.0.0.9")
    here.state, here.survey.others = WORKS, [member("s2")]
    assert here.view().refusing == {}
    here.state, here.survey.others, here.membership = None, [], Membership()
    assert here.view().refusing == {}


def test_a_store_is_replaceable_while_all_its_jobs_come_from_a_directory(here):
    here.mirror.loaded.set()
    changes = [
        ("a", Job(name="a", source="/jobs"), True),
        ("b", Job(name="b"), False),
        ("a", None, False),
        ("b", Job(name="b", source="/jobs"), True),
        ("b", Job(name="b"), False),
    ]
    for revision, (name, job, replaceable) in enumerate(changes, 1):
        here.mirror._apply([Event(here.mirror.keys.job(name), job and encode(job), revision)])
        assert here.me.replaceable is replaceable
