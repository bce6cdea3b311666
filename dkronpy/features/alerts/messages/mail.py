"""Composes the mails of alerts and of execution reports, and chooses their mail server."""

import hashlib
import re
import socket
from collections.abc import Sequence
from datetime import UTC, datetime
from email.errors import HeaderParseError
from email.headerregistry import Address
from email.message import EmailMessage
from email.utils import getaddresses, parseaddr
from typing import TYPE_CHECKING, Final

from dkronpy.cluster.config import Settings
from dkronpy.core.values.units import SECOND, TimeNs
from dkronpy.features.alerts.messages.facts import common_topic
from dkronpy.features.alerts.messages.http import DeliveryError
from dkronpy.features.alerts.messages.message import AlertMessage, as_html, as_text
from dkronpy.features.alerts.messages.oauth import OAuthClient
from dkronpy.features.alerts.messages.partial_deliveries import PartialDeliveries
from dkronpy.features.alerts.messages.smtp import MailServer, deliver_mail
from dkronpy.features.alerts.model.channel import MAIL_ADDRESS_PATTERN, Encryption, Mail
from dkronpy.features.alerts.model.notification import Notification
from dkronpy.util.plain_text import to_single_line

if TYPE_CHECKING:
    pass


_MESSAGE_ID_PATTERN: Final = re.compile(r"[A-Za-z0-9._-]{1,100}")
_DEFAULT_PORTS: Final = {Encryption.TLS: 465, Encryption.STARTTLS: 587}


class Mailer:
    """Sends mails. Use the same object for all attempts of a mail, because it remembers who has received the mail."""

    def __init__(self) -> None:
        self._deliveries = PartialDeliveries()

    async def send(
        self, id: str, mail: EmailMessage, server: MailServer, receivers: Sequence[str], settings: Settings
    ) -> None:
        """Send a mail to the receivers that have neither received nor permanently rejected it. Raises DeliveryError if
        a receiver still lacks the mail, or PermanentDeliveryError if no retry can change that."""
        remaining = self._deliveries.list_remaining(id, receivers)
        refusals = await deliver_mail(server, mail, remaining, settings.mail_helo) if remaining else {}
        self._deliveries.conclude(id, receivers, dict.fromkeys(remaining) | refusals)


def choose_mail_server(mail: Mail | None, settings: Settings) -> MailServer:
    """Return the channel's mail server, or else the mail server in the agent's settings. The login from the settings is
    never sent to another host. Raises DeliveryError if no mail server is configured."""
    if mail is not None and mail.host:
        port = mail.port or _DEFAULT_PORTS.get(mail.encryption, 587 if mail.username else 25)
        where = "the channel's host and port", "the channel's username and password"
        client = OAuthClient(mail.oauth_url, mail.oauth_client_id, mail.oauth_client_secret, mail.oauth_scope)
        oauth = client if client.token_url else None
        return MailServer(mail.host, port, mail.encryption, mail.username, mail.password, *where, oauth)
    if not settings.mail_host:
        for_all = "set mail-host on every server, which also mails every run of jobs with an owner_email"
        fix = for_all if mail is None else "set host in the channel (--host)"
        raise DeliveryError(f"there is no mail server: {fix}")
    mail = mail or Mail(to=())
    login = (mail.username, mail.password) if mail.username else (settings.mail_username, settings.mail_password)
    return MailServer(settings.mail_host, mail.port or settings.mail_port, mail.encryption, *login)


def choose_sender(mail: Mail | None, settings: Settings) -> str:
    """Return the sender: an address, or a name with an address."""
    return (mail.sender if mail else "") or settings.mail_from or f"dkron@{socket.gethostname()}"


def parse_addresses(text: str) -> list[str]:
    """Return the addresses in a job's `owner_email`. Raises DeliveryError if there is none."""
    entries = getaddresses([to_single_line(text, 10_000)])
    addresses = [address for _, address in entries if MAIL_ADDRESS_PATTERN.fullmatch(address)]
    if not addresses:
        raise DeliveryError(f"{to_single_line(text, 100)!r} is not a mail address: correct the job's owner_email")
    return list(dict.fromkeys(addresses))


def compose_mail(
    id: str, notification: Notification, message: AlertMessage, sender: str, receivers: Sequence[str], now: TimeNs
) -> EmailMessage:
    """Return the mail. Its `Message-ID` depends only on the notification, so mail programs recognise a repetition."""
    mail = build_empty_mail(id, message.title, sender, receivers, now)
    if thread := common_topic(notification):
        domain = str(mail["Message-ID"]).rpartition("@")[2]
        mail["In-Reply-To"] = mail["References"] = f"<{_digest(thread)}.dkron@{domain}"
    mail.set_content(as_text(message), cte="quoted-printable")
    mail.add_alternative(as_html(message), subtype="html", cte="quoted-printable")
    return mail


def build_empty_mail(id: str, subject: str, sender: str, receivers: Sequence[str], at: TimeNs) -> EmailMessage:
    """Return a mail with headers but no body. Raises DeliveryError if an address is invalid."""
    name, address = parseaddr(to_single_line(sender))
    mail = EmailMessage()
    try:
        mail["From"] = Address(name, addr_spec=address)
        mail["To"] = [Address(addr_spec=receiver) for receiver in receivers]
    except HeaderParseError, ValueError, IndexError:
        raise DeliveryError(f"the sender {to_single_line(sender, 100)!r} or a receiver is not a mail address") from None
    mail["Subject"] = subject
    mail["Date"] = datetime.fromtimestamp(at / SECOND, UTC)
    local_part = id if _MESSAGE_ID_PATTERN.fullmatch(id) else _digest(id)
    mail["Message-ID"] = f"<{local_part}@{address.rpartition('@')[2] or 'dkron'}>"
    mail["Auto-Submitted"] = "auto-generated"
    mail["X-Auto-Response-Suppress"] = "All"  # Exchange ignores the line above
    return mail


def _digest(text: str) -> str:
    return hashlib.sha256(text.encode("utf-8", "surrogatepass")).hexdigest()[:32]
