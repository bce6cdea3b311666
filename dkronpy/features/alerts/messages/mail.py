"""Writes and sends mail."""

from __future__ import annotations

import asyncio
import hashlib
import ipaddress
import re
import socket
import ssl
from collections.abc import Sequence
from contextlib import suppress
from datetime import UTC, datetime
from email.errors import HeaderParseError
from email.headerregistry import Address
from email.message import EmailMessage
from email.utils import getaddresses, parseaddr
from typing import TYPE_CHECKING, Final

import msgspec

from dkronpy.cluster.config import Settings
from dkronpy.core.values.units import SECOND
from dkronpy.features.alerts.messages.facts import topic
from dkronpy.features.alerts.messages.http import NotSent, Undeliverable, quoted
from dkronpy.features.alerts.messages.message import Message, as_html, as_text
from dkronpy.features.alerts.model.channel import MAIL_ADDRESS, Encryption, Mail
from dkronpy.features.alerts.model.notification import Notification
from dkronpy.util.loops import canonical_name
from dkronpy.util.net.hosts import join_host_port
from dkronpy.util.plain_text import one_line
from dkronpy.util.tls.outgoing import default_context

if TYPE_CHECKING:
    import aiosmtplib

# ---- Delivers mail by SMTP.

GREETING, CONFIRMATION = 300.0, 600.0
"""Seconds to wait for each answer before the mail, and from then on (RFC 5321, 4.5.3.2). A server may have delivered a
mail that it has not confirmed yet, so giving up earlier sends it twice."""
TLS_PORT: Final = 465
_LOOK_UP: Final = 5.0
"""Seconds to wait for this machine's full name."""
_FULL_NAME: Final = re.compile(r"[A-Za-z0-9-]+(\.[A-Za-z0-9-]+)+")
_NAMELESS: Final = "-"
"""Keeps the client from looking up a name itself."""
_NEEDS_LOGIN: Final = 530


class MailServer(msgspec.Struct, frozen=True):
    """A mail server, and where its settings are: `settings` names them in errors."""

    host: str
    port: int
    encryption: Encryption = Encryption.AUTO
    username: str = ""
    password: str = ""
    settings: str = "mail-host and mail-port"
    login_settings: str = "mail-username and mail-password"

    def __str__(self) -> str:
        return f"the mail server {join_host_port(one_line(self.host, 100), self.port)}"

    @property
    def local(self) -> bool:
        """Whether it runs on this machine."""
        try:
            return self.host == "localhost" or ipaddress.ip_address(self.host).is_loopback
        except ValueError:
            return False


async def deliver(server: MailServer, mail: EmailMessage, receivers: Sequence[str], helo: str) -> dict[str, NotSent]:
    """Send a mail to these addresses, after a greeting with `helo` or this machine's name. Return why the server
    rejects some of them. Raises NotSent for all other failures."""
    import aiosmtplib

    tls = server.encryption is Encryption.TLS or (server.encryption is Encryption.AUTO and server.port == TLS_PORT)
    # Mail servers make their own certificates when they are installed.
    checked = not (server.local and server.encryption is Encryption.AUTO)
    sender = parseaddr(str(mail["From"]))[1]
    client = aiosmtplib.SMTP(
        hostname=server.host,
        port=server.port,
        local_hostname=helo or await _full_name() or _NAMELESS,
        use_tls=tls,
        start_tls=False,
        validate_certs=checked,
        tls_context=await asyncio.to_thread(default_context) if checked else None,
        timeout=GREETING,
    )
    try:
        await client.connect()
        await _greet(client, Encryption.TLS if tls else server.encryption)
        if server.username:
            await _log_in(client, server)
        answers, _ = await client.send_message(mail, sender=sender, recipients=list(receivers), timeout=CONFIRMATION)
        refusals = [aiosmtplib.SMTPRecipientRefused(one.code, one.message, to) for to, one in answers.items()]
    except aiosmtplib.SMTPRecipientsRefused as error:
        refusals = error.recipients
    except (aiosmtplib.SMTPException, OSError, ValueError) as error:
        raise _failure(server, error, sender) from None
    else:
        with suppress(aiosmtplib.SMTPException, OSError):  # the server has accepted the mail already
            await client.quit(timeout=1)
    finally:
        client.close()
    return {refusal.recipient: _failure(server, refusal, sender) for refusal in refusals}


async def _full_name() -> str:
    """Return this machine's name with its domain; "" if it has none. Many mail servers reject other names."""
    name = socket.gethostname()
    if "." not in name:
        with suppress(OSError, UnicodeError):  # TimeoutError, too
            name = await canonical_name(name, _LOOK_UP)
    return name if _FULL_NAME.fullmatch(name) and not name.startswith("localhost.") else ""


async def _greet(client: aiosmtplib.SMTP, encryption: Encryption) -> None:
    """Greet the server, and start to encrypt. A machine without a full name gives its address, as RFC 5321 says."""
    import aiosmtplib

    if client.local_hostname == _NAMELESS:
        address = client.get_transport_info("sockname")[0].partition("%")[0]
        client.local_hostname = f"[IPv6:{address}]" if ":" in address else f"[{address}]"
    try:
        await client.ehlo()
    except aiosmtplib.SMTPHeloError:
        if not client.is_connected:
            raise
        await client.helo()
    if encryption is Encryption.STARTTLS or (encryption is Encryption.AUTO and client.supports_extension("starttls")):
        await client.starttls()


async def _log_in(client: aiosmtplib.SMTP, server: MailServer) -> None:
    encrypted = client.get_transport_info("sslcontext") is not None
    if not (encrypted or server.local or server.encryption is Encryption.NONE):
        raise NotSent(
            f"{server} offers no encryption, so the password was not sent: use a port with encryption, such as 587, or "
            "a server that needs no login"
        )
    await client.login(server.username, server.password)


def _failure(server: MailServer, error: Exception, sender: str) -> NotSent:
    """A 5xx answer to the sender, a receiver or the mail is final. A failed login is not: it says nothing about the
    mail."""
    from aiosmtplib import SMTPDataError, SMTPRecipientRefused, SMTPSenderRefused

    of_mail = isinstance(error, SMTPSenderRefused | SMTPRecipientRefused | SMTPDataError)
    final = of_mail and error.code >= 500 and error.code != _NEEDS_LOGIN
    return (Undeliverable if final else NotSent)(_why(server, error, sender))


def _why(server: MailServer, error: Exception, sender: str) -> str:
    """Return what failed, and what to do about it."""
    import aiosmtplib

    secrets = (server.password,)
    match error:
        case aiosmtplib.SMTPAuthenticationError():
            return f"{server} rejects the login of {one_line(server.username, 100)}: check {server.login_settings}"
        case aiosmtplib.SMTPResponseException() if error.code == _NEEDS_LOGIN:
            return f"{server} needs a login or encryption: check {server.login_settings}"
        case aiosmtplib.SMTPSenderRefused():
            answer = quoted(f"{error.code} {error.message}", secrets)
            return f"{server} rejects the sender {one_line(sender, 100)}, which mail-from can change{answer}"
        case aiosmtplib.SMTPRecipientRefused():
            answer = quoted(f"{error.code} {error.message}", secrets)
            return f"{server} rejects the receiver {one_line(error.recipient, 100)}{answer}"
        case aiosmtplib.SMTPHeloError():
            answer = quoted(f"{error.code} {error.message}", secrets)
            return f"{server} rejects this server's name, which mail-helo can change{answer}"
        case aiosmtplib.SMTPResponseException():
            return f"{server} does not accept the mail{quoted(f'{error.code} {error.message}', secrets)}"
        case ssl.SSLCertVerificationError():
            why = one_line(error.verify_message)
            return f"{server} has a certificate that is not trusted here ({why}): add its authority to the system's"
        case ssl.SSLError():
            return f"{server} does not speak TLS on this port: check {server.settings} and the encryption"
        case TimeoutError():
            return f"{server} did not answer in time: check {server.settings}, and the encryption"
        case aiosmtplib.SMTPConnectError() if isinstance(error.__cause__, OSError):
            return _why(server, error.__cause__, sender)
        case aiosmtplib.SMTPServerDisconnected():
            return f"{server} closed the connection before it accepted the mail"
        case aiosmtplib.SMTPException():
            return f"{server} can't take the mail{quoted(str(error), secrets)}"
        case OSError():
            return f"{server} can't be reached ({one_line(error.strerror or str(error))}): check {server.settings}"
        case _:
            return f"{server} can't be used{quoted(str(error), secrets)}: check {server.settings}"


# ---- Writes mails, and sends them with the channel's mail server or with that of the servers' settings.

_ID: Final = re.compile(r"[A-Za-z0-9._-]{1,100}")
_PORTS: Final = {Encryption.TLS: 465, Encryption.STARTTLS: 587}
_REMEMBERED: Final = 1000


class Mailer:
    """Sends mails. One object should send all attempts of a mail: it remembers who has received it."""

    def __init__(self) -> None:
        self._settled: dict[str, dict[str, NotSent | None]] = {}
        """By id, of a mail that has not reached everybody: who has it (None), and who was rejected for good."""

    async def send(
        self, id: str, mail: EmailMessage, server: MailServer, receivers: Sequence[str], settings: Settings
    ) -> None:
        """Send a mail to those who have neither received it nor rejected it for good. Raises NotSent if one of them
        does not have it, and Undeliverable if no further attempt can change that."""
        results = self._settled.get(id, {})
        if left := [receiver for receiver in receivers if receiver not in results]:
            results = results | dict.fromkeys(left) | await deliver(server, mail, left, settings.mail_helo)
        self._settled.pop(id, None)
        errors = [error for receiver in receivers if (error := results[receiver]) is not None]
        if not errors:
            return
        while len(self._settled) >= _REMEMBERED:
            del self._settled[next(iter(self._settled))]
        self._settled[id] = {to: one for to, one in results.items() if one is None or isinstance(one, Undeliverable)}
        first = min(errors, key=lambda error: isinstance(error, Undeliverable))
        raise type(first)(f"{first} (and {len(errors) - 1} more)" if len(errors) > 1 else str(first))


def server_of(mail: Mail | None, settings: Settings) -> MailServer:
    """Return the mail server of a channel, or that of the settings. Their login is never sent to another server. Raises
    NotSent if there is none."""
    if mail is not None and mail.host:
        port = mail.port or _PORTS.get(mail.encryption, 587 if mail.username else 25)
        where = "the channel's host and port", "the channel's username and password"
        return MailServer(mail.host, port, mail.encryption, mail.username, mail.password, *where)
    if not settings.mail_host:
        for_all = "set mail-host on every server, which also mails every run of jobs with an owner_email"
        raise NotSent(f"there is no mail server: {for_all if mail is None else 'set host in the channel (--host)'}")
    login = (
        (mail.username, mail.password) if mail and mail.username else (settings.mail_username, settings.mail_password)
    )
    port = (mail.port if mail else 0) or settings.mail_port
    return MailServer(settings.mail_host, port, mail.encryption if mail else Encryption.AUTO, *login)


def sender_of(mail: Mail | None, settings: Settings) -> str:
    """Return the sender: an address, or a name with an address."""
    return (mail.sender if mail else "") or settings.mail_from or f"dkron@{socket.gethostname()}"


def addresses(text: str) -> list[str]:
    """Return the addresses in a job's `owner_email`. Raises NotSent if there is none."""
    addresses = [address for _, address in getaddresses([one_line(text, 10_000)]) if MAIL_ADDRESS.fullmatch(address)]
    if not addresses:
        raise NotSent(f"{one_line(text, 100)!r} is not a mail address: correct the job's owner_email")
    return list(dict.fromkeys(addresses))


def compose(
    id: str, notification: Notification, message: Message, sender: str, receivers: Sequence[str], now: int
) -> EmailMessage:
    """Return the mail. Its `Message-ID` depends only on the notification, so mail programs recognise a repetition."""
    mail = envelope(id, message.title, sender, receivers, now)
    if thread := topic(notification):
        domain = str(mail["Message-ID"]).rpartition("@")[2]
        mail["In-Reply-To"] = mail["References"] = f"<{_digest(thread)}.dkron@{domain}"
    mail.set_content(as_text(message), cte="quoted-printable")
    mail.add_alternative(as_html(message), subtype="html", cte="quoted-printable")
    return mail


def envelope(id: str, subject: str, sender: str, receivers: Sequence[str], at: int) -> EmailMessage:
    """Return a mail without its text. Its `Message-ID` only depends on `id` and the sender. Raises NotSent if an
    address is invalid."""
    name, address = parseaddr(one_line(sender))
    mail = EmailMessage()
    try:
        mail["From"] = Address(name, addr_spec=address)
        mail["To"] = [Address(addr_spec=receiver) for receiver in receivers]
    except (HeaderParseError, ValueError, IndexError):
        raise NotSent(f"the sender {one_line(sender, 100)!r} or a receiver is not a mail address") from None
    mail["Subject"] = subject
    mail["Date"] = datetime.fromtimestamp(at / SECOND, UTC)
    mail["Message-ID"] = f"<{id if _ID.fullmatch(id) else _digest(id)}@{address.rpartition('@')[2] or 'dkron'}>"
    mail["Auto-Submitted"] = "auto-generated"
    mail["X-Auto-Response-Suppress"] = "All"  # Exchange ignores the line above
    return mail


def _digest(text: str) -> str:
    return hashlib.sha256(text.encode("utf-8", "surrogatepass")).hexdigest()[:32]
