"""Secrets reach the process or the request, and nothing that the runner writes."""

import asyncio
import base64
import hashlib
import os
import signal
from collections.abc import AsyncIterator
from pathlib import Path

import msgspec
import pytest
from aiohttp import web

from dkronpy.core.model.nodes.messages import ExecutionEnded, ExecutionStarted, OutputGrew
from dkronpy.core.model.runs.execution import ExecutionKey, ExecutionState
from dkronpy.core.values.masked_data import mark_masks
from tests.integration.runner.conftest import Agent, fifo, release
from tests.support.outside.raw_server import raw_server, stall

SECRET = "hunter2,B=\"'x"
DIGEST = hashlib.sha256(SECRET.encode()).hexdigest()


async def start(agent: Agent, command: str = "", /, given: dict[str, str] | None = None, **config: str) -> ExecutionKey:
    """Start an execution with secrets. `given` comes with its trigger."""
    order = msgspec.structs.replace(
        agent.order(command, **config), overrides=given or {}, secrets={"db": SECRET, "pin": "123"}
    )
    assert await agent.runner.start([order]) == {}
    await agent.until(lambda: agent.heard(ExecutionStarted, order.key) or agent.heard(ExecutionEnded, order.key))
    return order.key


def holders(agent: Agent) -> list[Path]:
    """Return the files of the node that contain the secret."""
    files = [path for path in agent.spool.parent.rglob("*") if path.is_file()]
    assert agent.spool / "journal" in files
    return [path for path in files if b"hunter2" in path.read_bytes()]


async def test_a_command_gets_secrets_and_its_output_hides_them(agent: Agent):
    command = (
        """printf %s "$A" | sha256sum; printf %s "$C" | sha256sum; echo $PIN "$A" $DKRON_RUN_KEY; printf %s "$C" """
    )
    env = """{"A": "{{secret: db}}", "PIN": "{{secret: pin}}"}"""
    ended = await agent.end(await start(agent, command, given={"C": "{{ secret:db }}"}, env=env))
    assert ended.tail.decode() == f"{DIGEST}  -\n" * 2 + "123 *** ***\n***"
    assert (ended.size, ended.sha256) == (len(ended.tail), hashlib.sha256(ended.tail).hexdigest())
    assert holders(agent) == []


async def test_no_file_of_the_run_has_a_secret_that_the_job_did_not_write(agent: Agent):
    command = """echo "$A"; printf '"%s"' $A > return_data.json; head -n 1 output.txt"""
    config = {"env": "A={{secret: db}}x", "run_dir": "true", "output_file": "true"}
    order = msgspec.structs.replace(agent.order(command, **config), secrets={"db": "hunter2"})
    assert await agent.runner.start([order]) == {}
    ended = await agent.end(order.key)
    assert (ended.tail, ended.data) == (b"***x\n***x\n", mark_masks('"***x"'))
    assert [path.name for path in holders(agent)] == ["return_data.json"]
    os.kill(agent.runner.pid, signal.SIGKILL)
    await agent.lost.wait()
    await agent.connect()
    assert agent.status(order.key).ended == ended


async def test_returned_data_and_the_reason_why_it_is_not_kept_hide_secrets(agent: Agent):
    returned = {"printf '{\"pin\": %s}' $A": ('{"pin":"***"}', ""), 'echo "!!bool $A"': ("", "type ('***')")}
    for command, (data, problem) in returned.items():
        config = {"env": "A={{secret: db}}", "run_dir": "true"}
        order = msgspec.structs.replace(agent.order(f"{command} > return_data.yaml", **config), secrets={"db": "12345"})
        assert await agent.runner.start([order]) == {}
        ended = await agent.end(order.key)
        assert (ended.data, problem in ended.error) == (mark_masks(data), True)


async def test_output_is_complete_if_a_secret_has_so_many_lines_that_masking_outlasts_the_job(agent: Agent):
    secret = "\n".join(map(str, range(1000, 2000)))
    order = agent.order('echo "$A"; seq 2000 9999; echo "$A"', env="A={{secret: db}}")
    assert await agent.runner.start([msgspec.structs.replace(order, secrets={"db": secret})]) == {}
    ended = await agent.end(order.key)
    shown = "***\n" * 1000 + "".join(f"{number}\n" for number in range(2000, 10_000)) + "***\n" * 1000
    assert (ended.state, ended.sha256) == (ExecutionState.SUCCESS, hashlib.sha256(shown.encode()).hexdigest())


async def test_the_next_runner_masks_secrets_too(agent: Agent):
    command = f'echo "$A"; read wait < {fifo(agent)}; echo "again $A"'
    key = await start(agent, command, env="A={{secret: db}}")
    await agent.until(lambda: agent.heard(OutputGrew, key))
    os.kill(agent.runner.pid, signal.SIGKILL)
    await agent.lost.wait()
    await agent.connect()
    release(agent)
    assert (await agent.end(key)).tail == b"***\nagain ***\n" or agent.output(key).startswith(b"***\nagain ***\n")
    assert holders(agent) == []


@pytest.mark.parametrize("variable", ["", r"""DKRON_RUN_KEY="$(printf '\377')" """])
async def test_output_is_left_out_if_the_next_runner_can_not_mask_it(agent: Agent, variable: str):
    command = f"""exec env -i A="$A" {variable} sh -c 'echo ready; read wait < {fifo(agent)}; echo "$A"' """
    key = await start(agent, command, env="A={{secret: db}}")
    await agent.until(lambda: agent.heard(OutputGrew, key))  # the process has its new environment
    await agent.kill_runner()
    await agent.connect()
    release(agent)
    await agent.end(key)
    assert b"hunter2" not in agent.output(key)
    assert b"left out" in agent.output(key)


@pytest.fixture
async def url() -> AsyncIterator[str]:
    async def answer(request: web.Request) -> web.Response:
        text = request.headers["Authorization"] + await request.text()
        return web.Response(text=f"{hashlib.sha256(text.encode()).hexdigest()} {text}")

    async def echo(request: web.Request) -> web.Response:
        login = base64.b64decode(request.headers.get("Authorization", "").removeprefix("Basic ")).decode()
        return web.Response(text=f"{login == f'ann:{SECRET}'} {request.query.get('t') == SECRET} {request.raw_path}")

    application = web.Application()
    application.router.add_post("/", answer)
    application.router.add_get("/{path:.*}", echo)
    runner = web.AppRunner(application)
    await runner.setup()
    await web.TCPSite(runner, "127.0.0.1", 0).start()
    yield f"http://127.0.0.1:{runner.addresses[0][1]}"
    await runner.cleanup()


async def test_a_request_gets_secrets_in_its_headers_and_body(agent: Agent, url: str):
    headers, body = '["Authorization: Bearer {{secret: db}}"]', "pw={{secret: db}}&pin={{secret: pin}}"
    sent = f"Bearer {SECRET}pw={SECRET}&pin=123"
    config = {"executor": "http", "method": "POST", "url": url, "headers": headers, "body": body}
    ended = await agent.end(await start(agent, **config))
    digest = hashlib.sha256(sent.encode()).hexdigest()
    assert (ended.state, ended.tail.decode()) == (ExecutionState.SUCCESS, f"{digest} Bearer ***pw=***&pin=123")
    assert holders(agent) == []


async def test_a_url_gets_secrets_and_no_answer_or_error_shows_them(agent: Agent, url: str):
    async def get(written: str, secret: str = SECRET) -> ExecutionEnded:
        order = agent.order("", executor="http", method="GET", url=written, timeout="30s")
        assert await agent.runner.start([msgspec.structs.replace(order, secrets={"db": secret})]) == {}
        return await agent.end(order.key)

    ended = await get(url.replace("//", "//ann:{{secret: db}}@") + "/{{secret: db}}?t={{secret: db}}")
    assert (ended.state, ended.tail) == (ExecutionState.SUCCESS, b"True True /***?t=***")
    ended = await get("{{secret: db}}", f"{url}/hooks/hunter2?t=1\n")
    assert (ended.state, ended.tail) == (ExecutionState.SUCCESS, b"False False ***")
    ended = await get(url.replace("http:", "https:") + "/{{secret: db}}", "hunter2" * 30)
    assert (ended.state, "/{{secret: db}}: no TLS" in ended.error, "hunter2" in str(ended)) == (
        ExecutionState.FAILED,
        True,
        False,
    )
    ended = await get("{{secret: db}}", "hunter2")
    assert (ended.state, "dkron secret set db" in ended.error, "hunter2" in str(ended)) == (
        ExecutionState.FAILED,
        True,
        False,
    )
    assert holders(agent) == []


async def test_a_url_that_an_earlier_release_has_stored_gets_no_secret(agent: Agent, url: str):
    """Nobody has checked whether its author may use the secret."""
    ended = await agent.end(await start(agent, executor="http", method="GET", url=url + "/{{secret:db}}"))
    assert ended.tail == b"False False /%7B%7Bsecret:db%7D%7D"


async def test_a_placeholder_without_a_value_is_never_used_as_it_is(agent: Agent):
    ended = await agent.run("echo $A", env="A={{secret: db}}")
    assert (ended.state, ended.started) == (ExecutionState.FAILED, None)
    assert "db" in ended.error


@pytest.mark.parametrize("ending", ["kill", "timeout", "disconnect"])
async def test_a_response_that_breaks_off_in_a_secret_shows_no_part_of_it(agent: Agent, ending: str):
    answer = b"HTTP/1.1 200 OK\r\nContent-Length: 99\r\n\r\npw=" + SECRET[:-1].encode()
    hang_up = asyncio.Event()

    async def wait(*_: object) -> None:
        await hang_up.wait()

    async with raw_server(answer, wait if ending == "disconnect" else stall) as server:
        timeout = "2s" if ending == "timeout" else "1m"
        key = await start(agent, executor="http", method="GET", url=f"http://{server.address}/", timeout=timeout)
        await agent.until(lambda: agent.heard(OutputGrew, key))
        hang_up.set()
        if ending == "kill":
            assert await agent.runner.kill(key)
        ended = await agent.end(key)
    assert ended.tail.startswith(b"pw=***\ndkron: ")
    assert holders(agent) == []


@pytest.mark.parametrize("ending", ["sleep 60", "kill -9 $$", "exit 137", "sleep 5 &"])
async def test_a_command_that_ends_early_in_a_secret_shows_no_part_of_it(agent: Agent, ending: str):
    key = await start(agent, f'printf pw=%.9s "$A"; {ending}', env="A={{secret: db}}", timeout="2s")
    assert (await agent.end(key)).tail.splitlines()[0] == b"pw=***"
    assert holders(agent) == []


async def test_a_successful_command_keeps_an_ending_that_only_resembles_a_secret(agent: Agent):
    assert (await agent.end(await start(agent, "printf hunter"))).tail == b"hunter"


async def test_the_next_runner_hides_the_rest_of_a_secret_that_the_dead_one_had_begun_to_read(agent: Agent):
    command = f'printf pw=%.3s "$A"; read wait < {fifo(agent)}; echo "${{A#???}}."'
    key = await start(agent, command, env="""{"A": "{{secret: db}}"}""")
    await agent.until(lambda: agent.heard(OutputGrew, key))
    await agent.kill_runner()
    await agent.connect()
    release(agent)
    assert (await agent.end(key)).tail.splitlines()[0] == b"pw=."
