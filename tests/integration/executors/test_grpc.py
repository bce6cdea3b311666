"""The executor `grpc`, with a server by grpcio."""

import asyncio
import re
import subprocess
import sys

import grpc
import msgspec
import pytest

from dkronpy.core.model.nodes.messages import Dispatch
from dkronpy.executors import Failed
from tests.support.certificates import make_certificates
from tests.support.executors.grpc_server import HOST, grpc_server


@pytest.fixture
def shop():
    with grpc_server() as shop:
        yield shop


async def test_a_call_as_dkron_writes_it(shop, run):
    body = '{"id": "a", "dueAt": "2026-01-01T00:00:00Z"}'
    config = {"url": f"{shop.address}/shop.Orders/Ship", "body": body, "timeout": "30", "expectCode": "0"}
    headers = '["Content-Type: application/json", "Authorization: Bearer x, y", "trace-bin: aGk="]'
    assert await run("grpc", **config, headers=headers) == body + "\n"
    assert shop.orders[0].due_at.seconds == 1767225600
    assert shop.metadata["authorization"] == "Bearer x, y"
    assert shop.metadata["trace-bin"] == b"hi"


async def test_a_call_without_a_body(shop, run):
    assert await run("grpc", url=f"{shop.address}/shop.Orders.Ship") == "{}\n"


async def test_each_response_of_a_stream_is_printed(shop, run):
    config = {"url": f"{shop.address}/shop.Orders/Track", "body": '{"id": "a"}'}
    assert await run("grpc", **config, expectBody='"id": "deliver') == '{"id": "a"}\n{"id": "delivered"}\n'


async def test_older_servers(run):
    with grpc_server(reflection="v1alpha") as shop:
        assert await run("grpc", url=f"{shop.address}/shop.Orders/Ship") == "{}\n"


async def test_an_expected_status(shop, run):
    shop.status = grpc.StatusCode.NOT_FOUND
    url = f"{shop.address}/shop.Orders/Ship"
    assert await run("grpc", url=url, expectCode="5") == ""
    with pytest.raises(Failed, match=r"NOT_FOUND \(5\).* 0: no such order$"):
        await run("grpc", url=url)


@pytest.mark.parametrize(
    ("method", "config", "message"),
    [
        ("shop.Orders/Ship", {"expectBody": "^x"}, r"match '^x'"),
        ("shop.Orders/Ship", {"body": '{"ID": 1}'}, 'body: Message type "shop.Order" has no field named "ID"'),
        ("shop.Orders/Send", {}, "Ship, Track"),
        ("shop.Lost/Ship", {}, "Symbol not found: shop.Lost"),
    ],
)
async def test_what_does_not_fit(shop, run, method, config, message):
    with pytest.raises(Failed) as problem:
        await run("grpc", url=f"{shop.address}/{method}", **config)
    assert message in str(problem.value)


async def test_a_server_without_reflection(run):
    with grpc_server(reflection="") as shop, pytest.raises(Failed) as problem:
        await run("grpc", url=f"{shop.address}/shop.Orders/Ship")
    assert re.search(f"{shop.address}.*no reflection", str(problem.value))


async def test_no_connection(run, closed_port):
    with pytest.raises(Failed, match=f"^no connection to {HOST}:{closed_port}: .*Connection refused"):
        await run("grpc", url=f"{HOST}:{closed_port}/shop.Orders/Ship")


async def test_no_answer(shop, run):
    shop.hanging.clear()
    with pytest.raises(Failed, match=r"500ms.*may have"):
        await run("grpc", url=f"{shop.address}/shop.Orders/Ship", timeout="500ms")
    assert len(shop.orders) == 1


async def test_a_run_that_is_stopped(shop, run):
    shop.hanging.clear()
    output = await run("grpc", lambda: shop.orders, url=f"{shop.address}/shop.Orders/Ship")
    assert re.fullmatch(r"dkron: not confirmed.*may have.*\n", output)


async def test_a_server_that_ends_during_the_call(shop, run):
    shop.hanging.clear()
    call = asyncio.create_task(run("grpc", url=f"{shop.address}/shop.Orders/Ship"))
    while not shop.orders:  # noqa: ASYNC110
        await asyncio.sleep(0.01)
    shop.stop()
    with pytest.raises(Failed, match=r"UNAVAILABLE \(14\).*may have"):
        await call


async def test_tls(run, tmp_path):
    """The server wants a certificate of its clients."""
    make_certificates(tmp_path)
    authorities, certificate, key = ((tmp_path / name).read_bytes() for name in ("ca.pem", "server.pem", "server.key"))
    credentials = grpc.ssl_server_credentials([(key, certificate)], authorities, require_client_auth=True)
    trusted = {"tlsEnable": "true", "tlsRootCAsFile": str(tmp_path / "ca.pem")}
    client = {"tlsCertificateFile": str(tmp_path / "client.pem"), "tlsCertificateKeyFile": str(tmp_path / "client.key")}
    with grpc_server(credentials=credentials) as shop:
        url = f"{shop.address}/shop.Orders/Ship"
        assert await run("grpc", url=url, **trusted, **client) == "{}\n"
        for config, reason in (
            ({}, "Socket closed"),
            (trusted, "Socket closed"),
            ({"tlsEnable": "true", **client}, r".*CERTIFICATE_VERIFY_FAILED"),
        ):
            with pytest.raises(Failed, match=f"^no connection to {shop.address}: {reason}"):
                await run("grpc", url=url, **config)
        with pytest.raises(Failed, match=r"TLS.*No such file"):
            await run("grpc", url=url, tlsEnable="true", tlsRootCAsFile=str(tmp_path / "none"))


def test_metadata_from_a_secret_and_from_the_trace(shop):
    config = {"url": f"{shop.address}/shop.Orders/Ship", "headers": '["Authorization: Bearer {{secret: key}}"]'}
    order = Dispatch("j", 1, 1, "n", "grpc", config, secrets={"key": "x,y\n"}, chain_env={"TRACEPARENT": "00-ab"})
    command = [sys.executable, "-m", "dkronpy.executors", "grpc"]
    done = subprocess.run(command, input=msgspec.msgpack.encode(order), capture_output=True)
    assert (done.returncode, done.stdout, done.stderr) == (0, b"{}\n", b"")
    assert (shop.metadata["authorization"], shop.metadata["traceparent"]) == ("Bearer x,y", "00-ab")
