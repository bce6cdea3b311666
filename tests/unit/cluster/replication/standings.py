"""What servers say about themselves, for the tests of the rules and the advice."""

from __future__ import annotations

from dkronpy.cluster.replication.files import Stage
from dkronpy.cluster.replication.rules import EtcdState, Standing

WORKS = EtcdState("3.4.23", quorum=True)
LEADS = EtcdState("3.4.23", quorum=True, leads=True)
VOTERS = ("s1", "s2", "s3")


def new(name, **more):
    return Standing(name, Stage.NEW, joins=True, **more)


def alone(name, **more):
    return Standing(name, Stage.ALONE, **more)


def member(name, etcd=WORKS, **more):
    usual = {"cluster": "c", "era": "e", "etcd": etcd, "url": f"https://old{name[1]}", "voters": VOTERS}
    return Standing(name, Stage.MEMBER, **usual | more)


def views(servers):
    """Return each server with the others."""
    return [(me, [other for other in servers if other is not me]) for me in servers]
