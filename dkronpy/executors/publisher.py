"""Base classes for executors that send one request or message to a service, and wait for its confirmation."""

import asyncio
import logging
import re
import ssl
import sys
from abc import abstractmethod
from collections.abc import Awaitable, Callable, Container, Iterable
from contextlib import AsyncExitStack
from typing import Annotated, ClassVar, Final
from urllib.parse import urlsplit

import msgspec

from dkronpy.core.values.placeholders import has_placeholders
from dkronpy.core.values.units import SECOND, format_duration
from dkronpy.executors.contract import Context, Executor, ExecutorOptions, Failed
from dkronpy.plugins.options import Duration
from dkronpy.util.tls.outgoing import TlsFiles, UnusableTlsFileError, client_context, explain_connection_error

log = logging.getLogger(__name__)


class Request[OptionsT: ExecutorOptions](Executor[OptionsT]):
    """Sends a request. The run only succeeds once the service has confirmed it."""

    known = "nothing was sent"
    """The state of the unconfirmed request. Errors include it, so that users know whether a retry is safe."""

    async def run(self) -> None:
        seconds = self.options.timeout
        try:
            async with asyncio.timeout(seconds or None):
                await self.send()
        except TimeoutError:
            within = format_duration(round(seconds * SECOND))
            raise Failed(f"not confirmed within {within}: {self.known}") from None
        except asyncio.CancelledError:
            print(f"dkron: not confirmed: {self.known}", flush=True)
            raise

    @abstractmethod
    async def send(self) -> None:
        """Send the request, keep `known` up to date, and return once it is confirmed. Raise Failed if it is refused."""


class TlsOptions(ExecutorOptions, frozen=True, kw_only=True):
    certificate: Annotated[str, "A PEM file with the client certificate."] = msgspec.field(
        name="tlsCertificateFile", default=""
    )
    key: Annotated[str, "A PEM file with the client's key."] = msgspec.field(name="tlsCertificateKeyFile", default="")
    authorities: Annotated[str, "A PEM file with the CAs to trust instead of the system's."] = msgspec.field(
        name="tlsRootCAsFile", default=""
    )

    def __post_init__(self) -> None:
        if bool(self.certificate) != bool(self.key):
            raise ValueError("tlsCertificateFile: needs tlsCertificateKeyFile: write both or none")

    @property
    def tls_files(self) -> TlsFiles:
        return TlsFiles(self.authorities or None, self.certificate or None, self.key or None)


# ---- The base of the executors for Kafka, NATS and RabbitMQ, which send a message to one of several brokers.

_CLOSE_TIMEOUT_SECONDS: Final = 2
MAYBE: Final = "the message may have arrived"
"""The value of `Request.known` between sending a message and its confirmation."""
_HIDDEN_PARTS_PATTERN: Final = re.compile(r"^.*@|^\w+://|/$")
"""Matches the parts of an address that messages leave out: the scheme, the user and the password."""


class PublisherOptions(TlsOptions, frozen=True, kw_only=True):
    timeout: Annotated[Duration, "How long it may take until the broker has confirmed the message."] = 30
    debug: Annotated[bool, "Adds the log of the connection to the output."] = False
    any_certificate: Annotated[bool, "Accepts any certificate of a broker."] = msgspec.field(
        name="tlsInsecureSkipVerify", default=False
    )

    @property
    def has_tls(self) -> bool:
        """Whether there is any option for TLS."""
        return self.any_certificate or any((self.authorities, self.certificate, self.key))

    def tls(self) -> ssl.SSLContext:
        """Return the TLS context for brokers. Raises Failed if a file can't be used."""
        try:
            context = client_context("the broker", self.tls_files)
        except UnusableTlsFileError as error:
            raise Failed(str(error)) from None
        if self.any_certificate:
            context.check_hostname = False
            context.verify_mode = ssl.CERT_NONE
        return context


def check_addresses(option: str, addresses: Iterable[str], schemes: Container[str], example: str) -> None:
    """Raise ValueError unless each address has a host and one of these schemes. The scheme "" allows HOST:PORT."""
    for address in addresses:
        if has_placeholders(address):
            continue
        try:
            parts = urlsplit(address if "://" in address else f"//{address}")
            valid = parts.hostname and parts.port != 0 and parts.scheme in schemes
        except ValueError:
            valid = False
        if not valid:
            endpoint = _HIDDEN_PARTS_PATTERN.sub("", address)
            raise ValueError(f"{option}: {endpoint[:80]!r} is not an address of a broker: write one such as {example}")


class Publisher[OptionsT: PublisherOptions](Request[OptionsT]):
    """Sends a message. The run only succeeds once the broker has confirmed it."""

    patience: ClassVar[int] = 5
    """Seconds that a broker has to accept a connection, before the next one is tried."""

    def __init__(self, options: OptionsT, context: Context) -> None:
        super().__init__(options, context)
        self.open = AsyncExitStack()
        """The resources to close at the end, whether the message was sent or not."""

    async def run(self) -> None:
        handler = logging.StreamHandler(sys.stdout) if self.options.debug else logging.NullHandler()
        logging.basicConfig(level=logging.INFO, format="debug: %(message)s", handlers=[handler])
        try:
            await super().run()
        except ConnectionError as error:
            raise Failed(f"the connection broke ({explain_connection_error(error)}): {self.known}") from None
        finally:
            await self._close()

    async def _close(self) -> None:
        try:
            async with asyncio.timeout(_CLOSE_TIMEOUT_SECONDS):
                await self.open.aclose()
        except Exception as error:  # noqa: BLE001 -- a failure to close must not change the result
            log.info("the connection did not close properly: %r", error)

    async def first[C](self, brokers: Iterable[str], connect: Callable[[str], Awaitable[C]]) -> C:
        """Return a connection to the first broker that accepts one. `connect` must give up after `patience` seconds.
        Raises Failed with the error of each broker."""
        problems: list[str] = []
        for broker in brokers:
            endpoint = _HIDDEN_PARTS_PATTERN.sub("", broker)
            try:
                connection = await connect(broker)
            except TimeoutError:
                problems.append(f"{endpoint} (no answer within {self.patience} s)")
            except OSError as error:
                problems.append(f"{endpoint} ({explain_connection_error(error)})")
            else:
                log.info("connected to %s", endpoint)
                return connection
        raise Failed(f"no connection to {', '.join(problems)}")
