"""The executor `nats`: sends a message to a subject."""

from __future__ import annotations

import asyncio
import ssl
from collections.abc import Coroutine
from typing import TYPE_CHECKING, Annotated, Any, Final
from urllib.parse import unquote, urlsplit

import msgspec

from dkronpy.core.values.environment import secrets_in
from dkronpy.executors.contract import Failed, missing_package
from dkronpy.executors.publisher import MAYBE, Publisher, PublisherOptions, check_addresses
from dkronpy.plugins.options import Secret

if TYPE_CHECKING:
    from nats.aio.client import Client

_LONG: Final = 10**9
"""Seconds. The timeout of the run ends it."""


class NatsOptions(PublisherOptions, frozen=True, kw_only=True):
    url: Annotated[
        tuple[str, ...], "Servers, such as nats://HOST:4222 or tls://HOST:4222. The first that answers is used."
    ]
    subject: Annotated[str, "The subject."]
    message: Annotated[str, "The message."] = ""
    headers: Annotated[dict[str, str], "The message's headers."] = {}  # noqa: RUF012
    jetstream: Annotated[bool, "Succeeds only if a stream has stored the message."] = False
    user: Annotated[str, "The user."] = msgspec.field(name="userName", default="")
    password: Annotated[Secret, "The user's password."] = ""

    def __post_init__(self) -> None:
        super().__post_init__()
        check_addresses("url", self.url, ("", "nats", "tls", "ws", "wss"), "nats://HOST:4222")
        if not secrets_in(self.subject) and any(char.isspace() for char in self.subject):
            raise ValueError("subject: contains white space: remove it")


class Nats(Publisher[NatsOptions]):
    """Sends a message to a subject of NATS."""

    _broken: asyncio.Future[None] | None = None
    """While there is a connection. Gets an exception if the server complains or the connection ends."""

    async def send(self) -> None:
        from nats.errors import ConnectionClosedError, Error, MaxPayloadError
        from nats.js.errors import APIError, NoStreamResponseError

        client = await self.first(self.options.url, self._connect)
        self.known = MAYBE
        try:
            print(await self._unless_broken(self._publish(client)))
        except NoStreamResponseError:
            raise Failed(f"no stream of NATS stores the subject {self.options.subject}") from None
        except MaxPayloadError:
            raise Failed(f"the message is too large: NATS takes up to {client.max_payload} bytes") from None
        except APIError as error:
            raise Failed(f"NATS refused the message: {error.description}") from None
        except ConnectionClosedError:
            raise ConnectionResetError from None
        except Error as error:
            raise Failed(f"NATS refused the message: {_said(error)}") from None

    async def _connect(self, url: str) -> Client:
        from nats.aio.client import Client
        from nats.errors import Error, StaleConnectionError

        async def complained(error: Exception) -> None:
            if self._broken is None:
                raise error  # the client would try again
            lost = isinstance(error, OSError | StaleConnectionError)
            self._break(ConnectionResetError() if lost else error)

        async def disconnected() -> None:
            self._break(ConnectionResetError())

        options = self.options

        class WithOwnTls(Client):
            @property
            def ssl_context(self) -> ssl.SSLContext:
                """Also for a server that asks for TLS by itself. The argument `tls` would demand it of all."""
                return options.tls()

        client = WithOwnTls()
        self.open.push_async_callback(client.close)  # a WebSocket has a session even if it can't connect
        try:
            await client.connect(
                url,
                error_cb=complained,
                disconnected_cb=disconnected,
                allow_reconnect=False,
                connect_timeout=self.patience,
                pending_size=1,  # `publish` returns once the message is on its way, so that `flush` comes after it
                tls=options.tls() if options.has_tls else None,
                **_login(options, url),
            )
        except Error as error:
            raise ConnectionError(_said(error)) from None
        self._broken = asyncio.get_running_loop().create_future()
        return client

    def _break(self, error: Exception) -> None:
        if self._broken is not None and not self._broken.done():
            self._broken.set_exception(error)

    async def _unless_broken(self, publishing: Coroutine[None, None, str]) -> str:
        assert self._broken is not None
        task = asyncio.create_task(publishing)
        try:
            await asyncio.wait([task, self._broken], return_when=asyncio.FIRST_COMPLETED)
            confirmed = task.done() and task.exception() is None
            if self._broken.done() and not (confirmed and isinstance(self._broken.exception(), ConnectionError)):
                self._broken.result()
            return task.result()
        finally:
            task.cancel()
            self._broken.cancel()

    async def _publish(self, client: Client) -> str:
        options = self.options
        message, headers = options.message.encode(), dict(options.headers) or None
        if options.jetstream:
            stored = await client.jetstream().publish(options.subject, message, _LONG, headers=headers)
            return f"sent to subject {options.subject}: stream {stored.stream}, sequence {stored.seq}"
        await client.publish(options.subject, message, headers=headers)
        await client.flush(_LONG)
        return f"sent to subject {options.subject}"

    @classmethod
    def missing(cls) -> str:
        return missing_package("nats", "nats")


def _login(options: NatsOptions, url: str) -> dict[str, Any]:
    """Return the user and the password, or the token. The client would take those of the URL as they are written."""
    if options.user:
        return {"user": options.user, "password": options.password}
    parts = urlsplit(url)
    if parts.password is None:
        return {"token": unquote(parts.username)} if parts.username else {}
    return {"user": unquote(parts.username or ""), "password": unquote(parts.password)}


def _said(error: Exception) -> str:
    return str(error).removeprefix("nats: ").strip("'")
