"""The conversion of the SQLite files of earlier releases."""

import asyncio
import sqlite3
import subprocess
import sys
import threading
from contextlib import closing
from pathlib import Path

import pytest

from dkronpy.storage.history.contract import ExecutionQuery, HistoryError
from dkronpy.storage.history.search import SearchCriteria, search
from dkronpy.storage.history.sqlite.rebuild import FileRebuild
from tests.integration.storage.history.conftest import T0, piece, ran, sqlite
from tests.support.released.releases import RELEASES

OLD_LAYOUT = [release for release in RELEASES if release.name in ("0.1.0", "0.2.0", "0.3.0", "0.4.0")]


def unpack(release: Path, folder: Path) -> Path:
    subprocess.run(["tar", "-xzf", release / "data.tar.gz", "-C", folder], check=True)
    return folder / "data" / "history.db"


@pytest.fixture
def old(tmp_path: Path) -> Path:
    return unpack(max(OLD_LAYOUT), tmp_path)


def contents(path: Path) -> dict[str, object]:
    with closing(sqlite3.connect(path)) as connection:
        names = {name for (name,) in connection.execute("SELECT name FROM sqlite_master WHERE type = 'table'")}
        names = names - {"output_words", "moved_archive", "unknown_writer"} | {"runs", "pragma_user_version"}
        connection.text_factory = bytes
        return {name: {*connection.execute(f"SELECT * FROM {name}")} for name in names}


def is_converted(path: Path) -> bool:
    assert not [*path.parent.glob("history.db.new*")]
    with closing(sqlite3.connect(path)) as connection:
        assert connection.execute("PRAGMA integrity_check").fetchall() == [("ok",)]
        (table,) = connection.execute("SELECT sql FROM sqlite_master WHERE name = 'output'").fetchone()
    return "WITHOUT ROWID" not in table


@pytest.mark.parametrize("release", OLD_LAYOUT, ids=lambda release: release.name)
async def test_keeps_everything(release: Path, tmp_path: Path) -> None:
    path = unpack(release, tmp_path)
    async with sqlite(path) as history:
        await history._database.write(lambda connection: connection.execute("CREATE TABLE log_place AS SELECT 7 AS n"))
        await history.write([failed := ran("a", T0, exit_code=42)], [])
        before = contents(path)
        assert before["output"]
        for is_new in (False, True):
            assert is_converted(path) == is_new
            found = await search(history, ExecutionQuery(), SearchCriteria(exit_codes=frozenset({42})), limit=5)
            assert found.executions == (failed,)
            await history.rebuild_if_old()
        await history._database.check_in_place()
        assert contents(path) == before
    assert path.stat().st_mode & 0o777 == 0o600


async def test_reads_and_writes_go_on_meanwhile(old: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    copy = FileRebuild.copy
    has_begun, may_copy = threading.Event(), threading.Event()

    def copy_later(*arguments) -> None:
        has_begun.set()
        may_copy.wait()
        copy(*arguments)

    monkeypatch.setattr(FileRebuild, "copy", copy_later)
    async with sqlite(old) as history:
        rebuilding = asyncio.create_task(history.rebuild_if_old())
        await asyncio.to_thread(has_begun.wait)
        runs = []
        try:
            while len(runs) < 10 or not rebuilding.done():
                runs.append(run := ran("new", T0 + len(runs)))
                await history.write([run], [piece(run, 0, b"text")])
                assert (await history.read_output(*run.key)).data == b"text"
                if len(runs) == 5:
                    await history.delete("new", until=T0 + 1)
                    may_copy.set()
        finally:
            may_copy.set()
        await rebuilding
        assert await history.count(ExecutionQuery(job="new")) == len(runs) - 2
        assert {tail.data for tail in (await history.read_tails([e.key for e in runs[2:]], tail=9)).values()} == {
            b"text"
        }
        assert (await history.daily_counts(1, today="2023-11-14"))[0].success == len(runs)
    assert is_converted(old)


async def test_waits_for_another_program_to_close_the_file(old: Path) -> None:
    async with sqlite(old) as history:
        with closing(sqlite3.connect(old)) as other:
            other.execute("SELECT count(*) FROM runs").fetchall()
            with pytest.raises(HistoryError, match="another program"):
                await history.rebuild_if_old()
        await history.write([ran("new", T0)], [])
        assert not is_converted(old)
        await history.rebuild_if_old()
        assert await history.count(ExecutionQuery(job="new")) == 1
    assert is_converted(old)


KILLED = """
import asyncio, os, sys
from pathlib import Path
from dkronpy.storage.history.sqlite import database, history

async def main():
    opened = history.SqliteHistory(Path(sys.argv[1]))
    await opened.open()
    setattr(database if sys.argv[2] == "sync_directory" else database.FileRebuild, sys.argv[2], lambda *_: os._exit(9))
    await opened.rebuild_if_old()

asyncio.run(main())
"""


@pytest.mark.parametrize("step", ["copy", "finish", "sync_directory"])
async def test_survives_a_kill(old: Path, step: str) -> None:
    before = contents(old)
    process = await asyncio.create_subprocess_exec(sys.executable, "-c", KILLED, old, step)
    assert await process.wait() == 9
    async with sqlite(old) as history:
        assert is_converted(old) == (step == "sync_directory")
        await history.rebuild_if_old()
    assert is_converted(old)
    assert contents(old) == before
