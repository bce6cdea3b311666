"""Delivers mail by SMTP."""

import asyncio
import ipaddress
import re
import socket
import ssl
from base64 import b64encode
from collections.abc import Sequence
from contextlib import suppress
from email.message import EmailMessage
from email.utils import parseaddr
from typing import TYPE_CHECKING, Final

import msgspec

from dkronpy.features.alerts.messages.http import DeliveryError, PermanentDeliveryError, quote_response
from dkronpy.features.alerts.messages.oauth import OAuthClient
from dkronpy.features.alerts.model.channel import Encryption
from dkronpy.util.loops import canonical_name
from dkronpy.util.net.hosts import join_host_port
from dkronpy.util.plain_text import to_single_line
from dkronpy.util.tls.outgoing import default_context

if TYPE_CHECKING:
    import aiosmtplib

# RFC 5321 (4.5.3.2) recommends these timeouts. A server may have delivered a mail that it has not confirmed yet, so
# giving up earlier would send the mail twice.
COMMAND_TIMEOUT_SECONDS: Final = 300.0
CONFIRMATION_TIMEOUT_SECONDS: Final = 600.0
TLS_PORT: Final = 465
_NAME_LOOKUP_TIMEOUT_SECONDS: Final = 5.0
_FQDN_PATTERN: Final = re.compile(r"[A-Za-z0-9-]+(\.[A-Za-z0-9-]+)+")
_NO_HOSTNAME: Final = "-"
"""This placeholder keeps aiosmtplib from looking up the host name itself. `_greet` replaces it."""
_LOGIN_REQUIRED_CODE: Final = 530
_WRONG_LOGIN_STATUS: Final = "5.7.8 "
_PASSWORDS_ENDED_STATUS: Final = "5.7.30 "
"""Microsoft 365 answers with this status where it has ended logins with a password."""


class MailServer(msgspec.Struct, frozen=True):
    """A mail server. Errors quote `settings` and `login_settings` to tell users which options to correct."""

    host: str
    port: int
    encryption: Encryption = Encryption.AUTO
    username: str = ""
    password: str = ""
    settings: str = "mail-host and mail-port"
    login_settings: str = "mail-username and mail-password"
    oauth: OAuthClient | None = None

    def __str__(self) -> str:
        return f"the mail server {join_host_port(to_single_line(self.host, 100), self.port)}"

    @property
    def is_local(self) -> bool:
        try:
            return self.host == "localhost" or ipaddress.ip_address(self.host).is_loopback
        except ValueError:
            return False


async def deliver_mail(
    server: MailServer, mail: EmailMessage, receivers: Sequence[str], helo: str
) -> dict[str, DeliveryError]:
    """Send a mail, and return an error for each address that the server rejects. The greeting uses `helo`, or else this
    machine's name. Raises DeliveryError for all other failures."""
    import aiosmtplib

    tls = server.encryption is Encryption.TLS or (server.encryption is Encryption.AUTO and server.port == TLS_PORT)
    # A local mail server usually has a self-signed certificate from its installation.
    verify_certificate = not (server.is_local and server.encryption is Encryption.AUTO)
    sender = parseaddr(str(mail["From"]))[1]
    client = aiosmtplib.SMTP(
        hostname=server.host,
        port=server.port,
        local_hostname=helo or await _look_up_fqdn() or _NO_HOSTNAME,
        use_tls=tls,
        start_tls=False,
        validate_certs=verify_certificate,
        tls_context=await asyncio.to_thread(default_context) if verify_certificate else None,
        timeout=COMMAND_TIMEOUT_SECONDS,
    )
    try:
        await client.connect()
        await _greet(client, Encryption.TLS if tls else server.encryption)
        if server.username:
            await _log_in(client, server)
        replies, _ = await client.send_message(
            mail, sender=sender, recipients=list(receivers), timeout=CONFIRMATION_TIMEOUT_SECONDS
        )
        refusals = [aiosmtplib.SMTPRecipientRefused(reply.code, reply.message, to) for to, reply in replies.items()]
    except aiosmtplib.SMTPRecipientsRefused as error:
        refusals = error.recipients
    except (aiosmtplib.SMTPException, OSError, ValueError) as error:
        raise _to_delivery_error(server, error, sender) from None
    else:
        with suppress(aiosmtplib.SMTPException, OSError):  # the server has accepted the mail already
            await client.quit(timeout=1)
    finally:
        client.close()
    return {refusal.recipient: _to_delivery_error(server, refusal, sender) for refusal in refusals}


async def _look_up_fqdn() -> str:
    """Return this machine's fully qualified name, or "" if it has none. Many mail servers reject short names."""
    name = socket.gethostname()
    if "." not in name:
        with suppress(OSError, UnicodeError):  # includes TimeoutError
            name = await canonical_name(name, _NAME_LOOKUP_TIMEOUT_SECONDS)
    return name if _FQDN_PATTERN.fullmatch(name) and not name.startswith("localhost.") else ""


async def _greet(client: aiosmtplib.SMTP, encryption: Encryption) -> None:
    """Greet the server, and start to encrypt. A machine without a full name gives its address, as RFC 5321 says."""
    import aiosmtplib

    if client.local_hostname == _NO_HOSTNAME:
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
    from aiosmtplib import SMTPAuthenticationError

    encrypted = client.get_transport_info("sslcontext") is not None
    if not (encrypted or server.is_local or server.encryption is Encryption.NONE):
        fix = "use a port with encryption, such as 587, or a server that needs no login"
        raise DeliveryError(f"{server} offers no encryption, so the password was not sent: {fix}")
    user = server.username
    secret = await server.oauth.fetch_token() if server.oauth else server.password
    try:
        await (client.auth_xoauth2 if server.oauth else client.login)(user, secret)
    except SMTPAuthenticationError as error:
        # A server may repeat what it was sent, which is one of these texts in Base64.
        sent = (secret, f"\0{user}\0{secret}", f"user={user}\1auth=Bearer {secret}\1\1")
        secrets = [secret, *(b64encode(text.encode()).decode() for text in sent)]
        reply = quote_response(f"{error.code} {error.message}", secrets) or f": {error.code}"
        if error.message.startswith(_PASSWORDS_ENDED_STATUS):
            reply += "; use a channel that logs in with OAuth (--oauth-url)"
        elif error.message.startswith(_WRONG_LOGIN_STATUS) and not server.oauth:
            reply += f"; check {server.login_settings}"
        raise DeliveryError(f"{server} rejects the login of {to_single_line(user, 100)}{reply}") from None


def _to_delivery_error(server: MailServer, error: Exception, sender: str) -> DeliveryError:
    """Convert an SMTP error. A 5xx reply to the sender, a receiver or the mail is permanent. A failed login is not,
    because it says nothing about the mail."""
    from aiosmtplib import SMTPDataError, SMTPRecipientRefused, SMTPSenderRefused

    is_about_mail = isinstance(error, SMTPSenderRefused | SMTPRecipientRefused | SMTPDataError)
    is_permanent = is_about_mail and error.code >= 500 and error.code != _LOGIN_REQUIRED_CODE
    return (PermanentDeliveryError if is_permanent else DeliveryError)(_explain_error(server, error, sender))


def _explain_error(server: MailServer, error: Exception, sender: str) -> str:
    """Return what failed, and what to do about it."""
    import aiosmtplib

    secrets = (server.password,)
    reply = ""
    if isinstance(error, aiosmtplib.SMTPResponseException):
        reply = quote_response(f"{error.code} {error.message}", secrets)
    match error:
        case aiosmtplib.SMTPResponseException() if error.code == _LOGIN_REQUIRED_CODE:
            return f"{server} needs a login or encryption{reply}; check {server.login_settings}"
        case aiosmtplib.SMTPSenderRefused():
            return f"{server} rejects the sender {to_single_line(sender, 100)}, which mail-from can change{reply}"
        case aiosmtplib.SMTPRecipientRefused():
            return f"{server} rejects the receiver {to_single_line(error.recipient, 100)}{reply}"
        case aiosmtplib.SMTPHeloError():
            return f"{server} rejects this server's name, which mail-helo can change{reply}"
        case aiosmtplib.SMTPResponseException():
            return f"{server} does not accept the mail{reply}"
        case ssl.SSLCertVerificationError():
            why = to_single_line(error.verify_message)
            return f"{server} has a certificate that is not trusted here ({why}): add its authority to the system's"
        case ssl.SSLError():
            return f"{server} does not speak TLS on this port: check {server.settings} and the encryption"
        case TimeoutError():
            return f"{server} did not answer in time: check {server.settings}, and the encryption"
        case aiosmtplib.SMTPConnectError() if isinstance(error.__cause__, OSError):
            return _explain_error(server, error.__cause__, sender)
        case aiosmtplib.SMTPServerDisconnected():
            return f"{server} closed the connection before it accepted the mail"
        case aiosmtplib.SMTPException():
            return f"{server} can't take the mail{quote_response(str(error), secrets)}"
        case OSError():
            why = to_single_line(error.strerror or str(error))
            return f"{server} can't be reached ({why}): check {server.settings}"
        case _:
            return f"{server} can't be used{quote_response(str(error), secrets)}: check {server.settings}"
