"""Keeps an agent's key and certificate in its data directory, and gets the certificate for a join token."""

import asyncio
import json
import logging
import shutil
import ssl
from collections.abc import AsyncGenerator, Iterator, Mapping, Sequence
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Final

import aiohttp
import msgspec

from dkronpy.cluster.config.settings import IDENTITY_FILE
from dkronpy.cluster.dialling.messages import Denial, Enrolled, EnrolmentRequest
from dkronpy.cluster.dialling.proxy import TunnellingConnector
from dkronpy.cluster.dialling.tunnel import (
    FOREIGN_SERVER_MESSAGE,
    MAX_CHUNK_BYTES,
    Tunnel,
    close_socket,
    fingerprint,
    format_server_name,
    new_context,
)
from dkronpy.cluster.rpc.app import AGENTS_PATH
from dkronpy.cluster.rpc.channel import ChannelError
from dkronpy.cluster.rpc.join_token import JoinError, JoinToken
from dkronpy.runner.child import run_child
from dkronpy.util.backoff import Backoff
from dkronpy.util.files.durable import replace_file
from dkronpy.util.net.proxies import explain_proxy_error, proxy_middleware

log = logging.getLogger(__name__)

CONNECT_TIMEOUT_SECONDS: Final = 6.0
CONNECTION_ERRORS: Final = (ChannelError, aiohttp.ClientError, OSError)


class Identity(msgspec.Struct, frozen=True):
    """`token` is the name of the token that has enrolled the node, and `servers` the fingerprint of their certificate.
    `urls` are those of the token, and `learned_urls` those that the leader has named."""

    node: str
    token: str
    servers: bytes
    urls: list[str]
    learned_urls: list[str] = []
    starts: list[str] = []
    """See `Greeting`."""
    certificate: str = ""
    """The node's certificate, once it was replaced. It is here so that it changes together with `servers`."""

    def save(self, data_dir: Path) -> None:
        replace_file(data_dir / IDENTITY_FILE, json.dumps(msgspec.to_builtins(self)))

    def build_context(self, data_dir: Path) -> ssl.SSLContext:
        certificate_file, key_file = _key_files(data_dir, self.token)
        if self.certificate not in ("", certificate_file.read_text()):
            replace_file(certificate_file, self.certificate)
        context = new_context(server=False)
        context.load_cert_chain(certificate_file, key_file)
        return context


def _key_files(data_dir: Path, token: str) -> tuple[Path, Path]:
    """Return the certificate and the key. Each token has its own, so a failed enrolment leaves the last one intact."""
    folder = (data_dir.absolute() / IDENTITY_FILE).parent
    return folder / f"{token}.crt", folder / f"{token}.key"


def is_enrolled(data_dir: Path) -> bool:
    return (data_dir / IDENTITY_FILE).exists()


def load_identity(data_dir: Path) -> Identity:
    """Raises JoinError and OSError."""
    try:
        return msgspec.json.decode((data_dir / IDENTITY_FILE).read_bytes(), type=Identity)
    except msgspec.DecodeError:
        raise JoinError(
            f"{data_dir / IDENTITY_FILE} is damaged: delete it, and start with a new --join-token"
        ) from None


# ---- Connecting.


@asynccontextmanager
async def open_tunnel(
    session: aiohttp.ClientSession, url: str, context: ssl.SSLContext, servers: bytes, node: str = ""
) -> AsyncGenerator[Tunnel]:
    """Connect to the leader whose certificate has the fingerprint `servers`. Raises CONNECTION_ERRORS."""
    async with asyncio.timeout(CONNECT_TIMEOUT_SECONDS):
        # The outer certificate is a proxy's, which may be of a private authority. Nothing depends on it.
        socket = await session.ws_connect(url + AGENTS_PATH, ssl=False, max_msg_size=MAX_CHUNK_BYTES)
    try:
        tunnel = Tunnel(socket, context, format_server_name(servers, node))
        if fingerprint(await tunnel.shake_hands() or b"") != servers:
            raise ChannelError(FOREIGN_SERVER_MESSAGE)
        yield tunnel
    finally:
        await close_socket(socket)


def open_outbound_session() -> aiohttp.ClientSession:
    connector = TunnellingConnector(use_dns_cache=False, force_close=True)
    return aiohttp.ClientSession(connector=connector, middlewares=[proxy_middleware])


def describe_failure(url: str, error: Exception) -> str:
    if isinstance(error, aiohttp.WSServerHandshakeError):
        advice = "it has no leader" if error.status == 503 else f"a proxy must pass WebSockets to {AGENTS_PATH}"
        return f"{url} answers with status {error.status}: {advice}"
    if isinstance(error, aiohttp.ClientHttpProxyError):
        return f"{url}: the proxy answers CONNECT with status {error.status}: {_advise_on_proxy(error.status)}"
    return f"{url}: {explain_proxy_error(error) or str(error) or 'no answer'}"


def _advise_on_proxy(status: int) -> str:
    if status == 407:
        return "check the login in http_proxy or https_proxy"
    if status == 403:
        return "allow this host and port there, or get a token with an https URL on port 443"
    return "if the host needs no proxy, add it to no_proxy"


def take_turns(preferred: str, urls: Sequence[str]) -> Iterator[str]:
    """Yield URLs for ever. Every second one is the `preferred` one, because the others may be out of reach."""
    while True:
        for other in [url for url in dict.fromkeys(urls) if url != preferred] or [preferred]:
            yield preferred
            yield other


# ---- Enrolling.


async def enrol(data_dir: Path, token: JoinToken, node: str, tags: Mapping[str, str]) -> Identity:
    """Make a key, and wait until a server has certified it. Raises JoinError and OSError."""
    certificate_file, key_file = _key_files(data_dir, token.name)
    request = EnrolmentRequest(token.name, token.secret, await _ensure_key(key_file), node, dict(tags))
    answer = await _ask_until_answered(token, request)
    if isinstance(answer, Denial):
        raise JoinError(f"the cluster refuses this machine: {answer.reason}. See dkron cluster join-command --agent")
    replace_file(certificate_file, answer.certificate)
    # An agent that has gossiped has the cluster's key on its disk. One of another cluster would reject this leader.
    if (data_dir / "gossip").exists():
        shutil.rmtree(data_dir / "gossip")
    (data_dir / "cluster.id").unlink(missing_ok=True)
    if not is_enrolled(data_dir) or load_identity(data_dir).servers != token.servers:
        (data_dir / "spool" / "epoch").unlink(missing_ok=True)
    identity = Identity(answer.node, token.name, token.servers, token.addresses)
    identity.save(data_dir)
    for file in {*key_file.parent.iterdir()} - {
        certificate_file,
        key_file,
        key_file.with_name(Path(IDENTITY_FILE).name),
    }:
        file.unlink()
    return identity


async def _ensure_key(file: Path) -> bytes:
    """Return the public key. The key is saved first, so that the machine can ask again if the answer gets lost."""
    done = await run_child("dkronpy.cluster.dialling.keygen", str(file), stdin=b"", stderr=asyncio.subprocess.PIPE)
    if done.returncode:
        reason = done.stderr.decode(errors="replace").strip().rpartition("\n")[2]
        raise JoinError(f"can't make this machine's key in {file}: {reason}")
    return bytes.fromhex(done.stdout.decode())


async def _ask_until_answered(token: JoinToken, request: EnrolmentRequest) -> Enrolled | Denial:
    backoff = Backoff(0.5, 5.0)
    logged: set[str] = set()
    urls = take_turns(token.addresses[0], token.addresses)
    async with open_outbound_session() as session:
        while True:
            url = next(urls)
            try:
                async with open_tunnel(session, url, new_context(server=False), token.servers) as tunnel:
                    await tunnel.send(request)
                    return await tunnel.expect(Enrolled | Denial)
            except CONNECTION_ERRORS as error:
                if (problem := describe_failure(url, error)) not in logged:
                    log.warning("can't enrol yet, and keeps trying: %s", problem)
                    logged.add(problem)
            await asyncio.sleep(backoff.next_delay())
