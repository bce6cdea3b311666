"""The data directory says what a server may be, whenever it has crashed."""

from __future__ import annotations

import os
import shutil
import time
from datetime import UTC, datetime

import pytest
from cryptography import x509

from dkronpy.cluster.replication.etcd import certificates
from dkronpy.cluster.replication.etcd.process import find_program
from dkronpy.cluster.replication.files import KEPT, DataDirectory, Membership, ReplicationError, Stage
from dkronpy.storage.store.contract import Unavailable
from dkronpy.storage.store.embedded.file import open_file

MEMBER = Membership(Stage.MEMBER, "c", 2, "e", seat=7, settled=True, addresses={"s2": "host:1"})


@pytest.fixture
def directory(tmp_path):
    return DataDirectory(tmp_path)


def make_store(directory):
    open_file(directory.store, 1)[0][0].close()


def make_member(directory):
    (directory.etcd_data / "member/wal").mkdir(parents=True)
    (directory.etcd_data / "member/wal/0.wal").touch()
    directory.save(MEMBER)


def test_a_directory_of_an_earlier_release_is_a_server_alone(directory):
    assert directory.membership() == Membership(Stage.NEW)
    make_store(directory)
    assert directory.membership() == Membership(Stage.ALONE)


def test_a_member_keeps_its_old_store_but_no_release_opens_it(directory):
    make_store(directory)
    make_member(directory)
    for _ in range(2):
        directory.mark_store_as_moved()
    assert directory.membership() == MEMBER
    open_file(directory.path / "store.old.db", 1)[0][0].close()
    with pytest.raises(Unavailable, match="newer version"):
        open_file(directory.store, 1)


def test_a_member_without_its_log_joins_anew(directory):
    make_member(directory)
    directory.mark_store_as_moved()
    shutil.rmtree(directory.etcd_data)
    assert directory.membership() == Membership(Stage.NEW, "c", 2, addresses={"s2": "host:1"})


def test_starting_over_supersedes_the_other_servers(directory):
    make_member(directory)
    directory.mark_store_as_moved()
    directory.start_over(MEMBER)
    make_store(directory)
    assert directory.membership() == Membership(Stage.ALONE, "c", 3)


def test_a_damaged_record_is_reported(directory):
    (directory.path / "cluster.json").write_text("{")
    with pytest.raises(ReplicationError, match=r"cluster\.json is damaged .*: restore it"):
        directory.membership()


def test_only_the_newest_snapshots_are_kept(directory):
    directory.snapshots.mkdir()
    for hour in range(KEPT):
        (directory.snapshots / f"2020-01-01T{hour:02}0000Z.db").touch()
    (draft := directory.path / "draft").write_text("new")
    directory.add_snapshot(draft, time.time_ns())
    kept = directory.all_snapshots()
    assert (len(kept), kept[0].name, kept[-1].read_text()) == (KEPT, "2020-01-01T010000Z.db", "new")


def test_a_snapshot_from_under_a_wrong_clock_does_not_stay_the_newest(directory):
    now = time.time_ns()
    for text, at in (("wrong", now + 365 * 86400 * 10**9), ("right", now)):
        (draft := directory.path / "draft").write_text(text)
        directory.add_snapshot(draft, at)
    assert [file.read_text() for file in directory.all_snapshots()] == ["wrong", "right"]
    assert directory.snapshot_time() == now


def test_the_socket_of_a_deep_directory_has_a_short_path(tmp_path):
    directory = DataDirectory(tmp_path / ("d" * 120))
    directory.etcd.mkdir(parents=True)
    (directory.etcd / "name").write_text("here")
    path = directory.short_path("name")
    assert len(path) < 108
    with open(path) as file:
        assert file.read() == "here"
    os.close(directory._descriptor)


def test_certificates_renew_themselves_and_stay_valid_under_every_key(tmp_path):
    def chain():
        return x509.load_pem_x509_certificates((tmp_path / certificates.OWN).read_bytes())

    def signed_by(key):
        certificates.MemberCertificates(tmp_path).trust([key])  # as another server derives it
        (authority,) = x509.load_pem_x509_certificates((tmp_path / certificates.TRUSTED).read_bytes())
        links = [link for link in chain()[1:] if link.issuer == authority.subject]
        for link in links:
            link.verify_directly_issued_by(authority)
            chain()[0].verify_directly_issued_by(link)
        return bool(links)

    files, now = certificates.MemberCertificates(tmp_path), datetime(2030, 1, 1, tzinfo=UTC)
    files.renew([b"old"], ["10.0.0.1"], now)
    first = chain()
    files.renew([b"old"], ["10.0.0.1"], now + certificates.VALID / 3)
    assert chain() == first
    files.renew([b"old"], ["10.0.0.1"], now + certificates.VALID / 2)
    assert chain()[0].not_valid_after_utc == now + certificates.VALID * 1.5
    files.renew([b"new"], ["server.example"], now)
    assert [signed_by(key) for key in (b"old", b"new", b"other")] == [True, True, False]


@pytest.mark.parametrize(
    ("script", "problem"),
    [("echo etcd Version: 3.3.25", "is version 3.3.25"), ("echo hello", "does not say"), ("exit 3", "does not work")],
)
def test_a_program_that_will_not_do_is_named_with_the_fix(tmp_path, script, problem):
    (program := tmp_path / "etcd").write_text(f"#!/bin/sh\n{script}\n")
    program.chmod(0o755)
    with pytest.raises(ReplicationError, match=f"{problem}.*apt install etcd-server"):
        find_program(str(program))
