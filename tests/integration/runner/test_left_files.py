"""The runner packs the files that a job leaves, and hands it those of its parents."""

import hashlib
import os

import pytest
from msgspec.structs import replace

from dkronpy.core.model.runs import files
from dkronpy.core.model.runs.execution import ExecutionState, tells_of_lost_data
from dkronpy.core.model.runs.node_results import Archive
from dkronpy.runner.archives import archive_path, inbox_path
from dkronpy.runner.spool import spool_name
from tests.integration.runner.conftest import Agent, fifo, release
from tests.integration.runner.test_scripts import USERS, as_root
from tests.support.waiting import eventually


async def read(agent: Agent, ended) -> tuple[bytes, list[files.FileEntry]]:
    data = archive_path(agent.spool, spool_name(ended.key)).read_bytes()

    async def read_range(start, end):
        return data[start:end]

    return data, await files.read_index(read_range, ended.files_size)


async def unpack(agent: Agent, ended) -> dict[str, bytes]:
    data, entries = await read(agent, ended)
    located = files.locate_files(entries)
    contents = {name: data[start : start + entry.size] for name, (entry, start) in located.items()}
    assert [entry.sha256 for entry, _ in located.values()] == [
        hashlib.sha256(one).hexdigest() for one in contents.values()
    ]
    return contents


@pytest.mark.parametrize("su", USERS)
async def test_files_arrive_and_leave_and_nothing_stays_behind(agent: Agent, su: str) -> None:
    command = 'echo $RETURN_FILES_DIR; mv "$PARENT_FILES_DIR"/* "$RETURN_FILES_DIR"; touch "$RETURN_FILES_DIR/ü 0"'
    order = replace(agent.order(command, su=su), parents=b"{}", parent_files=(("up", Archive(1, 1, "n", 9)),))
    (inbox := inbox_path(agent.spool, spool_name(order.key)) / "deep").mkdir(parents=True)
    (inbox / "a.csv").write_bytes(b"rows")
    await agent.runner.start([order])
    ended = await agent.end(order.key)
    assert (ended.state, await unpack(agent, ended)) == (ExecutionState.SUCCESS, {"deep/a.csv": b"rows", "ü 0": b""})
    await agent.runner.ack([order.key])
    await eventually(
        lambda: not [path for name in ("files", "archives", "inbox") for path in (agent.spool / name).iterdir()]
    )
    await eventually(lambda: not os.path.lexists(ended.tail.strip()))


async def test_modes_names_and_links_are_kept(agent: Agent) -> None:
    name = "売上\u30001月\u00a0.csv"
    make = (
        f"umask 22; mkdir -m 700 d; echo a > d/{name}; ln d/* copy; ln -s $PWD/d/* latest; ln -s . self; chmod +x copy"
    )
    ended = await agent.run(f'cd "$RETURN_FILES_DIR"; {make}')
    assert await unpack(agent, ended) == dict.fromkeys(["copy", f"d/{name}", "latest"], b"a\n")
    assert [(entry.modes, entry.mode, entry.link) for entry in (await read(agent, ended))[1]] == [
        ((0o755,), 0o755, ""),
        ((0o700, 0o755), 0o700, ""),
        ((0o777,), 0o777, f"d/{name}"),
        ((0o777,), 0o777, "."),
    ]


@pytest.mark.parametrize("su", USERS)
async def test_a_copy_of_the_parents_directory_is_not_private_but_the_original_is(agent: Agent, su: str) -> None:
    order = agent.order('cd "$PARENT_FILES_DIR"; stat -c %a . ..; readlink gone', su=su)
    order = replace(order, parents=b"{}", parent_files=(("up", Archive(1, 1, "n", 9)),))
    (inbox := inbox_path(agent.spool, spool_name(order.key))).mkdir(0o700, parents=True)
    (inbox / "gone").symlink_to("nowhere")
    await agent.runner.start([order])
    assert (await agent.end(order.key)).tail.split() == [b"755", b"700", b"nowhere"]


async def test_a_step_does_not_start_if_its_files_have_vanished(agent: Agent) -> None:
    order = replace(agent.order("echo started"), parents=b"{}", parent_files=(("up", Archive(1, 1, "n", 9)),))
    await agent.runner.start([order])
    ended = await agent.end(order.key)
    assert (ended.state, ended.started) == (ExecutionState.FAILED, None)


async def test_what_is_no_plain_file_or_too_much_is_refused(agent: Agent) -> None:
    (outside := agent.spool.parent / "outside").write_text("not the job's")
    for command, problem in [
        (f"ln -s {outside} a", "'a' is a link"),
        (f"mkdir d; ln -s {outside.parent} d/up", "'d/up' is a link"),
        (f"ln {outside} a", "hard link"),
        ("mkfifo a", "pipe"),
        (f'cd /; rmdir "$RETURN_FILES_DIR"; ln -s {outside.parent} "$RETURN_FILES_DIR"', "is a link"),
        ("touch 'a\nb'", "no valid name"),
        ("touch $(printf '\\377')", "no valid name"),
        ("seq 1001 | xargs touch", "1000"),
        ("head -c 1024 /dev/zero > a; echo > b", "files_limit of 1KB"),
    ]:
        ended = await agent.run(f'cd "$RETURN_FILES_DIR"; {command}', files_limit="1KB")
        assert (ended.state, ended.files_size, tells_of_lost_data(ended.error)) == (ExecutionState.SUCCESS, 0, True)
        assert problem.lower() in ended.error.lower()
    assert (await agent.run('head -c 1024 /dev/zero > "$RETURN_FILES_DIR/a"', files_limit="1KB")).files_size > 1024
    await eventually(lambda: not os.listdir(agent.spool / "files"))
    assert outside.read_text() == "not the job's"


@as_root
async def test_a_user_cannot_have_the_runner_read_what_they_cannot(agent: Agent) -> None:
    key = await agent.start("echo $RETURN_FILES_DIR; until ls $RETURN_FILES_DIR/a; do sleep 0.05; done", su="nobody")
    await eventually(lambda: agent.output(key))
    os.close(os.open(agent.output(key).split()[0] + b"/a", os.O_CREAT, 0o600))
    assert "another user" in (await agent.end(key)).error


async def test_files_outlive_runners(agent: Agent) -> None:
    key = await agent.start(f'echo a > "$RETURN_FILES_DIR/a"; read go < {fifo(agent)}')
    await agent.kill_runner()
    await agent.connect()
    release(agent)
    await agent.end(key)
    await agent.kill_runner()
    await agent.connect()
    assert await unpack(agent, agent.status(key).ended) == {"a": b"a\n"}


@pytest.mark.parametrize("is_named", [True, False])
async def test_a_process_that_is_left_behind_puts_no_file_into_the_next_run(agent: Agent, is_named: bool) -> None:
    go, done = fifo(agent, "go"), fifo(agent, "done")
    late = f"sh -c 'read go < {go}; echo > late.csv; echo > {done}' > /dev/null 2>&1 &"
    (script := agent.spool.parent / "script").write_text(f'cd "$RETURN_FILES_DIR"; {late}')
    await agent.run(f'cd "$RETURN_FILES_DIR"; setsid {late}' if is_named else f"sh {script}")
    ended = await agent.run(f"echo > {go}; read done < {done}")
    assert (ended.state, ended.files_size) == (ExecutionState.SUCCESS, 0)
