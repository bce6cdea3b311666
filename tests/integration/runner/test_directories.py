"""Executions with their own directory: working directory, environment and return data."""

import asyncio
import os
import pwd
import time

import pytest

from dkronpy.core.model.nodes.messages import Dispatch, ExecutionEnded, ExecutionStarted
from dkronpy.core.model.runs.execution import ExecutionState
from dkronpy.runner.directories import MAX_DIRECTORIES_PER_JOB
from tests.integration.runner.conftest import Agent

root = pytest.mark.skipif(os.geteuid() != 0, reason="only root can become another user")


def order(
    command: str, job: str = "dir", group: int = 5, trigger: dict[str, str] | None = None, **config: str
) -> Dispatch:
    config = {"command": command, "shell": "true", "clean_env": "true", "run_dir": "true"} | config
    return Dispatch(job, group, 1, "n/1", "shell", config, {"JOB_NAME": "My Job"}, trigger or {})


async def ended(agent: Agent, spec: Dispatch) -> ExecutionEnded:
    assert await agent.runner.start([spec]) == {}
    return await agent.end(spec.key)


async def test_a_run_has_its_own_directory_and_a_clean_environment(agent: Agent):
    before = time.time()
    run = await ended(agent, order("pwd; env", append_run="true", jenkins_env="true"))
    where, *lines = run.tail.decode().splitlines()
    env = dict(line.split("=", 1) for line in lines)
    data = agent.spool.parent
    assert where == env["RUN_DIR"] == env["PWD"] == env["WORKSPACE"] == str(data / "runs/dir/5-1-n%2F1")
    assert not os.path.exists(where), "an empty directory should be deleted"  # noqa: ASYNC240
    assert before <= float(env.pop("START_TIME")) <= time.time()
    me = pwd.getpwuid(os.getuid())
    assert {k: env[k] for k in ("HOME", "LOGNAME", "PATH")} == {
        "HOME": me.pw_dir,
        "LOGNAME": me.pw_name,
        "PATH": os.environ["PATH"],
    }
    assert (env["JOB_DIR"], env["DATA_DIR"]) == (str(data / "runs/dir"), str(data))
    assert (env["BUILD_ID"], env["BUILD_URL"], env["NODE_NAME"]) == (
        "5-1-n/1",
        f"file://{where.replace('%', '%25')}/",
        "n/1",
    )
    assert env["BUILD_TAG"] == "dsari-My Job-5-1-n/1"
    assert set(env) - {"SHLVL", "_", "OLDPWD", "DKRON_RUN"} == {
        *("RETURN_DATA_FILE", "RETURN_FILES_DIR"),
        *("CI", "PWD", "RUN_DIR", "JOB_DIR", "DATA_DIR", "JOB_NAME", "HOME", "LOGNAME", "PATH"),
        *("BUILD_NUMBER", "BUILD_ID", "BUILD_URL", "BUILD_TAG", "NODE_NAME", "JENKINS_URL", "EXECUTOR_NUMBER"),
        "WORKSPACE",
    }


async def test_append_run_adds_the_job_and_the_execution_to_the_command(agent: Agent):
    run = await ended(agent, order("/bin/echo 'a b' c", shell="", append_run="true"))
    assert run.tail == b"a b c My Job 5-1-n/1\n"


async def test_the_last_source_of_pwd_sets_the_working_directory(agent: Agent):
    script = 'pwd; echo "$PWD $X"'
    job = '{"PWD": "/usr", "X": "a,B=c"}'
    assert (await ended(agent, order(script, group=1, env=job))).tail == b"/usr\n/usr a,B=c\n"
    assert (await ended(agent, order(script, group=2, env=job, trigger={"PWD": "/etc"}))).tail == b"/etc\n/etc a,B=c\n"
    assert (await ended(agent, order(script, group=3, env=job, cwd="/bin/.."))).tail.endswith(b" a,B=c\n")
    nowhere = await ended(agent, order('pwd; [ "$(pwd)" = "$PWD" ]', group=4, trigger={"PWD": "/no/such"}))
    assert nowhere.tail.endswith(b"/runs/dir/4-1-n%2F1\n")
    assert nowhere.state is ExecutionState.SUCCESS


RETURNED = [
    ("echo '{\"rows\": 5}' > return_data.json; echo a: 1 > return_data.yaml", '{"rows":5}', ""),
    ("echo 'rows: [1, 2]' > return_data.yaml", '{"rows":[1,2]}', ""),
    ("echo '{' > return_data.json", "", "truncated"),
    ("printf 'a: 1\\na: 2' > return_data.yaml", "", "line 2, column 1"),
    ("head -c 9000 /dev/zero > return_data.json", "", "8000 bytes"),
    ("ln -s /etc/passwd return_data.json", "", "Too many levels"),
    ("mkfifo return_data.json", "", "regular file"),
    ("mkdir return_data.json", "", "regular file"),
    ("printf '\\377' > return_data.json", "", "return_data.json is not kept"),
    ("chmod 000 . && cd / && rmdir $RUN_DIR", "", ""),
]


async def test_return_data(agent: Agent):
    for group, (script, data, problem) in enumerate(RETURNED, 1):
        run = await ended(agent, order(script, group=group))
        assert (run.state, run.data) == (ExecutionState.SUCCESS, data), script
        assert problem in run.error
        assert bool(run.error) == bool(problem)


async def test_return_data_survives_the_runner(agent: Agent):
    run = await ended(agent, order("echo '[1]' > return_data.json"))
    await agent.kill_runner()
    await agent.connect()
    assert agent.status(run.key).ended == run


async def test_only_the_newest_and_used_directories_are_kept(agent: Agent):
    runs = agent.spool.parent / "runs/dir"
    old = order("touch x; sleep 60", group=3)
    assert await agent.runner.start([old]) == {}
    await agent.until(lambda: agent.heard(ExecutionStarted, old.key))
    for number in range(100, 100 + MAX_DIRECTORIES_PER_JOB):
        (runs / f"{number}-1-n").mkdir()
        (runs / f"{number}-1-n" / "file").touch()
    (runs / "99-1-n" / "deep").mkdir(parents=True)
    await ended(agent, order("touch x", group=10**18))
    until = asyncio.get_running_loop().time() + 20
    while (runs / "100-1-n").exists() or (runs / "99-1-n").exists():
        assert asyncio.get_running_loop().time() < until
        await asyncio.sleep(0.02)
    assert len(os.listdir(runs)) == MAX_DIRECTORIES_PER_JOB + 1
    assert (runs / "3-1-n%2F1" / "x").exists()
    await agent.runner.kill(old.key, force=True)


async def test_a_script_finds_every_line_that_it_has_written(agent: Agent):
    """As in dsari, where the file is the script's standard output."""
    read = "echo $i; [ $(tail -n 1 output.txt) = $i ] || exit $i"
    specs = [order(f"i=1; {read}; sleep 1; i=2; {read}", group=group, output_file="true") for group in range(1, 31)]
    assert await agent.runner.start(specs) == {}
    assert [(await agent.end(spec.key)).exit_code for spec in specs] == [0] * 30


async def test_a_run_finds_its_output_and_that_of_earlier_runs(agent: Agent):
    script = "echo one; grep one $RUN_DIR/output.txt; exit 3"
    run = await ended(agent, order(script, output_file="true"))
    assert (run.exit_code, run.tail) == (3, b"one\none\n")
    await agent.runner.ack([run.key])
    previous = order("cat $JOB_DIR/5-1-n%2F1/output.txt", group=6, output_file="true")
    assert (await ended(agent, previous)).tail == run.tail
    missing = await ended(agent, order("no-such-command", group=7, shell="", output_file="true"))
    assert missing.exit_code == 127
    assert (agent.spool.parent / "runs/dir/7-1-n%2F1/output.txt").read_bytes() == missing.tail


async def test_the_output_file_is_whole_after_agents_and_runners_have_died(agent: Agent):
    script = "for i in $(seq 400); do echo $i; sleep 0.005; done"
    spec = order(script, output_file="true")
    file = agent.spool.parent / "runs/dir/5-1-n%2F1/output.txt"
    assert await agent.runner.start([spec]) == {}
    for count in (10, 100, 200):
        await agent.until(lambda count=count: file.exists() and file.read_bytes().count(b"\n") > count)
        await agent.kill_runner()
        await agent.connect()
    run = await agent.end(spec.key)
    text = file.read_text()
    assert text.startswith("".join(f"{number}\n" for number in range(1, 401)))
    assert len(text) == run.size


@root
async def test_another_user_can_read_the_output_but_not_change_it(agent: Agent):
    first = await ended(agent, order("echo a; head -n 1 output.txt", su="nobody", output_file="true"))
    assert first.tail == b"a\na\n"
    script = "cat ../5-1-n%2F1/output.txt; echo b >> output.txt || echo no"
    second = await ended(agent, order(script, group=6, su="nobody", output_file="true"))
    assert second.tail.startswith(first.tail)
    assert second.tail.endswith(b"no\n")


@root
async def test_the_directory_belongs_to_the_user_of_the_job(agent: Agent):
    run = await ended(agent, order("stat -c %U .; echo 1 > return_data.json", su="nobody"))
    assert (run.tail, run.data) == (b"nobody\n", "1")
