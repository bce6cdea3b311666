"""A disk that a committed write-ahead log has filled is freed without losing anything."""

import subprocess
import sys

import pytest

FILL = """
import os, sqlite3, sys
connection = sqlite3.connect(sys.argv[1], autocommit=True)
connection.executescript('''
    PRAGMA auto_vacuum = INCREMENTAL; PRAGMA journal_mode = WAL; PRAGMA secure_delete = OFF; CREATE TABLE t (job, data);
    WITH n (i) AS (SELECT 1 UNION SELECT i + 1 FROM n WHERE i < 300) INSERT INTO t SELECT 'a', randomblob(32768) FROM n;
    PRAGMA wal_checkpoint(TRUNCATE);
    BEGIN; INSERT INTO t SELECT 'b', data FROM t; DELETE FROM t WHERE job = 'a'; COMMIT''')
print(hash(connection.execute("SELECT group_concat(hex(data)) FROM t").fetchone()), flush=True)
os._exit(0)
"""
CHECK = """
import pathlib, shutil, sqlite3, sys
from dkronpy.storage.history.sqlite.oversized_log import remove_oversized_log
path = pathlib.Path(sys.argv[1])
assert not shutil.disk_usage(path).free
remove_oversized_log(path)
assert shutil.disk_usage(path).free > 9 << 20
connection = sqlite3.connect(path)
assert connection.execute("PRAGMA integrity_check").fetchall() == [("ok",)]
print(hash(connection.execute("SELECT group_concat(hex(data)) FROM t").fetchone()))
"""


def test_a_log_that_cannot_be_moved_into_its_file(tmp_path) -> None:
    mount = ["unshare", "-rm", "sh", "-ec", f'mount -t tmpfs -o size=24m none {tmp_path}; eval "$0"']
    if subprocess.run([*mount, "true"], capture_output=True, check=False).returncode:
        pytest.skip("needs a mount namespace")
    both = 'export PYTHONHASHSEED=0; "$1" -c "$2" "$4"; "$1" -c "$3" "$4"'
    printed = subprocess.check_output([*mount, both, sys.executable, FILL, CHECK, tmp_path / "history.db"])
    before, after = printed.split()
    assert before == after
