"""Scripts, `env_file`, and the files through which the steps of a chain pass data."""

import base64
import json
import os
import pwd
import shutil
import sys
from pathlib import Path

import pytest
from msgspec.structs import replace

from dkronpy.core.model.runs.execution import ExecutionState
from dkronpy.core.model.runs.trial import trial_name
from dkronpy.runner.spool import spool_name
from tests.integration.runner.conftest import Agent, fifo, release
from tests.support.waiting import eventually

as_root = pytest.mark.skipif(os.geteuid() != 0, reason="only root can change users")
USERS = ["", pytest.param("nobody", marks=as_root)]


@pytest.mark.parametrize("su", USERS)
async def test_a_script_from_windows_gets_its_input_and_leaves_only_a_result(agent: Agent, su: str) -> None:
    lines = [
        "\ufeff#!/usr/bin/env bash",
        "set -euo pipefail",
        'echo "$0" $(stat -c %a "$0")',
        'cat >> "$RETURN_DATA_FILE"',
    ]
    config = {"script": "\r\n".join(lines), "su": su, "payload": base64.b64encode(b"file=a b.csv\n").decode()}
    ended = await agent.run(**config)
    assert (ended.exit_code, ended.data) == (0, '{"file":"a b.csv"}')
    path, mode = ended.tail.decode().split()
    assert mode == "500"
    await eventually(lambda: not Path(path).parent.exists())
    await eventually(lambda: not os.listdir(agent.spool / "files"))
    assert (await agent.run(**config)).tail == ended.tail  # uv keeps an environment for each path


async def test_python_finds_its_source(agent: Agent) -> None:
    script = f"""#!{sys.executable}
import multiprocessing
def divide(n):
    return 1 / n
if __name__ == "__main__":
    with multiprocessing.get_context("spawn").Pool(1) as pool:
        pool.map(divide, [0])
"""
    assert b"return 1 / n" in (await agent.run(script=script)).tail


@pytest.mark.parametrize("line", ["/usr/bin/env nosuch run", "/bin/nosuch"])
async def test_a_missing_interpreter_is_named(agent: Agent, line: str) -> None:
    ended = await agent.run(script=f"#!{line}\n")
    assert ended.exit_code == 127
    assert "interpreter" in ended.error
    assert "nosuch" in ended.error
    await eventually(lambda: not os.listdir(agent.spool / "files"))


async def test_a_killed_python_keeps_its_prints(agent: Agent, tmp_path: Path) -> None:
    ready = tmp_path / "ready"
    code = f"import os, time; print(42); os.mkdir('{ready}'); time.sleep(60)"
    key = await agent.start(f'exec {sys.executable} -c "{code}"')
    await eventually(ready.exists)
    await agent.runner.kill(key)
    assert (await agent.end(key)).tail.startswith(b"42\n")


async def test_files_and_results_outlive_runners(agent: Agent) -> None:
    script = f'read go < {fifo(agent)}; test -f "$0" && echo a=1 >> "$RETURN_DATA_FILE"'
    key = await agent.start(script=script, run_dir="true")
    await agent.kill_runner()
    (agent.spool / "files" / "orphan").touch()
    await agent.connect()
    assert (await agent.run(script="echo beside")).tail == b"beside\n"
    release(agent)
    assert (await agent.end(key)).data == '{"a":"1"}'
    await eventually(lambda: not os.listdir(agent.spool / "files"))
    await agent.kill_runner()
    await agent.connect()
    assert (await agent.end(key)).data == '{"a":"1"}'


async def test_forms_of_results(agent: Agent) -> None:
    for command, data, problem in [
        ("echo a=1; echo; echo 'b=x=#y'; echo a=2", '{"a":"2","b":"x=#y"}', ""),
        ("echo '{\"rows\": 5}'", '{"rows":5}', ""),
        ("echo", "", ""),
        ("echo a=1; echo oops", "", "line 2"),
        ("echo '{\"a=1'", "", "not kept"),
        ("printf 'a=\\0'", "", "NUL"),
        ("seq -f a=%g 9000", "", "8000 bytes"),
    ]:
        ended = await agent.run(f'({command}) >> "$RETURN_DATA_FILE"')
        assert (ended.state, ended.data, bool(ended.error)) == (ExecutionState.SUCCESS, data, bool(problem))
        assert problem in ended.error
    await eventually(lambda: not os.listdir(agent.spool / "files"))


@pytest.mark.parametrize("su", USERS)
async def test_parents_data_arrives_and_secrets_do_not_leave(agent: Agent, su: str) -> None:
    command = 'cat "$PARENTS_FILE"; echo "a=$PARENT_DATA_A $P" >> "$RETURN_DATA_FILE"'
    order = agent.order(command, su=su, env="P={{secret: p}}")
    order = replace(order, parents=b"{}", chain_env={"PARENT_DATA_A": "{{secret: p}}"}, secrets={"p": "hunter2"})
    await agent.runner.start([order])
    ended = await agent.end(order.key)
    assert (ended.tail, json.loads(ended.data)) == (b"{}", {"a": "{{secret: p}} ***"})


async def test_env_file_is_read_at_each_start_between_the_cluster_and_the_job(agent: Agent, tmp_path: Path) -> None:
    for value, encoding in (("one", "utf-8-sig"), ("two", "utf-8")):
        (tmp_path / ".env").write_text(f"A=${{A}}-{value}\r\nB=file\r\nC=file\r\n", encoding)
        order = agent.order("echo $A $B $C", cwd=str(tmp_path), env_file=".env", env="B=job")
        await agent.runner.start([replace(order, env={"A": "cluster"}, overrides={"C": "trigger"})])
        assert (await agent.end(order.key)).tail.decode() == f"cluster-{value} job trigger\n"


async def test_a_bad_env_file_starts_nothing(agent: Agent, tmp_path: Path) -> None:
    (tmp_path / "wrong").write_text("A=1\nB: hunter2\n")
    (tmp_path / "large").write_text("A=1\n" * 40_000)
    os.mkfifo(tmp_path / "hangs")
    for name, problem in {"wrong": "line 2", "none": "No such file", "large": "larger", "hangs": "within"}.items():
        ended = await agent.run("true", env_file=str(tmp_path / name), timeout="200ms" if name == "hangs" else "")
        assert (ended.state, ended.started) == (ExecutionState.FAILED, None)
        assert str(tmp_path / name) in ended.error
        assert problem in ended.error
        assert "hunter2" not in ended.error


@as_root
async def test_env_file_is_read_as_the_jobs_user(agent: Agent) -> None:
    (private := agent.spool / "env").write_text("A=1\n")
    assert "Permission denied" in (await agent.run("true", su="nobody", env_file=str(private))).error
    assert (await agent.run("true", su="nobody", env_file=os.devnull)).exit_code == 0


async def test_env_file_does_not_choose_the_directory(agent: Agent, tmp_path: Path) -> None:
    (tmp_path / "env").write_text(f"PWD={tmp_path}\n")
    assert b"/runs/job/" in (await agent.run("pwd", run_dir="true", env_file=str(tmp_path / "env"))).tail


async def test_a_trial_leaves_no_directory(agent: Agent) -> None:
    order = replace(agent.order(script="echo 1 > return_data.json", run_dir="true"), job=trial_name("job", "1"))
    await agent.runner.start([order])
    assert (await agent.end(order.key)).data == "1"
    await eventually(lambda: not os.listdir(agent.spool.parent / "runs"))


async def test_an_imported_command_keeps_pythons_buffer(agent: Agent) -> None:
    line = "echo $PYTHONUNBUFFERED"
    assert (await agent.run(line, clean_env="true")).tail == b"\n"
    assert (await agent.run(script=line, clean_env="true")).tail == b"1\n"
    assert (await agent.run(line, env="PYTHONUNBUFFERED=")).tail == b"\n"


async def test_su_to_the_agents_own_user_needs_no_temporary_directory(agent: Agent) -> None:
    ended = await agent.run("echo $RETURN_DATA_FILE", su=str(os.geteuid()))
    assert ended.tail.startswith(bytes(agent.spool))


async def test_a_run_whose_directory_was_cleaned_away_spares_the_next_runs(agent: Agent) -> None:
    first = await agent.start(script=f"touch {agent.spool}/began; read go < {fifo(agent, 'first')}")
    await eventually((agent.spool / "began").exists)
    (directory,) = (agent.spool / "files").glob("dkron-*")
    shutil.rmtree(directory)
    second = await agent.start(script=f'echo a=1 > "$RETURN_DATA_FILE"; read go < {fifo(agent)}')
    with (agent.spool / "fifo").open("w"):  # returns once the second has written its result
        release(agent, "first")
        await agent.end(first)
    assert (await agent.end(second)).data == '{"a":"1"}'


@pytest.mark.parametrize("su", USERS)
async def test_overlapping_runs_can_lock_their_script(agent: Agent, su: str) -> None:
    script = 'exec 9< "$0"; flock -n 9 || exit 7; echo locked; exec sleep 60'
    first = await agent.start(script=script, su=su)
    await eventually(lambda: agent.output(first))
    assert [(await agent.run(script=script, su=su)).exit_code for _ in range(2)] == [7, 7]
    directory = (agent.spool / "files" / spool_name(first)).resolve()
    await agent.runner.kill(first)
    await agent.end(first)
    await eventually(lambda: not directory.exists())


async def test_a_script_starts_while_the_files_of_its_last_run_are_deleted(agent: Agent) -> None:
    for _ in range(30):
        ended = await agent.run(script='test -f "$0" && echo a=1 > "$RETURN_DATA_FILE"')
        assert (ended.state, ended.data) == (ExecutionState.SUCCESS, '{"a":"1"}')
    await eventually(lambda: not os.listdir(agent.spool / "files"))


async def test_a_command_keeps_the_options_of_its_interpreter(agent: Agent) -> None:
    ended = await agent.run("#!/bin/bash -e\nfalse\necho went on")
    assert (ended.exit_code, ended.tail) == (1, b"")


async def test_a_stored_command_with_an_operator_starts_nothing(agent: Agent, tmp_path: Path) -> None:
    (data := tmp_path / "data").mkdir()
    ended = await agent.run(executor="shell", command=f"rm -rf {tmp_path}/cache && ls {data}")
    assert (ended.state, data.exists()) == (ExecutionState.FAILED, True)
    assert "shell to true" in ended.error


async def test_passwords_of_an_env_file_are_masked_also_by_the_next_runner(agent: Agent, tmp_path: Path) -> None:
    (file := tmp_path / "env").write_text("DB_PW='$hunter2'\nURL=pg://app:swordfish@db/shop\nMODE=production\n")
    key = await agent.start(f"echo $DB_PW $URL $MODE; read go < {fifo(agent)}; echo $DB_PW", env_file=str(file))
    await eventually(lambda: agent.output(key))
    await agent.kill_runner()
    await agent.connect()
    release(agent)
    await agent.end(key)
    assert agent.output(key) == b"*** pg://app:***@db/shop production\n***\n"


async def test_a_job_starts_in_its_users_home(agent: Agent) -> None:
    home = pwd.getpwuid(os.geteuid()).pw_dir
    home = home if os.path.isdir(home) else "/"  # noqa: ASYNC240
    assert (await agent.run("pwd; echo $PWD", su=str(os.geteuid()))).tail.decode().split() == [home, home]


async def test_no_job_starts_in_the_data_directory(agent: Agent, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("HOME", str(agent.spool.parent))
    await agent.runner.close()
    await agent.connect()
    assert (await agent.run("pwd")).tail == b"/\n"


@as_root
async def test_another_user_gets_none_of_the_agents_passwords(agent: Agent, monkeypatch: pytest.MonkeyPatch) -> None:
    for name, value in {"PGPASSWORD": "hunter2", "https_proxy": "http://me:hunter@2@proxy:1", "TZ": "UTC"}.items():
        monkeypatch.setenv(name, value)
    await agent.runner.close()
    await agent.connect()
    command = 'echo "$PWD [$PGPASSWORD] $https_proxy $TZ"'
    assert (await agent.run(command, su="nobody")).tail == b"/ [] http://proxy:1 UTC\n"
    assert b"[hunter2]" in (await agent.run(command)).tail
