"""Variables, files and added masks, with a real runner."""

import json
import os

import pytest
from msgspec.structs import replace

from tests.support.waiting import eventually

HOME = os.path.realpath(os.path.expanduser("~"))


async def run(agent, order, **fields):
    order = replace(order, **fields)
    await agent.runner.start([order])
    return await agent.end(order.key), agent.output(order.key).decode()


async def test_a_trigger_can_not_move_a_call_to_another_host(agent):
    order = agent.order(executor="http", method="GET", url="{{var: API}}/a")
    ended, _ = await run(agent, order, env={"API": "http://127.0.0.1:1"}, overrides={"API": "http://127.0.0.1:2"})
    assert "can't choose a host" in ended.error


async def test_env_has_variables_and_masked_files(agent, tmp_path):
    key = tmp_path / "the key"
    key.write_bytes(b"hunter22 {{var: V}}\r\n")
    env = {"PATH": "{{var: PATH}}:/opt", "PW": f"{{{{file: {key}}}}}", "A": "{{var: V}}", "B": "{{var: A}}{{var: B}}!"}
    order = agent.order('echo "$PATH"; echo "$PW ${#PW} $B $V"', env=json.dumps(env))
    _, output = await run(agent, order, overrides={"V": "{{secret: s}}"}, secrets={"s": "swordfish"})
    assert output == f"{os.environ['PATH']}:/opt\n*** 19 {{{{secret: s}}}}! ***\n"
    key.unlink()
    ended, _ = await run(agent, agent.order("true", env=json.dumps(env)))
    assert ended.error.startswith(f"env: {key}: the job's user can't read it")


@pytest.mark.parametrize("cwd", ["~", "~/", "$HOME", "${HOME}/."])
async def test_cwd_may_begin_with_the_home(agent, cwd):
    assert (await run(agent, agent.order("pwd -P", cwd=cwd)))[1] == f"{HOME}\n"


@pytest.mark.parametrize("is_on_node", [False, True])
async def test_a_script_has_a_value_masked(agent, tmp_path, is_on_node):
    text = 'echo before; T=hunter22; echo "::add-mask::$T"; echo "a $T b"; echo "t=$T" >> "$RETURN_DATA_FILE"'
    (tmp_path / "script").write_text(text)
    ended, output = await run(agent, agent.order(f". {tmp_path}/script" if is_on_node else text))
    assert output == "before\n::add-mask::***\na *** b\n"
    assert json.loads(ended.data) == {"t": "***"}


async def test_the_next_runner_shows_nothing_that_it_can_not_mask(agent, tmp_path):
    wait = f"until [ -e {tmp_path}/go ]; do sleep 0.02; done"
    key = await agent.start(f"echo ::add-mask::hunter22; echo ready; {wait}; echo hunter22")
    await eventually(lambda: b"ready" in agent.output(key))
    await agent.kill_runner()
    await agent.connect()
    (tmp_path / "go").touch()
    await agent.end(key)
    assert b"hunter22" not in agent.output(key)
    assert b"further output is left out" in agent.output(key)
