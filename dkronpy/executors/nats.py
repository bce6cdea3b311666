"""The executor `nats`: sends a message to a subject."""

import asyncio
import ssl
from collections.abc import Coroutine
from typing import TYPE_CHECKING, Annotated, Any, Final
from urllib.parse import unquote, urlsplit

import msgspec

from dkronpy.core.values.placeholders import has_placeholders
from dkronpy.executors.contract import Failed, missing_package
from dkronpy.executors.publisher import MAYBE, Publisher, PublisherOptions, check_addresses
from dkronpy.plugins.options import Secret

if TYPE_CHECKING:
    from nats.aio.client import Client

_NO_TIMEOUT_SECONDS: Final = 10**9
"""The library requires a timeout, but only the job's own timeout should apply."""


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
        if not has_placeholders(self.subject) and any(char.isspace() for char in self.subject):
            raise ValueError("subject: contains white space: remove it")


class Nats(Publisher[NatsOptions]):
    """Sends a message to a subject of NATS."""

    _failure: asyncio.Future[None] | None = None
    """Exists once the client is connected. It gets an exception if the server reports an error or disconnects."""

    async def send(self) -> None:
        from nats.errors import ConnectionClosedError, Error, MaxPayloadError
        from nats.js.errors import APIError, NoStreamResponseError

        client = await self.first(self.options.url, self._connect)
        self.known = MAYBE
        try:
            print(await self._await_or_fail(self._publish(client)))
        except NoStreamResponseError:
            raise Failed(f"no stream of NATS stores the subject {self.options.subject}") from None
        except MaxPayloadError:
            raise Failed(f"the message is too large: NATS takes up to {client.max_payload} bytes") from None
        except APIError as error:
            raise Failed(f"NATS refused the message: {error.description}") from None
        except ConnectionClosedError:
            raise ConnectionResetError from None
        except Error as error:
            raise Failed(f"NATS refused the message: {_error_text(error)}") from None

    async def _connect(self, url: str) -> Client:
        from nats.aio.client import Client
        from nats.errors import Error, StaleConnectionError

        async def on_error(error: Exception) -> None:
            if self._failure is None:
                raise error  # or the client would keep trying to connect
            lost = isinstance(error, OSError | StaleConnectionError)
            self._set_failure(ConnectionResetError() if lost else error)

        async def disconnected() -> None:
            self._set_failure(ConnectionResetError())

        options = self.options

        class WithOwnTls(Client):
            @property
            def ssl_context(self) -> ssl.SSLContext:
                """Used whenever a server asks for TLS. The argument `tls` would demand TLS of every server."""
                return options.tls()

        client = WithOwnTls()
        self.open.push_async_callback(client.close)  # a WebSocket has a session even if it can't connect
        try:
            await client.connect(
                url,
                error_cb=on_error,
                disconnected_cb=disconnected,
                allow_reconnect=False,
                connect_timeout=self.patience,
                pending_size=1,  # `publish` returns once the message is on its way, so that `flush` comes after it
                tls=options.tls() if options.has_tls else None,
                **_get_credentials(options, url),
            )
        except Error as error:
            raise ConnectionError(_error_text(error)) from None
        self._failure = asyncio.get_running_loop().create_future()
        return client

    def _set_failure(self, error: Exception) -> None:
        if self._failure is not None and not self._failure.done():
            self._failure.set_exception(error)

    async def _await_or_fail(self, publishing: Coroutine[None, None, str]) -> str:
        """Await `publishing`, but raise any error that the library only reports to a callback meanwhile."""
        assert self._failure is not None
        task = asyncio.create_task(publishing)
        try:
            await asyncio.wait([task, self._failure], return_when=asyncio.FIRST_COMPLETED)
            confirmed = task.done() and task.exception() is None
            # A disconnect after the confirmation does no harm.
            if self._failure.done() and not (confirmed and isinstance(self._failure.exception(), ConnectionError)):
                self._failure.result()
            return task.result()
        finally:
            task.cancel()
            self._failure.cancel()

    async def _publish(self, client: Client) -> str:
        options = self.options
        message = options.message.encode()
        headers = dict(options.headers) or None
        if options.jetstream:
            stored = await client.jetstream().publish(options.subject, message, _NO_TIMEOUT_SECONDS, headers=headers)
            return f"sent to subject {options.subject}: stream {stored.stream}, sequence {stored.seq}"
        await client.publish(options.subject, message, headers=headers)
        await client.flush(_NO_TIMEOUT_SECONDS)
        return f"sent to subject {options.subject}"

    @classmethod
    def missing(cls) -> str:
        return missing_package("nats", "nats")


def _get_credentials(options: NatsOptions, url: str) -> dict[str, Any]:
    """Return the user and the password, or the token. The library would not percent-decode the login in a URL."""
    if options.user:
        return {"user": options.user, "password": options.password}
    parts = urlsplit(url)
    if parts.password is None:
        return {"token": unquote(parts.username)} if parts.username else {}
    return {"user": unquote(parts.username or ""), "password": unquote(parts.password)}


def _error_text(error: Exception) -> str:
    return str(error).removeprefix("nats: ").strip("'")
