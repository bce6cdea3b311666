"""The token with which a new machine joins. An agent that dials out enrols its own key with it (`cluster/dialling`).

Any other node fetches the cluster's key and its settings from a server. For that, the token's secret takes the place of
the cluster's key in an ordinary RPC channel. So the secret is never sent, the answer is encrypted, and the server
proves that it belongs to the cluster that issued the token."""

import asyncio
import base64
import zlib
from collections.abc import Iterable
from contextlib import suppress
from typing import TYPE_CHECKING, Final, Self

import msgspec

from dkronpy.cluster.rpc.channel import AuthenticationError, ChannelError
from dkronpy.cluster.rpc.dialer import Dialer, open_session, rpc_timeout
from dkronpy.cluster.rpc.endpoint import RpcEndpoint
from dkronpy.core.model.nodes.member import NODE_NAME_PATTERN, Member, MemberStatus

if TYPE_CHECKING:
    from dkronpy.cluster.rpc.certificates import RpcTls

PATH: Final = "/lanes/join/{name}"
TIMEOUT_SECONDS: Final = 10.0
SERVER_NAME_PREFIX: Final = "join-server-"
AGENT_NAME_PREFIX: Final = "join-agent-"
OUTBOUND_NAME_PREFIX: Final = "join-outbound-"
_TEXT_PREFIX: Final = "dkron_join_"
_RENEWAL_ADVICE: Final = "For a new token, run dkron cluster join-command on a server."
_UNKNOWN_MESSAGE: Final = "it does not know the token, which is old or belongs to another cluster"


class JoinError(Exception):
    """A join token can't be used. The message is for users."""


class JoinToken(msgspec.Struct, frozen=True, array_like=True, omit_defaults=True):
    """`name` is that of the token's record in the store, and `addresses` are the servers' RPC addresses, or their URLs
    for an agent that dials out."""

    name: str
    secret: bytes
    addresses: list[str]
    servers: bytes = b""
    """For an agent that dials out, the fingerprint of the servers' certificate."""
    node: str = ""
    """The name that such an agent gets, if the token fixes it."""

    @property
    def dials_out(self) -> bool:
        return bool(self.servers)

    @property
    def server(self) -> bool:
        return self.name.startswith(SERVER_NAME_PREFIX)

    def to_text(self) -> str:
        data = msgspec.msgpack.encode(self)
        return _TEXT_PREFIX + base64.urlsafe_b64encode(data + zlib.crc32(data).to_bytes(4)).decode().rstrip("=")

    @classmethod
    def parse(cls, text: str) -> Self:
        """Raises JoinError, whose message never shows the text."""
        text = text.strip()
        with suppress(ValueError, msgspec.DecodeError):
            data = base64.urlsafe_b64decode(text.removeprefix(_TEXT_PREFIX) + "==")
            token = msgspec.msgpack.decode(data[:-4], type=cls)
            # The text has a checksum. The name becomes that of a file.
            if token.to_text() == text and NODE_NAME_PATTERN.fullmatch(token.name):
                return token
        raise JoinError("the join token is incomplete or mistyped: copy the whole line of dkron cluster join-command")


def list_server_urls(public_url: str, members: Iterable[Member]) -> list[str]:
    """Return where agents can dial in. That includes servers that are down, because they may come back."""
    expected = (member for member in members if member.status in (MemberStatus.ALIVE, MemberStatus.FAILED))
    servers = (member for member in expected if member.is_server and "rpc_addr" in member.tags)
    return [*filter(None, [public_url]), *sorted(f"http://{server.tags['rpc_addr']}" for server in servers)]


class JoinGrant(msgspec.Struct, frozen=True):
    """What a new node gets for its token."""

    arguments: list[str]
    """The options of `dkron agent`. They hold secrets, so they belong in a private file, not in a command line."""
    files: dict[str, bytes]
    """The content of the files that servers share, by the name of their setting."""
    notes: list[str]


def join_endpoint(token_name: str) -> RpcEndpoint:
    """Return the service that takes the new node's name, and answers with a grant or the reason for a refusal."""
    return RpcEndpoint(PATH.format(name=token_name), str, JoinGrant | str)


def redeem_join_token(token: JoinToken, node_name: str, tls: RpcTls | None = None) -> JoinGrant:
    """Ask the token's servers in turn, until one of them knows it. Raises JoinError."""
    problems: list[str] = []
    for address in token.addresses:
        try:
            answer = asyncio.run(_ask_server(address, token, node_name, tls))
        except ConnectionError as error:
            problems.append(f"{address}: {error}")
            continue
        if isinstance(answer, str):
            raise JoinError(f"{address} refuses the join token: {answer}. {_RENEWAL_ADVICE}")
        return answer
    advice = f"This machine must reach a server's RPC port by TCP. {_RENEWAL_ADVICE}"
    raise JoinError(f"no server has accepted the join token ({'; '.join(problems)}). {advice}")


async def _ask_server(address: str, token: JoinToken, node_name: str, tls: RpcTls | None) -> JoinGrant | str:
    endpoint = join_endpoint(token.name)
    async with open_session() as session, rpc_timeout(TIMEOUT_SECONDS):
        try:
            return await endpoint.call(
                Dialer(session, tls), node_name, lambda: [token.secret], None, address, node_name
            )
        except ChannelError as error:
            if isinstance(error.__cause__, AuthenticationError):
                raise ConnectionError(_UNKNOWN_MESSAGE) from error
            raise
