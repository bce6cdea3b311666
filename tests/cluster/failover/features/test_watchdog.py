"""A cluster that can't schedule is not silent. The agents' watchdogs wait for seconds instead of minutes."""

import signal
import time
from collections.abc import Callable, Generator
from pathlib import Path
from urllib.error import HTTPError

import pytest

from tests.support.agents.cluster import Cluster, ClusterNode
from tests.support.faults.impatient import LASTING
from tests.support.mentions import Mentions
from tests.support.outside.mail_server import MailServer, mail_server
from tests.support.outside.receiver import Receiver, receiver
from tests.support.waiting import until

pytestmark = pytest.mark.needs("etcd")


@pytest.fixture(scope="module")
def mails() -> Generator[MailServer]:
    with mail_server() as found:
        yield found


@pytest.fixture(scope="module")
def monitor() -> Generator[Receiver]:
    with receiver() as found:
        yield found


@pytest.fixture
def watched(make_cluster: Callable[..., Cluster], mails: MailServer, monitor: Receiver) -> Cluster:
    """A cluster of three servers and an agent that calls a monitor and tells ops@example.com about its faults."""
    mails.mails.clear()
    cluster = make_cluster(agents=1, options=[f"--heartbeat-url={monitor.url}/s3cret", "--notify-after=1s"])
    for node in cluster.servers:
        node.module = ["tests.support.faults.impatient", str(stuck(node))]
    cluster.start()
    cluster.add_jobs(2)
    mail = {"to": ["ops@example.com"], "host": "127.0.0.1", "port": mails.port, "encryption": "none"}
    cluster.any().call("PUT", "/v1/channels/ops", {"cluster": True, "mail": {**mail, "sender": "dkron@example.com"}})
    return cluster


def stuck(node: ClusterNode) -> Path:
    """Return the file that keeps a leader from deciding anything."""
    return node.folder / "stuck"


def subjects(mails: MailServer) -> list[str]:
    """Return what the mails are about. One that is on its way when the leader changes may come twice."""
    return list({mail.message["Message-ID"]: str(mail.message["Subject"]) for mail in mails.mails}.values())


def alarms(node: ClusterNode) -> dict[str, str]:
    """Return the texts of the open alarms."""
    return {alarm["name"]: alarm["text"] for alarm in node.call("GET", "/v1/overview")["alarms"]}


def test_the_heartbeat_stops_with_the_last_server(watched: Cluster, monitor: Receiver) -> None:
    def calls(since: int) -> bool:
        return len(monitor.requests) > since + 2

    until(lambda: calls(0), 60, "the monitor is called")
    leader = watched.wait_for_leader()
    leader.signal(signal.SIGSTOP)
    until(lambda: (found := watched.leader()) is not None and found is not leader, 60, "another server leads")
    before = len(monitor.requests)
    until(lambda: calls(before), 60, "the next leader calls the monitor")
    for server in watched.servers:
        server.kill()
    before = len(monitor.requests)
    time.sleep(3)
    assert len(monitor.requests) == before
    assert not [server.name for server in watched.servers if "s3cret" in server.logged()]


def test_one_server_tells_that_the_store_is_away(watched: Cluster, mails: MailServer) -> None:
    watched.store.kill()
    until(lambda: mails.mails, LASTING + 60, "a server tells people")
    time.sleep(LASTING)
    assert subjects(mails) == ["No job starts"]
    assert "The store can't be read" in mails.mails[0].part()
    watched.store.start()
    until(lambda: len(subjects(mails)) > 1, 90, "the leader tells people that it is over")
    assert subjects(mails) == ["No job starts", "Jobs start again"]


@pytest.mark.full
def test_followers_notice_a_leader_that_decides_nothing(watched: Cluster, mails: MailServer) -> None:
    leader = watched.wait_for_leader()
    stuck(leader).touch()
    until(lambda: mails.mails, LASTING + 60, "a follower tells people")
    text = mails.mails[0].part()
    assert subjects(mails) == [Mentions(f"{leader.name} leads … not start")]
    assert "job0 (" in text
    leader.kill()
    until(lambda: len(subjects(mails)) > 1, 90, "another leader tells people that it is over")
    assert subjects(mails)[1] == "Jobs start again"


def test_people_are_told_that_a_node_is_gone(watched: Cluster, mails: MailServer) -> None:
    (agent,) = watched.agents
    agent.kill()
    leader = watched.wait_for_leader()
    until(lambda: f"node/{agent.name}" in alarms(leader), 90, "there is an alarm")
    assert leader.call("GET", "/health")["alarms"] == [f"node/{agent.name}"]
    until(lambda: subjects(mails), 90, "people are told that it is gone")
    watched.launch(agent)
    until(lambda: alarms(leader) == {}, 90, "the alarm ends")
    until(lambda: len(subjects(mails)) > 1, 90, "people are told that it is back")
    assert subjects(mails) == [f"The node {agent.name} is gone", f"{agent.name} is back"]


@pytest.mark.full
def test_a_server_that_is_cut_off_from_the_store_blames_only_itself(watched: Cluster, mails: MailServer) -> None:
    leader, server = watched.leader_and_follower()
    deaf = stuck(server).with_suffix(".deaf")
    deaf.touch()
    until(lambda: f"server/{server.name}" in alarms(leader), 90, "the leader knows")
    with pytest.raises(HTTPError) as unhealthy:
        server.call("GET", "/health")
    assert b"this server sees no leader" in unhealthy.value.read()
    deaf.unlink()
    until(lambda: alarms(leader) == {}, 90, "the alarm ends")
    until(lambda: len(subjects(mails)) > 1, 90, "people are told so")
    told = ["can't reach the store", "can reach the store again"]
    assert subjects(mails) == [f"The server {server.name} {words}" for words in told]
