"""Sends Dkron's report about each execution: by mail, to a webhook, and to the monitoring service Cronitor."""

from __future__ import annotations

import asyncio
import json
import logging
import re
from collections.abc import Awaitable, Callable, Iterator, Mapping, Sequence
from email.message import EmailMessage
from typing import Final, TypeVar
from urllib.parse import quote, urlencode, urlsplit

from dkronpy.cluster.config import Settings
from dkronpy.cluster.config.go_template import parse_go_template
from dkronpy.core.model.job import Job
from dkronpy.core.model.names import DRILL_JOB_NAME
from dkronpy.core.model.runs.execution import Execution
from dkronpy.features.alerts.messages import mail
from dkronpy.features.alerts.messages.http import DeliveryError, PermanentDeliveryError, send_request
from dkronpy.features.alerts.messages.markup import escape_for_slack, without_mentions
from dkronpy.features.reports.report import DkronReport
from dkronpy.util.plain_text import sanitize_text

log = logging.getLogger(__name__)

# ---- Delivers reports to one receiver without letting it hold up anything else.

MAX_CONCURRENT_DELIVERIES: Final = 10
MAX_WAITING_REPORTS: Final = 10_000
"""This limit applies to each receiver, and a report takes about 5 kB. Further reports are given up at once."""
ATTEMPT_TIMEOUT_SECONDS: Final = 30.0
RETRY_DELAYS_SECONDS: Final = (1.0, 5.0, 30.0)
ERROR_LOG_INTERVAL_SECONDS: Final = 60.0

Result = TypeVar("Result")


class ReportSender:
    """Limits and retries the deliveries to one receiver. `count` gets `delivered` or `given_up` for each report."""

    def __init__(self, receiver: str, count: Callable[[str], None]) -> None:
        self._receiver = receiver
        self._count = count
        self._slots = asyncio.Semaphore(MAX_CONCURRENT_DELIVERIES)
        self._waiting = 0
        self._unlogged = 0
        self._last_logged_at = float("-inf")

    async def deliver(self, execution: Execution, send: Callable[[], Awaitable[Result]]) -> Result | None:
        """Send a report, with retries after a DeliveryError. Return the result, or None after giving up."""
        if self._waiting >= MAX_WAITING_REPORTS:
            self._give_up(execution, f"{MAX_WAITING_REPORTS} others are waiting")
            return None
        self._waiting += 1
        try:
            for wait in (0.0, *RETRY_DELAYS_SECONDS):
                await asyncio.sleep(wait)
                async with self._slots:
                    try:
                        result = await send()
                    except PermanentDeliveryError as error:
                        reason = str(error)
                        break
                    except DeliveryError as error:
                        reason = str(error)
                    except Exception as error:  # the leader must go on
                        log.exception("a report to %s failed", self._receiver)
                        reason = f"unexpected {type(error).__name__}"
                    else:
                        self._count("delivered")
                        return result
            self._give_up(execution, reason)
            return None
        finally:
            self._waiting -= 1

    def _give_up(self, execution: Execution, reason: str) -> None:
        """Count a report that was given up, and log it unless another report was logged recently."""
        self._count("given_up")
        now = asyncio.get_running_loop().time()
        if now < self._last_logged_at + ERROR_LOG_INTERVAL_SECONDS:
            self._unlogged += 1
            return
        others = f" (and {self._unlogged} others before)" if self._unlogged else ""
        fields = {"job": execution.job, "execution": execution.id}
        log.error("gave up a report to %s%s: %s", self._receiver, others, reason, extra=fields)
        self._last_logged_at = now
        self._unlogged = 0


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
        value = without_mentions(value)
        if has_json:
            value = json.dumps(value, ensure_ascii=False)[1:-1]  # the template has the quotes
        return quote(value, safe=" ") if is_form else value

    return parse_go_template(template).render(report.value, escape).encode(), headers


# ---- Sends reports to the receivers in the server's settings: the job's owner by mail, a webhook, and Cronitor.

MAIL_RECEIVER: Final = "mail"
WEBHOOK_RECEIVER: Final = "webhook"
CRONITOR_RECEIVER: Final = "cronitor"
_MAX_CRONITOR_MESSAGE_CHARS: Final = 300


def start_report_receivers(settings: Settings) -> Iterator[str]:
    """Yield the receivers of a report on an execution that has started."""
    if settings.pre_webhook_endpoint and settings.pre_webhook_payload:
        yield WEBHOOK_RECEIVER
    if settings.cronitor_endpoint:
        yield CRONITOR_RECEIVER


def end_report_receivers(settings: Settings, job: Job) -> Iterator[str]:
    """Yield the receivers of a report on an execution that has ended. A job with its own `notify.to` gets no report
    mail, and the test job of a failover drill (`DRILL_JOB_NAME`) gets no report at all."""
    if job.name == DRILL_JOB_NAME:
        return
    if settings.mail_host and job.owner_email and job.notify.to is None:
        yield MAIL_RECEIVER
    if settings.webhook_endpoint and settings.webhook_payload:
        yield WEBHOOK_RECEIVER
    if settings.cronitor_endpoint:
        yield CRONITOR_RECEIVER


async def send_report(receiver: str, report: DkronReport, job: Job, settings: Settings, mailer: mail.Mailer) -> None:
    """Send a report to one receiver, unless the settings no longer name the receiver. Raises DeliveryError."""
    ended = report.execution.state.is_final
    if receiver not in (end_report_receivers(settings, job) if ended else start_report_receivers(settings)):
        return
    if receiver == MAIL_RECEIVER:  # SMTP has its own timeouts
        receivers = mail.parse_addresses(job.owner_email)
        message = compose(report, settings, mail.choose_sender(None, settings), receivers)
        await mailer.send(mail_id(report), message, mail.choose_mail_server(None, settings), receivers, settings)
        return
    try:
        async with asyncio.timeout(ATTEMPT_TIMEOUT_SECONDS):
            if receiver == CRONITOR_RECEIVER:
                url = _cronitor_url(settings.cronitor_endpoint, report)
                await send_request("GET", url, b"", "cronitor-endpoint", secrets=[settings.cronitor_endpoint])
            else:
                await _call_webhook(report, settings)
    except TimeoutError:
        raise DeliveryError(f"it took more than {ATTEMPT_TIMEOUT_SECONDS:.0f} seconds") from None


async def _call_webhook(report: DkronReport, settings: Settings) -> None:
    if report.execution.state.is_final:
        setting = "webhook-endpoint"
        url = settings.webhook_endpoint
        body, headers = render(settings.webhook_payload, dict(settings.webhook_headers), url, report)
    else:
        setting = "pre-webhook-endpoint"
        url = settings.pre_webhook_endpoint
        body, headers = render(settings.pre_webhook_payload, dict(settings.pre_webhook_headers), url, report)
    await send_request("POST", url, body, setting, headers=headers, secrets=[url, *headers.values()])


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
        "series": f"{execution.group}-{node}",
        "state": state,
    }
    return f"{endpoint.rstrip('/')}/{quote(execution.job, safe='')}?{urlencode(query)}"
