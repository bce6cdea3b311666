"""The executor `gcppubsub`: publishes a message to a topic of Google Cloud Pub/Sub."""

from __future__ import annotations

import asyncio
import base64
import io
import os
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any, Final, cast
from urllib.parse import quote

import aiohttp
import msgspec

from dkronpy.core.values.environment import secrets_in
from dkronpy.executors.contract import ExecutorOptions, Failed, missing_package
from dkronpy.executors.publisher import Request
from dkronpy.plugins.options import Duration, Secret
from dkronpy.runner.http_progress import unconnected
from dkronpy.util.net.proxies import by_proxy
from dkronpy.util.tls.outgoing import https_context

if TYPE_CHECKING:
    from gcloud.aio.pubsub import PublisherClient, PubsubMessage

# ---- Signs in to Google Cloud, and reads its errors.

_TIMEOUT: Final = 10  # seconds


class Credentials:
    """Gets a token from Google. If it is refused, the run fails at once: the library would try again for a minute."""

    def __init__(self, key: str, session: aiohttp.ClientSession) -> None:
        self._key = key
        self._session = session

    async def get(self) -> str:
        """Return the token. Raises Failed."""
        from gcloud.aio.auth import Token
        from gcloud.aio.auth.token import Type
        from gcloud.aio.pubsub.publisher_client import SCOPES
        from jwt import PyJWTError

        try:
            key = self._key or _key_of_node()
            token = Token(io.StringIO(key) if key else None, self._session, SCOPES)
        except (OSError, ValueError, KeyError) as error:
            raise Failed(f"the credentials can't be used: {error}") from None
        try:
            return (await token.refresh(timeout=_TIMEOUT)).value
        except (aiohttp.ClientError, OSError) as error:
            if token.token_type is Type.GCE_METADATA:
                fix = "set GOOGLE_APPLICATION_CREDENTIALS for its agent, or write the option credentials"
                raise Failed(f"this node has no credentials for Google Cloud: {fix}") from None
            if isinstance(error, aiohttp.ClientResponseError):
                raise Failed(f"Google refused the credentials: {said(error)}") from None
            raise Failed(f"Google gave no token: {error or f'no answer within {_TIMEOUT} s'}") from None
        except (PyJWTError, ValueError, KeyError) as error:
            raise Failed(f"the credentials can't be used: {error!r}") from None


def _key_of_node() -> str:
    """Return the content of the file that the agent's environment names. The library would pass over one that it can't
    read, and use other credentials."""
    path = os.environ.get("GOOGLE_APPLICATION_CREDENTIALS")
    return Path(path).read_text() if path else ""


class _Problem(msgspec.Struct):
    message: str = ""


class _Answer(msgspec.Struct):
    """How Google's services write errors."""

    error: _Problem | str = ""
    error_description: str = ""


def said(error: aiohttp.ClientResponseError) -> str:
    """Return the status and the message of an answer."""
    reason, _, body = error.message.partition(": ")
    try:
        answer = msgspec.json.decode(body, type=_Answer)
    except msgspec.DecodeError:
        return f"{error.status} {reason}"
    message = answer.error.message if isinstance(answer.error, _Problem) else answer.error_description or answer.error
    return f"{error.status} {message or reason}"


# ---- Its options, and how a run goes.

_BUSY: Final = (429, 503)
"""Pub/Sub accepts no message for now."""
_LONGEST_PAUSE: Final = 5.0  # seconds between two attempts
_MAYBE: Final = "the message may have been published"


class PubSubOptions(ExecutorOptions, frozen=True, kw_only=True):
    project: Annotated[str, "The id of the project in Google Cloud."]
    topic: Annotated[str, "The name of the topic."]
    data: Annotated[str, "The message, in base64."] = ""
    attributes: Annotated[dict[str, str], "The attributes of the message."] = {}  # noqa: RUF012
    ordering_key: Annotated[str, "Messages with the same key are delivered in order."] = msgspec.field(
        name="orderingKey", default=""
    )
    credentials: Annotated[Secret, "The key of a service account, in JSON. None: the node's credentials."] = ""
    timeout: Annotated[Duration, "How long Pub/Sub may take to confirm the message."] = 15

    def __post_init__(self) -> None:
        if not self.data and not self.attributes:
            raise ValueError("data: is empty, and so is attributes: write one of them")
        if not secrets_in(self.data):
            _decoded(self.data)


class GcpPubSub(Request[PubSubOptions]):
    """Sends a message to a topic of Google Cloud Pub/Sub."""

    async def send(self) -> None:
        from gcloud.aio.pubsub import PublisherClient, PubsubMessage

        options = self.options
        message = PubsubMessage(_decoded(options.data), options.ordering_key)
        message.attributes = options.attributes
        topic = PublisherClient.topic_path(quote(options.project, safe=":"), quote(options.topic, safe=""))
        direct = bool(os.environ.get("PUBSUB_EMULATOR_HOST"))
        connector = aiohttp.TCPConnector(ssl=https_context())
        async with aiohttp.ClientSession(connector=connector, middlewares=() if direct else (by_proxy,)) as session:
            client = PublisherClient(session=session, token=cast("Any", Credentials(options.credentials, session)))
            pause = 0.1
            while not await self._published(client, topic, message):
                await asyncio.sleep(pause)
                pause = min(2 * pause, _LONGEST_PAUSE)

    async def _published(self, client: PublisherClient, topic: str, message: PubsubMessage) -> bool:
        """Try once. Return whether it worked; if not, the message has certainly not been published."""
        self.known = _MAYBE
        try:
            answer = await client.publish(topic, [message], timeout=0)
            print(*answer["messageIds"])
        except aiohttp.ClientResponseError as error:
            self.known = said(error)
            if error.status in _BUSY:
                return False
            if 400 <= error.status < 500:
                raise Failed(f"Pub/Sub refused the message: {self.known}") from None
            raise Failed(f"Pub/Sub failed: {self.known}; {_MAYBE}") from None
        except aiohttp.ClientConnectorError as error:
            self.known = unconnected(error) or str(error)
            return False
        except aiohttp.ClientError as error:
            raise Failed(f"the connection to Pub/Sub broke: {error or type(error).__name__}; {_MAYBE}") from None
        except (KeyError, ValueError) as error:
            raise Failed(f"the answer is not Pub/Sub's ({error!r}); {_MAYBE}") from None
        return True

    @classmethod
    def missing(cls) -> str:
        return missing_package("gcloud.aio.pubsub", "gcppubsub")


def _decoded(data: str) -> bytes:
    try:
        return base64.b64decode("".join(data.split()), validate=True)
    except ValueError as error:
        raise ValueError(f"data: is not base64 ({error}): write the message in base64, as `base64` prints it") from None
