"""The output processor that sends a mail about an execution."""

import msgspec

from dkronpy.core.model.outage import Outage, OutageKind
from dkronpy.core.options.processors import EmailProcessorConfig
from dkronpy.features.alerts.messages.mail import Mailer, choose_mail_server, choose_sender, compose_mail
from dkronpy.features.alerts.messages.smtp import MailServer
from dkronpy.features.alerts.model.channel import Encryption
from dkronpy.features.alerts.model.notification import Notification, NotificationSubject
from dkronpy.features.reports.processors.result import ProcessorInput, read_config_entry, write_execution_message


class MailProviderConfig(msgspec.Struct, frozen=True, rename="camel", forbid_unknown_fields=True):
    """An entry of `dkron-processor-email.yml`."""

    host: str
    port: int = 0
    username: str = ""
    password: str = ""
    sender: str = msgspec.field(default="", name="from")
    subject_prefix: str = ""


async def send_mail(options: EmailProcessorConfig, result: ProcessorInput, mailer: Mailer) -> None:
    """Raises DeliveryError and HistoryError."""
    provider = await read_config_entry("email", options.provider, MailProviderConfig) if options.provider else None
    server = choose_mail_server(None, result.settings) if provider is None else _to_mail_server(provider)
    sender = provider.sender if provider is not None and provider.sender else choose_sender(None, result.settings)
    message = await write_execution_message(result)
    if provider is not None:
        message = msgspec.structs.replace(message, subject=f"{provider.subject_prefix}{message.subject}")
    execution = result.execution
    now = execution.finished or execution.run_id
    # This placeholder notification puts the mail into the same thread as the job's alert mails.
    subject = NotificationSubject(execution.job, Outage(OutageKind.FAILED, since=now, due=now))
    id = f"{execution.job}-{execution.id}"
    mail = compose_mail(id, Notification("", now, (subject,)), message, sender, options.emails, now)
    await mailer.send(id, mail, server, options.emails, result.settings)


def _to_mail_server(provider: MailProviderConfig) -> MailServer:
    port = provider.port or (587 if provider.username else 25)
    file = "in dkron-processor-email.yml"
    login = provider.username, provider.password, f"host and port {file}", f"username and password {file}"
    return MailServer(provider.host, port, Encryption.AUTO, *login)
