"""The executor `gcppubsub`: publishes a message to a topic of Google Cloud Pub/Sub."""

import asyncio
import base64
import io
import os
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any, Final, cast
from urllib.parse import quote

import aiohttp
import msgspec

from dkronpy.core.values.placeholders import has_placeholders
from dkronpy.executors.contract import ExecutorOptions, Failed, missing_package
from dkronpy.executors.publisher import Request
from dkronpy.plugins.options import Duration, Secret
from dkronpy.util.backoff import Backoff
from dkronpy.util.net.proxies import proxy_middleware
from dkronpy.util.tls.outgoing import https_context

if TYPE_CHECKING:
    from gcloud.aio.pubsub import PublisherClient, PubsubMessage

# ---- Signs in to Google Cloud, and reads its errors.

_TOKEN_TIMEOUT_SECONDS: Final = 10


class GoogleTokenSource:
    """Gets a token from Google, and fails at once on a refusal. The library's own class would retry for a minute."""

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
            key = self._key or _read_node_key()
            token = Token(io.StringIO(key) if key else None, self._session, SCOPES)
        except (OSError, ValueError, KeyError) as error:
            raise Failed(f"the credentials can't be used: {error}") from None
        try:
            return (await token.refresh(timeout=_TOKEN_TIMEOUT_SECONDS)).value
        except (aiohttp.ClientError, OSError) as error:
            if token.token_type is Type.GCE_METADATA:
                fix = "set GOOGLE_APPLICATION_CREDENTIALS for its agent, or write the option credentials"
                raise Failed(f"this node has no credentials for Google Cloud: {fix}") from None
            if isinstance(error, aiohttp.ClientResponseError):
                raise Failed(f"Google refused the credentials: {describe_error_response(error)}") from None
            reason = str(error) or f"no answer within {_TOKEN_TIMEOUT_SECONDS} s"
            raise Failed(f"Google gave no token: {reason}") from None
        except (PyJWTError, ValueError, KeyError) as error:
            raise Failed(f"the credentials can't be used: {error!r}") from None


def _read_node_key() -> str:
    """Return the key file that GOOGLE_APPLICATION_CREDENTIALS names, or "". The library would silently skip a file that
    it can't read, and use other credentials."""
    path = os.environ.get("GOOGLE_APPLICATION_CREDENTIALS")
    return Path(path).read_text() if path else ""


class _GoogleError(msgspec.Struct):
    message: str = ""


class _GoogleErrorResponse(msgspec.Struct):
    error: _GoogleError | str = ""
    error_description: str = ""


def describe_error_response(error: aiohttp.ClientResponseError) -> str:
    """Return the status and the message of an error response from Google."""
    reason, _, body = error.message.partition(": ")
    try:
        response = msgspec.json.decode(body, type=_GoogleErrorResponse)
    except msgspec.DecodeError:
        return f"{error.status} {reason}"
    if isinstance(response.error, _GoogleError):
        return f"{error.status} {response.error.message or reason}"
    return f"{error.status} {response.error_description or response.error or reason}"


# ---- The executor and its options.

_BUSY_STATUSES: Final = (429, 503)
_MAX_RETRY_DELAY_SECONDS: Final = 5.0
_UNCONFIRMED_TEXT: Final = "the message may have been published"


class PubSubOptions(ExecutorOptions, frozen=True, kw_only=True):
    project: Annotated[str, "The id of the project in Google Cloud."]
    topic: Annotated[str, "The name of the topic."]
    data: Annotated[str, "The message, in base64."] = ""
    attributes: Annotated[dict[str, str], "The attributes of the message."] = {}  # noqa: RUF012
    ordering_key: Annotated[str, "Messages with the same key are delivered in order."] = msgspec.field(
        name="orderingKey", default=""
    )
    credentials: Annotated[
        Secret, "A service account key in JSON. Default: the node's, such as GOOGLE_APPLICATION_CREDENTIALS."
    ] = ""
    timeout: Annotated[Duration, "How long Pub/Sub may take to confirm the message."] = 15

    def __post_init__(self) -> None:
        if not self.data and not self.attributes:
            raise ValueError("data: is empty, and so is attributes: write one of them")
        if not has_placeholders(self.data):
            _decode_data(self.data)


class GcpPubSub(Request[PubSubOptions]):
    """Sends a message to a topic of Google Cloud Pub/Sub."""

    async def send(self) -> None:
        from gcloud.aio.pubsub import PublisherClient, PubsubMessage

        options = self.options
        message = PubsubMessage(_decode_data(options.data), options.ordering_key)
        message.attributes = options.attributes
        topic = PublisherClient.topic_path(quote(options.project, safe=":"), quote(options.topic, safe=""))
        middlewares = () if os.environ.get("PUBSUB_EMULATOR_HOST") else (proxy_middleware,)
        connector = aiohttp.TCPConnector(ssl=https_context())
        async with aiohttp.ClientSession(connector=connector, middlewares=middlewares) as session:
            token = cast("Any", GoogleTokenSource(options.credentials, session))
            client = PublisherClient(session=session, token=token)
            backoff = Backoff(0.1, _MAX_RETRY_DELAY_SECONDS)
            while not await self._try_publish(client, topic, message):  # noqa: ASYNC110
                await asyncio.sleep(backoff.next_delay())

    async def _try_publish(self, client: PublisherClient, topic: str, message: PubsubMessage) -> bool:
        """Try to publish once. Return false only if a retry is safe, because nothing was published."""
        self.known = _UNCONFIRMED_TEXT
        try:
            response = await client.publish(topic, [message], timeout=0)
            print(*response["messageIds"])
        except aiohttp.ClientResponseError as error:
            self.known = describe_error_response(error)
            if error.status in _BUSY_STATUSES:
                return False
            if 400 <= error.status < 500:
                raise Failed(f"Pub/Sub refused the message: {self.known}") from None
            raise Failed(f"Pub/Sub failed: {self.known}; {_UNCONFIRMED_TEXT}") from None
        except aiohttp.ClientConnectorError as error:
            from dkronpy.runner.http.progress import describe_connect_error  # Agents load this module, too.

            self.known = describe_connect_error(error) or str(error)
            return False
        except aiohttp.ClientError as error:
            reason = str(error) or type(error).__name__
            raise Failed(f"the connection to Pub/Sub broke: {reason}; {_UNCONFIRMED_TEXT}") from None
        except (KeyError, ValueError) as error:
            raise Failed(f"the answer is not Pub/Sub's ({error!r}); {_UNCONFIRMED_TEXT}") from None
        return True

    @classmethod
    def missing(cls) -> str:
        return missing_package("gcloud.aio.pubsub", "gcppubsub")


def _decode_data(data: str) -> bytes:
    try:
        return base64.b64decode("".join(data.split()), validate=True)
    except ValueError as error:
        raise ValueError(f"data: is not base64 ({error}): write the message in base64, as `base64` prints it") from None
