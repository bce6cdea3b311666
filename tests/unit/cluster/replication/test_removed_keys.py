"""When a member's etcd has to restart to lock out a removed key."""

from __future__ import annotations

from pathlib import Path

from dkronpy.cluster.replication.etcd.certificates import MemberCertificates, fingerprint

OLD, NEW = b"old", b"new"


def test_only_a_removal_leaves_etcd_with_too_many_keys(tmp_path: Path) -> None:
    files, started_with = MemberCertificates(tmp_path), fingerprint([OLD])
    files.trust([OLD])
    assert not files.may_trust_others([OLD], started_with)
    assert not files.may_trust_others([NEW, OLD], started_with)
    assert files.may_trust_others([NEW], started_with)


def test_the_etcd_of_an_earlier_agent_must_have_the_same_keys(tmp_path: Path) -> None:
    files = MemberCertificates(tmp_path)
    assert not files.may_trust_others([NEW], fingerprint([NEW]))
    assert files.may_trust_others([NEW], fingerprint([NEW, OLD]))
