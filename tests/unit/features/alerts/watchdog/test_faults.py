"""What counts as a fault of the cluster, and what its message says."""

import re
from types import SimpleNamespace

from dkronpy.core.model.nodes.member import Member, MemberStatus
from dkronpy.core.model.records import Pause
from dkronpy.core.planner.admission.load import Bottleneck
from dkronpy.core.values.units import DAY
from dkronpy.features.alerts.model.notification import Notification
from dkronpy.features.alerts.watchdog.cluster_faults import (
    LONG_PAUSE_NS,
    MAX_WAITING_DELETIONS,
    channel_delivery_faults,
    cluster_checks,
    overdue_fires_fault,
)
from dkronpy.storage.catalog.tables import Versioned
from tests.support.agents.host import fake_host

NOW = 1_800_000_000 * 10**9


def of_cluster(
    nodes=(), drained=(), failing_members=(), history_away=0.0, pause=None, now=NOW, bottleneck=None, deletions=0
) -> dict[str, str]:
    mirror = SimpleNamespace(drains=drained, pause=pause and Versioned(pause, 1), table=lambda _: {})
    mirror.compiler = SimpleNamespace(exclusions=SimpleNamespace(records={}))
    lead = SimpleNamespace(history_unavailable_seconds=lambda: history_away, bottleneck=bottleneck, lag_seconds=75)
    lead.count_waiting_deletions = lambda: deletions
    lead.scheduler = SimpleNamespace(admission=SimpleNamespace(has_too_many_runs=False))
    metrics = SimpleNamespace(leader_view=lead)
    host = fake_host(
        mirror=mirror,
        metrics=metrics,
        nodes=lambda: nodes,
        failing_store_members=lambda: dict(failing_members),
        now=lambda: now,
    )
    return {name: fault.text for check in cluster_checks(host) for name, fault in check.probe().items()}


def test_only_nodes_that_vanished_are_gone() -> None:
    nodes = [Member(status.name.lower(), "", 1, {}, status) for status in MemberStatus]
    assert set(of_cluster(nodes=nodes)) == {"node/failed"}
    assert of_cluster(nodes=nodes, drained={"failed"}) == {}, "it was taken out of service first"


def test_a_cluster_that_is_behind_says_by_how_much_and_what_the_limit_is() -> None:
    for bottleneck in Bottleneck:
        faults = of_cluster(bottleneck=bottleneck)
        assert faults.keys() == {"behind"}
        assert re.search(rf"1m 15s.*{bottleneck}[^.]* the limit", faults["behind"])


def test_finished_jobs_that_pile_up_are_a_fault_unless_the_history_is_away() -> None:
    assert of_cluster(deletions=MAX_WAITING_DELETIONS) == {}
    assert "38,500 finished or deleted jobs" in of_cluster(deletions=38_500)["deletions"]
    assert of_cluster(deletions=38_500, history_away=1.0).keys() == {"history"}


def test_a_pause_is_a_fault_once_it_is_long() -> None:
    assert of_cluster(pause=Pause(NOW - LONG_PAUSE_NS)) == {}
    pause = Pause(NOW - LONG_PAUSE_NS - 1, reason="moving", by="alice")
    (text,) = of_cluster(pause=pause).values()
    assert re.search(r"alice .*2027-01-14T07:59:59Z.*moving.*dkron unpause", text)
    assert of_cluster(pause=Pause(1, 2)) == {}


def test_the_history_is_away() -> None:
    assert set(of_cluster(history_away=1.0)) == {"history"}


def test_a_dead_server_with_a_seat_in_the_store_is_one_story() -> None:
    lacks = {"s3": "the store lacks s3: start it"}
    dead = Member("s3", "", 1, {}, MemberStatus.FAILED)
    ((name, text),) = of_cluster(nodes=[dead], failing_members=lacks).items()
    assert name == "node/s3"
    assert text.endswith(" The store lacks s3: start it.")
    assert of_cluster(nodes=[dead], failing_members=lacks, drained={"s3"}) == {}
    ((name, text),) = of_cluster(nodes=[dead.with_status(MemberStatus.ALIVE)], failing_members=lacks).items()
    assert name == "store"
    assert re.search(r"member .*lacks s3: start it", text)


def test_a_channel_fails_while_its_newest_message_is_tried_again() -> None:
    waiting = Notification("ops", 1, (), attempts=1, error="its mail server is away")
    ((name, fault),) = channel_delivery_faults([waiting, Notification("web", 2, (), ended=3)], {}, 0).items()
    assert name == "channel/ops"
    assert re.search(r"channel ops .*mail server is away", fault.text)
    assert fault.text.endswith(": dkron channel test ops")
    assert channel_delivery_faults([waiting, Notification("ops", 2, ())], {}, 0) == {name: fault}, (
        "that one wasn't tried yet"
    )
    assert channel_delivery_faults([Notification("ops", 2, (), ended=3), waiting], {}, 0) == {}
    given_up = Notification("ops", 1, (), attempts=80, error="its mail server is away", ended=5)
    assert channel_delivery_faults([given_up], {}, 0) == {}


def test_mail_servers_may_defer_the_first_message_for_some_minutes() -> None:
    (fault,) = channel_delivery_faults([Notification("ops", 1, (), error="450 4.2.0 greylisted")], {}, 0).values()
    assert fault.alarm_after_seconds > 600


def test_only_the_first_sentence_about_owners_names_none_of_them() -> None:
    addresses = [f"{name}@example.com" for name in "abcdefg"]
    waiting = [
        Notification("owner", made, (), address, error=f"the mail server rejects the receiver {address}")
        for made, address in enumerate(addresses)
    ]
    ((name, fault),) = channel_delivery_faults(waiting, {}, 0).items()
    first, _, others = fault.text.partition(". ")
    assert name == "channel/owner"
    assert "owners" in first
    assert "@" not in first
    assert "a@example.com, b@example.com, c@example.com, d@example.com, e@example.com and 2 more" in others


def test_names_only_some_overdue_jobs() -> None:
    text = overdue_fires_fault("s1", {f"job{number}": NOW + number for number in range(100)}).text
    assert "job0 (" in text
    assert "job4 (" in text
    assert "job5" not in text
    assert re.search(r" 95 more.*Restart .*s1", text)


def test_a_rejected_message_is_a_fault_for_a_day_or_until_its_channel_changes() -> None:
    rejected = [Notification("ops", DAY, (), ended=DAY, error="550 no such user", rejected=True)]
    (fault,) = channel_delivery_faults(rejected, {"ops": 1}, DAY + 1).values()
    assert re.search(r"550 no such user.*not sent again", fault.text)
    assert channel_delivery_faults(rejected, {"ops": 1}, 2 * DAY) == {}
    assert channel_delivery_faults(rejected, {"ops": DAY + 1}, DAY + 2) == {}
    assert channel_delivery_faults(rejected, {}, DAY + 2) == {}
