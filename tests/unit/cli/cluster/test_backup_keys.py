"""`dkron backup` writes all that a restore needs, and `dkron restore` brings back no access that has ended."""

import asyncio
import base64
import stat
from compression import zstd
from pathlib import Path

import pytest
from msgspec.structs import replace

from dkronpy.core.model.auth.credentials import Link, LinkSecret, SecretRecord, TokenRecord, UserRecord
from dkronpy.core.model.faults import StartError
from dkronpy.core.model.job import Job
from dkronpy.core.model.runs.external_runs import PingKey
from dkronpy.storage.backup import restore
from dkronpy.storage.backup.file import BackupValue, read_backup
from dkronpy.storage.catalog.keys import Keys, encode
from dkronpy.storage.catalog.mirror import Mirror
from dkronpy.storage.catalog.writers.secrets import SecretCipher
from dkronpy.storage.store.contract import Delete, Put, StoreError, list_all
from dkronpy.storage.store.embedded.store import SqliteStore
from tests.unit.cli.conftest import mentions

KEY = b"k" * 32
ENCRYPT = f"--encrypt={base64.b64encode(KEY).decode()}"
SECRET = {"secrets/db": SecretRecord(SecretCipher(lambda: [KEY]).encrypt("secret db", b"x"))}
TOKEN = TokenRecord("d1", ("admin",), 5, "anna")
ONCE = Link(6, 9, once=True)
JOB = {"jobs/pay": Job("pay", 5, created=5)}
URLS = {"linkkey": LinkSecret("ab" * 32, 5), "links/pay/once": ONCE, "pings/pay": PingKey("cd" * 16, 6)}


def in_store(data, work):
    async def run():
        store = SqliteStore(data / "store.db")
        await store.open()
        try:
            return await work(store)
        finally:
            await store.close()

    data.mkdir(exist_ok=True)
    return asyncio.run(run())


def put(data, values):
    """Write these records. None deletes one."""
    changes = [Put(f"dkron/{k}", encode(v)) if v is not None else Delete(f"dkron/{k}") for k, v in values.items()]
    in_store(data, lambda store: store.commit([], changes))


def held(data):
    return {entry.key.removeprefix("dkron/"): entry.value for entry in in_store(data, lambda s: list_all(s, "dkron/"))}


def encoded(values):
    return {key: encode(value) for key, value in values.items() if value is not None}


@pytest.fixture(autouse=True)
def in_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


OLD, NEW = Path("old"), Path("new")


def test_a_backup_is_enough_to_restore_the_secrets(dkron):
    put(OLD, SECRET)
    (OLD / "store.key").write_text(KEY.hex())
    assert mentions(dkron("backup", "b", "--data-dir=old").out, "b.key…both files")
    assert stat.S_IMODE(Path("b.key").stat().st_mode) == 0o600
    NEW.mkdir()
    (NEW / "store.key").write_text("ee" * 32)
    restored = dkron("restore", "b", "--data-dir=new")
    assert (restored.code, restored.err) == (0, "")
    assert bytes.fromhex((NEW / "store.key").read_text()) == KEY
    assert (NEW / "store.key.old").read_text() == "ee" * 32


def test_the_cluster_key_is_not_written(dkron):
    put(OLD, SECRET | URLS)
    assert "needs the cluster key" in dkron("backup", "b", "--data-dir=old", ENCRYPT).out
    assert not Path("b.key").exists()
    assert dkron("restore", "b", "--data-dir=new", ENCRYPT).code == 0
    assert held(NEW) == encoded(SECRET | URLS)


def test_the_keys_of_links_and_pings_are_encrypted(dkron):
    put(OLD, JOB | URLS)
    assert dkron("backup", "b", "--data-dir=old").code == 0
    assert {line.key for line in read_backup(Path("b")) if isinstance(line, BackupValue)} == {*JOB, "links/pay/once"}
    assert b"cdcd" not in zstd.decompress(Path("b").read_bytes())
    assert dkron("restore", "b", "--data-dir=new").code == 0
    assert held(NEW) == encoded(JOB | URLS)

    Path("b.key").unlink()
    refused = dkron("restore", "b", "--data-dir=third")
    assert (refused.code, held(Path("third"))) == (1, {})
    assert mentions(refused.err, "b.key…--encrypt…--without-key")
    assert dkron("restore", "b", "--data-dir=third", "--without-key").code == 0
    assert held(Path("third")) == encoded(JOB)


@pytest.mark.parametrize("content", ["a TLS key", "ee" * 32])
def test_an_unrelated_key_file_stays(dkron, content):
    put(OLD, SECRET)
    (OLD / "store.key").write_text(KEY.hex())
    Path("b.key").write_text(content)
    assert mentions(dkron("backup", "b", "--data-dir=old").err, "b.key…move it away")
    assert (Path("b.key").read_text(), Path("b").exists()) == (content, False)


def interrupt_restore(dkron, monkeypatch, step, *words):
    def fail(*_, **__):
        raise StoreError("interrupted")

    with monkeypatch.context() as patch:
        patch.setattr(restore, step, fail)
        assert "interrupted" in dkron("restore", "b", *words).err


@pytest.mark.parametrize("step", ["_read_values", "_write_history"])
def test_nobody_uses_an_unfinished_restore(dkron, monkeypatch, step):
    put(OLD, JOB)
    dkron("backup", "b", "--data-dir=old")
    interrupt_restore(dkron, monkeypatch, step, "--data-dir=new")
    with pytest.raises(StartError, match=r"restore .* has not finished"):
        in_store(NEW, lambda store: Mirror(store, Keys("dkron")).run())
    assert "has not finished" in dkron("backup", "b", "--data-dir=new").err
    assert dkron("restore", "b", "--data-dir=new", "--overwrite").code == 0
    assert held(NEW) == encoded(JOB)


BEFORE = {
    **JOB,
    **URLS,
    **{f"tokens/{name}": TOKEN for name in ("valid", "revoked", "pruned", "replaced")},
    "links/pay/revoked": Link(6, 9),
    "people/gone": UserRecord("gone.1", "bob", (), 5),
}
ENDED = {
    "tokens/revoked": replace(TOKEN, revoked=7),
    "tokens/pruned": None,
    "tokens/replaced": replace(TOKEN, digest="d2", since=8),
    "links/pay/once": replace(ONCE, uses=1),
    "links/pay/revoked": None,
    "pings/pay": PingKey("ef" * 16, 8),
    "people/gone": None,
}


@pytest.mark.parametrize("is_interrupted", [False, True])
def test_access_that_has_ended_stays_ended(dkron, monkeypatch, is_interrupted):
    put(OLD, BEFORE)
    dkron("backup", "b", "--data-dir=old")
    put(OLD, ENDED | {"tokens/later": TOKEN})
    if is_interrupted:
        interrupt_restore(dkron, monkeypatch, "_write_history", "--data-dir=old", "--overwrite")
    for _ in range(2):
        assert dkron("restore", "b", "--data-dir=old", "--overwrite").code == 0
        assert held(OLD) == encoded(BEFORE | ENDED)


def test_an_older_store_revives_nothing_that_the_backup_has_ended(dkron):
    put(OLD, BEFORE)
    put(NEW, BEFORE | ENDED)
    dkron("backup", "b", "--data-dir=new")
    assert dkron("restore", "b", "--data-dir=old", "--overwrite").code == 0
    assert held(OLD) == encoded(BEFORE | ENDED)


def test_another_clusters_store_is_replaced_whole(dkron):
    put(OLD, BEFORE)
    dkron("backup", "b", "--data-dir=old")
    put(NEW, {"jobs/pay": Job("pay", 70, created=70), "tokens/valid": replace(TOKEN, since=70)})
    assert dkron("restore", "b", "--data-dir=new", "--overwrite").code == 0
    assert held(NEW) == encoded(BEFORE)
