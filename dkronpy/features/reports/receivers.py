"""Sends Dkron's report about each execution: by mail, to a webhook, and to the monitoring service Cronitor."""

import asyncio
import json
import re
from collections.abc import Iterator, Mapping, Sequence
from email.message import EmailMessage
from typing import Final
from urllib.parse import quote, urlencode, urlsplit

import aiohttp

from dkronpy.cluster.config import Settings
from dkronpy.cluster.config.go_template import parse_go_template
from dkronpy.core.model.job import Job
from dkronpy.core.model.names import DRILL_JOB_NAME
from dkronpy.features.alerts.messages import mail
from dkronpy.features.alerts.messages.http import DeliveryError, create_session, send_request
from dkronpy.features.alerts.messages.markup import defuse_mentions_and_links, escape_for_slack
from dkronpy.features.reports.report import DkronReport
from dkronpy.util.plain_text import sanitize_text

# ---- Writes the mail about an execution, with Dkron's subject and text.


def mail_id(report: DkronReport) -> str:
    """Return an id that is the same whenever this report is sent."""
    return f"{report.execution.job}/{report.execution.id}/{report.execution.state}"


def compose(report: DkronReport, settings: Settings, sender: str, receivers: Sequence[str]) -> EmailMessage:
    """Return the mail. Raises DeliveryError if an address is invalid."""
    execution = report.execution
    result = "Success" if execution.success else "Failed"
    subject = f"{settings.mail_subject_prefix}{result} {execution.job} execution report"
    message = mail.build_empty_mail(mail_id(report), subject, sender, receivers, execution.finished or 0)
    text = parse_go_template(settings.mail_payload or "{{.Output}}").render(report.value, sanitize_text)
    message.set_content(text, cte="quoted-printable")
    return message


# ---- Writes the payload of a webhook. Values are escaped as the payload needs it, so that they stay text.

_FORM_TYPE: Final = "application/x-www-form-urlencoded"
_JSON_TYPE: Final = "application/json"
_SLACK_HOST: Final = "hooks.slack.com"
_JSON_START_PATTERN: Final = r"\s*(\{(?!\{)|\[)"


def render(template: str, headers: Mapping[str, str], url: str, report: DkronReport) -> tuple[bytes, Mapping[str, str]]:
    """Return the body and headers. A missing Content-Type is added for JSON and for Slack's forms (`payload={…}`)."""
    content_type = next((value for name, value in headers.items() if name.lower() == "content-type"), "").lower()
    is_form = _FORM_TYPE in content_type or (not content_type and template.startswith("payload="))
    json_start = f"={_JSON_START_PATTERN}" if is_form else rf"\A{_JSON_START_PATTERN}"
    has_json = "json" in content_type or re.search(json_start, template) is not None
    if not content_type and (is_form or has_json):
        headers = {**headers, "Content-Type": _FORM_TYPE if is_form else _JSON_TYPE}

    def escape(value: str) -> str:
        if urlsplit(url).hostname == _SLACK_HOST:
            value = escape_for_slack(value)
        value = defuse_mentions_and_links(value)
        if has_json:
            value = json.dumps(value, ensure_ascii=False)[1:-1]  # the template has the quotes
        return quote(value, safe=" ") if is_form else value

    return parse_go_template(template).render(report.value, escape).encode(), headers


# ---- Sends reports to the receivers in the server's settings: the job's owner by mail, a webhook, and Cronitor.

MAIL_RECEIVER: Final = "mail"
WEBHOOK_RECEIVER: Final = "webhook"
CRONITOR_RECEIVER: Final = "cronitor"
ATTEMPT_TIMEOUT_SECONDS: Final = 30.0
_MAX_CRONITOR_MESSAGE_CHARS: Final = 300


def start_report_receivers(settings: Settings) -> Iterator[str]:
    """Yield the receivers of a report on an execution that has started."""
    if settings.pre_webhook_endpoint and settings.pre_webhook_payload:
        yield WEBHOOK_RECEIVER
    if settings.cronitor_endpoint:
        yield CRONITOR_RECEIVER


def end_report_receivers(settings: Settings, job: Job) -> Iterator[str]:
    """Yield the receivers of a report on an execution that has ended. A job with its own `notify.to` gets no report
    mail. A chain, whose steps are reported, and the test job of a failover drill get no report at all."""
    if job.steps or job.name == DRILL_JOB_NAME:
        return
    if settings.mail_host and job.owner_email and job.notify.to is None:
        yield MAIL_RECEIVER
    if settings.webhook_endpoint and settings.webhook_payload:
        yield WEBHOOK_RECEIVER
    if settings.cronitor_endpoint:
        yield CRONITOR_RECEIVER


class ReportClient:
    """Sends reports, and keeps HTTP connections open between them."""

    def __init__(self) -> None:
        self._mailer = mail.Mailer()
        self._session: aiohttp.ClientSession | None = None

    async def aclose(self) -> None:
        if self._session is not None:
            await self._session.close()

    async def send(self, receiver: str, report: DkronReport, job: Job, settings: Settings) -> None:
        """Send a report to one receiver, unless the settings no longer name the receiver. Raises DeliveryError."""
        ended = report.execution.state.is_final
        if receiver not in (end_report_receivers(settings, job) if ended else start_report_receivers(settings)):
            return
        if receiver == MAIL_RECEIVER:  # SMTP has its own timeouts
            receivers = mail.parse_addresses(job.owner_email)
            message = compose(report, settings, mail.choose_sender(None, settings), receivers)
            server = mail.choose_mail_server(None, settings)
            await self._mailer.send(mail_id(report), message, server, receivers, settings)
            return
        self._session = self._session or create_session()
        call = _call_cronitor if receiver == CRONITOR_RECEIVER else _call_webhook
        try:
            async with asyncio.timeout(ATTEMPT_TIMEOUT_SECONDS):
                await call(self._session, report, settings)
        except TimeoutError:
            raise DeliveryError(f"it took more than {ATTEMPT_TIMEOUT_SECONDS:.0f} seconds") from None


async def _call_webhook(session: aiohttp.ClientSession, report: DkronReport, settings: Settings) -> None:
    if report.execution.state.is_final:
        setting = "webhook-endpoint"
        url = settings.webhook_endpoint
        body, headers = render(settings.webhook_payload, dict(settings.webhook_headers), url, report)
    else:
        setting = "pre-webhook-endpoint"
        url = settings.pre_webhook_endpoint
        body, headers = render(settings.pre_webhook_payload, dict(settings.pre_webhook_headers), url, report)
    await send_request("POST", url, body, setting, headers=headers, secrets=[url, *headers.values()], session=session)


async def _call_cronitor(session: aiohttp.ClientSession, report: DkronReport, settings: Settings) -> None:
    url = _cronitor_url(settings.cronitor_endpoint, report)
    await send_request("GET", url, b"", "cronitor-endpoint", secrets=[settings.cronitor_endpoint], session=session)


def _cronitor_url(endpoint: str, report: DkronReport) -> str:
    """Return the address that tells Cronitor about the execution. All attempts on a node are one series."""
    execution = report.execution
    if not execution.state.is_final:
        state = "run"
        message = "started"
    elif execution.success:
        state = "complete"
        message = "succeeded"
    else:
        state = "fail"
        message = execution.error or f"failed with exit code {execution.exit_code}"
    node = execution.retry_of or execution.node
    query = {
        "host": execution.node,
        "message": message[:_MAX_CRONITOR_MESSAGE_CHARS],
        "series": f"{execution.run_id}-{node}",
        "state": state,
    }
    return f"{endpoint.rstrip('/')}/{quote(execution.job, safe='')}?{urlencode(query)}"
