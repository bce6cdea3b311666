"""The files in which gossip remembers members and keys."""

from __future__ import annotations

import stat
from pathlib import Path

import pytest

from dkronpy.cluster.gossip.codec.framing import Keyring, key_digest
from dkronpy.cluster.gossip.codec.messages import Address
from dkronpy.cluster.gossip.context import GossipError
from dkronpy.cluster.gossip.files import GossipFiles, Remembered
from dkronpy.cluster.gossip.serf.serf import Clocks

OLD, NEW, OTHER = bytes(16), bytes(range(16)), bytes(range(32))


def test_members_and_clocks_are_remembered_until_they_are_forgotten(tmp_path: Path) -> None:
    files = GossipFiles(tmp_path / "gossip")
    assert files.load() == Remembered()
    remembered = Remembered({"größe": Address("10.0.0.1", 8946), "n2": Address("::1", 1)}, Clocks(3, 4, 5))
    files.save(remembered)
    assert GossipFiles(tmp_path / "gossip").load() == remembered
    files.forget()
    files.forget()
    assert files.load() == Remembered()


@pytest.mark.parametrize("damage", [b"", b"{", b'{"members": 7}', b"\xff"])
def test_a_damaged_members_file_is_ignored(tmp_path: Path, damage: bytes, caplog: pytest.LogCaptureFixture) -> None:
    (tmp_path / "members.json").write_bytes(damage)
    assert GossipFiles(tmp_path).load() == Remembered()
    assert "can't read the members" in caplog.text


def test_installed_keys_survive_a_restart(tmp_path: Path) -> None:
    files = GossipFiles(tmp_path)
    ring = files.keyring(OLD)
    assert ring.keys == (OLD,)
    ring.add(NEW)
    ring.use(NEW)
    ring.remove(OLD)
    files.save_keyring(ring, OLD)
    assert stat.S_IMODE((tmp_path / "keyring.json").stat().st_mode) == 0o600
    assert files.keyring(OLD).keys == (NEW,), "the configuration still has the old key"
    assert files.keyring(NEW).keys == (NEW,), "the configuration was updated"
    assert files.keyring(OTHER).keys == (OTHER, NEW), "another key has been configured since"


def test_a_removal_is_remembered_until_the_key_is_installed_again(tmp_path: Path) -> None:
    files, ring = GossipFiles(tmp_path), Keyring([NEW, OLD])
    ring.remove(OLD)
    files.save_keyring(ring, NEW)
    ring = files.keyring(NEW)
    assert ring.removed == [key_digest(OLD)]
    ring.add(OLD)
    assert ring.removed == []


@pytest.mark.parametrize("damage", [b"", b'{"keys": ["x"], "configured": ""}', b'{"keys": [], "configured": ""}'])
def test_a_damaged_keyring_prevents_the_start(tmp_path: Path, damage: bytes) -> None:
    files = GossipFiles(tmp_path)
    files.save_keyring(Keyring([OLD]), OLD)
    configured = (tmp_path / "keyring.json").read_text().split('"configured":"')[1][:64].encode()
    (tmp_path / "keyring.json").write_bytes(damage.replace(b'"configured": ""', b'"configured": "' + configured + b'"'))
    with pytest.raises(GossipError, match="fix it, or delete it"):
        files.keyring(OLD)
