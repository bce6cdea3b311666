"""The executor `rabbitmq`: sends a message to a queue or an exchange."""

import base64
import re
from collections.abc import Sequence
from typing import TYPE_CHECKING, Annotated, Final, Literal

from msgspec import field

from dkronpy.core.values.placeholders import has_placeholders
from dkronpy.executors.contract import Failed, missing_package
from dkronpy.executors.publisher import MAYBE, Publisher, PublisherOptions, check_addresses
from dkronpy.plugins.options import Secret

if TYPE_CHECKING:
    from aio_pika.abc import AbstractConnection, AbstractExchange

_MAX_QUEUE_NAME_BYTES: Final = 255
_URL_SEPARATOR_PATTERN: Final = re.compile(r"(?<!\s)\s*+,\s*+(?=amqps?://)")
_DEFAULT_EXCHANGE: Final = "amq.default"
"""RabbitMQ's tools use this name for the exchange whose real name is empty."""


class RabbitMqOptions(PublisherOptions, frozen=True, kw_only=True):
    url: Annotated[
        str, "Servers, such as amqp://USER:PASSWORD@HOST:5672/VHOST or amqps://…. The first that answers is used."
    ]
    user: Annotated[str, "The user, instead of the URL's."] = field(name="userName", default="")
    password: Annotated[Secret, "The user's password, instead of the URL's."] = ""
    exchange: Annotated[str, "The exchange. By default, the message goes straight to the queue."] = ""
    queue: Annotated[str, "The queue; with an exchange, the routing key."] = field(name="queue.name")
    create: Annotated[bool, "Creates the queue if it doesn't exist."] = field(name="queue.create", default=False)
    durable: Annotated[bool, "The created queue survives a restart of RabbitMQ."] = field(
        name="queue.durable", default=False
    )
    auto_delete: Annotated[bool, "The created queue is deleted after its last consumer."] = field(
        name="queue.auto_delete", default=False
    )
    exclusive: Annotated[bool, "The created queue is deleted at the end of the run."] = field(
        name="queue.exclusive", default=False
    )
    body: Annotated[str, "The message."] = field(name="message.body", default="")
    encoded: Annotated[str, "The message in base64, instead of message.body."] = field(
        name="message.base64Body", default=""
    )
    content_type: Annotated[str, "The message's content type."] = field(
        name="message.content_type", default="text/plain"
    )
    delivery_mode: Annotated[Literal["0", "1", "2"], "2 survives a restart in a durable queue, 0 and 1 don't."] = field(
        name="message.delivery_mode", default="2"
    )
    message_id: Annotated[str, "The message's id. Default: random."] = field(name="message.messageId", default="")
    headers: Annotated[dict[str, str], "The message's headers."] = field(name="message.headers", default_factory=dict)
    mandatory: Annotated[bool, "Whether the run fails if no queue gets the message."] = True

    def __post_init__(self) -> None:
        super().__post_init__()
        check_addresses("url", self.servers(), ("amqp", "amqps"), "amqp://USER:PASSWORD@HOST/VHOST")
        if len(self.queue.encode()) > _MAX_QUEUE_NAME_BYTES:
            raise ValueError(f"queue.name: is longer than {_MAX_QUEUE_NAME_BYTES} bytes: write a shorter one")
        if self.body and self.encoded:
            raise ValueError("message.base64Body: is set, and so is message.body: write one of them")
        if not has_placeholders(self.encoded):
            self.message()

    def servers(self) -> Sequence[str]:
        return _URL_SEPARATOR_PATTERN.split(self.url.strip())

    def message(self) -> bytes:
        """Return the message's body. Raises ValueError for invalid base64."""
        try:
            return base64.b64decode(self.encoded, validate=True) if self.encoded else self.body.encode()
        except ValueError as error:
            fix = "encode the message, or write message.body"
            raise ValueError(f"message.base64Body: is not base64 ({error}): {fix}") from None


class RabbitMq(Publisher[RabbitMqOptions]):
    """Sends a message to a queue or an exchange of RabbitMQ."""

    async def send(self) -> None:
        from aio_pika.exceptions import ChannelClosed, DeliveryError, PublishError

        options = self.options
        exchange = "" if options.exchange == _DEFAULT_EXCHANGE else options.exchange
        target = f"exchange {exchange} with routing key {options.queue}" if exchange else f"queue {options.queue}"
        connection = await self.first(options.servers(), self._connect)
        try:
            channel = await connection.channel(on_return_raises=True)
            if options.create:
                await channel.declare_queue(
                    options.queue, durable=options.durable, auto_delete=options.auto_delete, exclusive=options.exclusive
                )
            self.known = MAYBE
            await self._publish(await channel.get_exchange(exchange, ensure=False))
        except PublishError:
            raise Failed(f"no queue got the message: {target} leads to none") from None
        except DeliveryError:
            raise Failed(f"RabbitMQ refused the message: {target} is full or can't store it") from None
        except ChannelClosed as error:
            raise Failed(f"RabbitMQ refused: {error}") from None
        print(f"sent to {target}")

    async def _publish(self, exchange: AbstractExchange) -> None:
        from aio_pika import DeliveryMode, Message

        message = Message(
            self.options.message(),
            headers=dict(self.options.headers),
            content_type=self.options.content_type,
            delivery_mode=DeliveryMode.PERSISTENT if self.options.delivery_mode == "2" else DeliveryMode.NOT_PERSISTENT,
            message_id=self.options.message_id or None,
        )
        await exchange.publish(message, self.options.queue, mandatory=self.options.mandatory)

    async def _connect(self, url: str) -> AbstractConnection:
        from aio_pika import connect
        from aio_pika.exceptions import InvalidFrameError
        from yarl import URL

        address = URL(url)
        if self.options.user:
            address = address.with_user(self.options.user).with_password(self.options.password)
        tls = self.options.tls() if address.scheme == "amqps" else None
        try:
            connection = await connect(address, timeout=self.patience, ssl_context=tls)
        except ConnectionError as error:
            raise error.__cause__ if isinstance(error.__cause__, OSError) else error from None
        except InvalidFrameError as error:  # The library drops the broker's reason, and only says what it expected.
            refusal = "the virtual host does not exist, or the user may not use it"
            raise ConnectionError(refusal if "Connection.OpenOk" in str(error) else error) from None
        self.open.push_async_callback(connection.close)
        return connection

    @classmethod
    def missing(cls) -> str:
        return missing_package("aio_pika", "rabbitmq")
