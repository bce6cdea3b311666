"""The output processor that sends a mail about an execution."""

from __future__ import annotations

import msgspec

from dkronpy.core.model.outage import Outage, Problem
from dkronpy.core.options.processors import Email
from dkronpy.features.alerts.messages.mail import Mailer, MailServer, compose, sender_of, server_of
from dkronpy.features.alerts.model.channel import Encryption
from dkronpy.features.alerts.model.notification import Notification, Subject
from dkronpy.features.reports.processors.result import Result, entry, message_about


class Provider(msgspec.Struct, frozen=True, rename="camel", forbid_unknown_fields=True):
    """An entry of `dkron-processor-email.yml`."""

    host: str
    port: int = 0
    username: str = ""
    password: str = ""
    sender: str = msgspec.field(default="", name="from")
    subject_prefix: str = ""


async def send_mail(options: Email, result: Result, mailer: Mailer) -> None:
    """Raises DeliveryError and HistoryError."""
    provider = await entry("email", options.provider, Provider) if options.provider else None
    server = server_of(None, result.settings) if provider is None else _to_mail_server(provider)
    sender = provider.sender if provider is not None and provider.sender else sender_of(None, result.settings)
    message = await message_about(result)
    if provider is not None:
        message = msgspec.structs.replace(message, subject=f"{provider.subject_prefix}{message.subject}")
    execution = result.execution
    now = execution.finished or execution.group
    # This placeholder notification puts the mail into the same thread as the job's alert mails.
    subject = Subject(execution.job, Outage(Problem.FAILED, since=now, due=now))
    id = f"{execution.job}-{execution.id}"
    mail = compose(id, Notification("", now, (subject,)), message, sender, options.emails, now)
    await mailer.send(id, mail, server, options.emails, result.settings)


def _to_mail_server(provider: Provider) -> MailServer:
    port = provider.port or (587 if provider.username else 25)
    file = "in dkron-processor-email.yml"
    login = provider.username, provider.password, f"host and port {file}", f"username and password {file}"
    return MailServer(provider.host, port, Encryption.AUTO, *login)
