"""The client of DynamoDB."""

from __future__ import annotations

import asyncio
import logging
import re
import socket
from contextlib import AsyncExitStack
from dataclasses import dataclass
from functools import cache
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final
from urllib.parse import urlsplit

from aiobotocore.config import AioConfig
from aiobotocore.session import AioSession
from aiohttp import ClientConnectorError
from botocore.exceptions import (
    BotoCoreError,
    ClientError,
    ConnectTimeoutError,
    EndpointConnectionError,
    HTTPClientError,
    NoCredentialsError,
    ProxyConnectionError,
    SSLError,
)

from dkronpy import __version__
from dkronpy.storage.store.connections import Failure, tls_context
from dkronpy.storage.store.contract import Unavailable
from dkronpy.util.files.text import version_of
from dkronpy.util.threads import Glance

if TYPE_CHECKING:
    from collections.abc import Sequence

    from dkronpy.storage.store.contract import StoreAccess

log = logging.getLogger(__name__)

# ---- Parses the address of a DynamoDB table, and classifies the errors of requests.

TABLE: Final = "dkron"
"""The table's default name."""

_REGION: Final = re.compile(r"[a-z]{2,}(-[a-z]+)+-\d+")
_AWS_HOST: Final = re.compile(r"(?:.*\.)?dynamodb(?:-fips)?\.([a-z0-9-]+)\.(?:vpce\.)?(?:amazonaws\.com|api\.aws).*")
_TABLE: Final = re.compile(r"[A-Za-z0-9_.-]{3,255}")
_BUSY: Final = frozenset(
    {
        *("LimitExceededException", "ProvisionedThroughputExceededException", "RequestLimitExceeded"),
        *("ThrottlingException", "TransactionConflictException", "TransactionInProgressException"),
    }
)
_NO_ACCESS: Final = frozenset(
    {
        *("AccessDeniedException", "IncompleteSignatureException", "InvalidSignatureException"),
        *("MissingAuthenticationTokenException", "UnrecognizedClientException"),
    }
)


@dataclass(frozen=True, slots=True)
class Place:
    """The address of a table. `endpoint` is the URL of the service, if it is not the region's own."""

    region: str | None
    endpoint: str | None
    table: str

    def __str__(self) -> str:
        return f"{self.endpoint or self.region}/{self.table}"


def parse_place(machine: str) -> Place:
    """Parse `REGION/TABLE`, `https://HOST/TABLE` or `HOST:PORT/TABLE`; the table is optional in each. Raises
    ValueError."""
    wrong = ValueError(f"{machine!r} is not a DynamoDB table: write REGION/TABLE, or https://HOST:PORT/TABLE")
    if "://" not in machine:
        first, _, table = machine.partition("/")
        if _REGION.fullmatch(first):
            place = Place(first, None, table or TABLE)
            if not _TABLE.fullmatch(place.table):
                raise wrong
            return place
        if ":" not in first:
            raise wrong
        machine = f"http://{machine}"
    try:
        url = urlsplit(machine)
        port = url.port
    except ValueError:
        raise wrong from None
    table = url.path.strip("/") or TABLE
    if url.scheme not in ("http", "https") or not url.hostname or port == 0 or not _TABLE.fullmatch(table):
        raise wrong
    known = _AWS_HOST.fullmatch(url.hostname)
    return Place(known[1] if known else None, f"{url.scheme}://{url.netloc}", table)


class Failed(Exception):
    """DynamoDB did not answer a request, or answered with an error. `cancelled`: it did not carry out a transaction."""

    def __init__(self, error: BotoCoreError | ClientError) -> None:
        super().__init__(message(error))
        self.failure = failure(error)
        self.code = _code(error)
        self.cancelled = self.code == "TransactionCanceledException"
        self.reasons: Sequence[dict[str, Any]] = ()
        """Why each item of a cancelled transaction failed."""
        if isinstance(error, ClientError):
            self.reasons = error.response.get("CancellationReasons", ())


def failure(error: BotoCoreError | ClientError) -> Failure:
    """Return what `error` means for the caller."""
    if isinstance(error, ClientError):
        if _code(error) in _BUSY:
            return Failure.RETRY
        status = error.response.get("ResponseMetadata", {}).get("HTTPStatusCode", 0)
        return Failure.UNKNOWN if status >= 500 else Failure.REJECTED
    if isinstance(error, EndpointConnectionError):  # botocore also raises this when a connection breaks
        unsent = isinstance(error.kwargs.get("error"), ClientConnectorError | socket.gaierror)
        return Failure.RETRY if unsent else Failure.UNKNOWN
    if isinstance(error, ConnectTimeoutError | ProxyConnectionError | SSLError):
        return Failure.RETRY
    return Failure.UNKNOWN if isinstance(error, HTTPClientError) else Failure.REJECTED


def message(error: BotoCoreError | ClientError) -> str:
    """Return the error's text, with a hint on how to fix it if there is one."""
    text = str(error)
    if _code(error) == "ExpiredTokenException":
        return f"{text}: renew the credentials"
    if _code(error) in _NO_ACCESS:
        return f"{text}: check the access key, its secret and its permissions"
    if isinstance(error, NoCredentialsError):
        return (
            "no credentials: give an access key as backend-username and its secret as backend-password, or leave them "
            "where AWS's tools look for them"
        )
    return text


def _code(error: Exception) -> str:
    return error.response.get("Error", {}).get("Code", "") if isinstance(error, ClientError) else ""


# ---- Sends requests to DynamoDB, with the credentials and certificates that are on disk at the moment.

_CONNECTIONS: Final = 32


@cache
def _service_data() -> Any:
    """Return botocore's data about AWS's services, which is slow to load."""
    return AioSession().get_component("data_loader")


class Client:
    """A client that replaces its connections when the files with credentials or certificates change. botocore itself
    reads them only once."""

    def __init__(self, place: Place, access: StoreAccess) -> None:
        self._place = place
        self._access = access
        self._connections: _Connections | None = None
        self._files = _files(access)
        self._state = Glance("the files of DynamoDB", lambda: [version_of(file) for file in self._files])
        self._seen: object = None
        """The state of the files when they were last read."""
        self._renewal: asyncio.Task[None] | None = None

    async def open(self) -> None:
        """Raises Failed, Unavailable, and ValueError for an endpoint that can't be used."""
        self._seen = self._state()
        self._connections = await self._connect()

    async def close(self) -> None:
        """Wait for the requests under way, then close the connections."""
        if self._renewal is not None:
            await self._renewal
        connections, self._connections = self._connections, None
        if connections is not None:
            await connections.close()

    async def call(self, method: str, **arguments: Any) -> Any:
        """Send one request. Raises Failed, and Unavailable once the client is closed."""
        if self._connections is None:
            raise Unavailable("the store is closed")
        if (self._renewal is None or self._renewal.done()) and self._state() != self._seen:
            self._renewal = asyncio.create_task(self._renew(self._connections))
        return await self._connections.call(method, **arguments)

    async def _renew(self, old: _Connections) -> None:
        """Replace the connections. If the files can't be used, keep the connections until the files change again."""
        self._seen = self._state()
        try:
            self._connections = await self._connect()
        except (Failed, Unavailable, OSError, ValueError) as error:
            log.warning("DynamoDB's credentials or certificates have changed, but can't be used: %s", error)
        else:
            log.info("using the renewed credentials and certificates for DynamoDB")
            await old.close()

    async def _connect(self) -> _Connections:
        """Raises Failed, and Unavailable for a certificate that can't be used."""
        ca, cert, key = self._access.tls_files
        if any(self._access.tls_files):
            await asyncio.to_thread(tls_context, "DynamoDB", self._access)  # checks the files
        config = AioConfig(
            client_cert=None if cert is None or key is None else (str(cert), str(key)),
            connect_timeout=self._access.timeout,
            max_pool_connections=_CONNECTIONS,
            parameter_validation=False,
            read_timeout=self._access.timeout,
            retries={"total_max_attempts": 1},  # the store first checks whether a transaction was carried out
            user_agent=f"dkronpy/{__version__}",  # building botocore's own takes a tenth of each request's time
        )
        session = AioSession()  # keeps the credentials that it finds
        session.register_component("data_loader", _service_data())
        resources = AsyncExitStack()
        try:
            if not self._access.user and await session.get_credentials() is None:
                raise NoCredentialsError
            client = await resources.enter_async_context(
                session.create_client(
                    "dynamodb",
                    region_name=self._place.region or session.get_config_variable("region") or "us-east-1",
                    endpoint_url=self._place.endpoint,
                    aws_access_key_id=self._access.user or None,
                    aws_secret_access_key=self._access.password or None,
                    verify=None if ca is None else str(ca),
                    config=config,
                )
            )
        except BotoCoreError as error:
            raise Failed(error) from error
        return _Connections(client, resources)


class _Connections:
    """The connections with the same credentials and certificates."""

    def __init__(self, client: Any, resources: AsyncExitStack) -> None:
        self._client = client
        self._resources = resources
        self._calls: set[asyncio.Task[Any]] = set()

    async def call(self, method: str, **arguments: Any) -> Any:
        """Raises Failed."""
        call = asyncio.ensure_future(getattr(self._client, method)(**arguments))
        self._calls.add(call)
        call.add_done_callback(self._calls.discard)
        try:
            return await call
        except (BotoCoreError, ClientError) as error:
            raise Failed(error) from error

    async def close(self) -> None:
        await asyncio.gather(*self._calls, return_exceptions=True)
        await self._resources.aclose()


def _files(access: StoreAccess) -> Sequence[Path]:
    """Return the files that may be renewed: those for TLS, and AWS's own unless the settings have an access key."""
    files = [file for file in access.tls_files if file is not None]
    if not access.user:
        session = AioSession()
        names = (session.get_config_variable(name) for name in ("credentials_file", "config_file"))
        files += [Path(name).expanduser() for name in names if name]
    return files
