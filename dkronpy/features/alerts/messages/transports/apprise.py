"""Delivers messages through Apprise, an optional library that supports many notification services.

Apprise can't acknowledge an incident, or close an incident that another process has opened. So for paging services,
Apprise only parses the URL, and our own clients make the requests."""

import asyncio
import json
import logging
import re
from collections.abc import Awaitable
from functools import partial
from importlib.util import find_spec
from typing import Any, Final, NamedTuple

from dkronpy.cluster.config import Settings
from dkronpy.features.alerts.messages.http import (
    INVALID_REQUEST_STATUSES,
    DeliveryError,
    PermanentDeliveryError,
    quote_response,
)
from dkronpy.features.alerts.messages.message import AlertMessage, MessageLink, Tone, body_text, defuse_markup
from dkronpy.features.alerts.messages.partial_deliveries import PartialDeliveries
from dkronpy.features.alerts.messages.shortening import shorten_to_fit, truncate
from dkronpy.features.alerts.messages.transports import OutgoingMessage, ntfy
from dkronpy.features.alerts.messages.transports.incidents import IncidentApi, IncidentTransport
from dkronpy.features.alerts.messages.transports.jsm import JsmApi
from dkronpy.features.alerts.messages.transports.opsgenie import OpsgenieApi
from dkronpy.features.alerts.messages.transports.pagerduty import PagerDutyApi
from dkronpy.features.alerts.model.channel import Channel
from dkronpy.util.threads import DaemonThreadPool

_APPRISE_LOG: Final = logging.getLogger("apprise")
_APPRISE_LOG.addHandler(logging.NullHandler())
DELIVERY_TIMEOUT_SECONDS: Final = 35.0
_THREADS: Final = DaemonThreadPool("Apprise", 200)


class AppriseTransport(IncidentTransport, kind="apprise"):
    def __init__(self) -> None:
        super().__init__()
        self._deliveries = PartialDeliveries()

    async def deliver(self, channel: Channel, outgoing: OutgoingMessage, settings: Settings) -> None:
        # The channel's URL may list several services. One that fails or hangs must not affect the others.
        parsed = await _within_limit(channel.apprise, _THREADS.run(partial(_parse_services, channel.apprise)))
        services = {service.url(): (index, service) for index, service in enumerate(parsed)}
        remaining = self._deliveries.list_remaining(outgoing.id, [*services])
        errors = await asyncio.gather(*(self._try_service(channel, *services[url], outgoing) for url in remaining))
        self._deliveries.conclude(outgoing.id, [*services], dict(zip(remaining, errors, strict=True)))

    async def _try_service(
        self, channel: Channel, index: int, service: Any, outgoing: OutgoingMessage
    ) -> DeliveryError | None:
        url = service.url()
        try:
            if build_api := _INCIDENT_API_BUILDERS.get(type(service).__name__):
                events = outgoing._replace(id=f"{outgoing.id}-{index}")
                await _within_limit(url, self.send_events(build_api(service), events))
            else:
                await _within_limit(url, _THREADS.run(partial(_send, channel.apprise, service, outgoing.message)))
        except DeliveryError as error:
            return error
        return None

    @staticmethod
    def find_setup_problem(channel: Channel, settings: Settings) -> str:
        if channel.apprise and find_spec("apprise") is None:
            return "Apprise is not installed on this server: pip install 'dkronpy[apprise]'"
        return ""


# ---- Calls Apprise, which blocks.


async def _within_limit[Result](url: str, work: Awaitable[Result]) -> Result:
    """Raises DeliveryError if the work takes too long."""
    try:
        async with asyncio.timeout(DELIVERY_TIMEOUT_SECONDS):
            return await work
    except TimeoutError:
        limit = f"{DELIVERY_TIMEOUT_SECONDS:.0f} seconds"
        raise DeliveryError(f"{_service_label(url)} did not take the message within {limit}") from None


def _service_label(url: str) -> str:
    """Return how errors name the service. The rest of the URL is secret."""
    return f"the service {url.partition('://')[0]}://"


def _parse_services(url: str) -> list[Any]:
    try:
        import apprise
    except ImportError:
        raise DeliveryError("this server can't use Apprise: install it with pip install 'dkronpy[apprise]'") from None

    _APPRISE_LOG.propagate = False  # its warnings become part of the error, and its debug messages contain the URL
    asset = apprise.AppriseAsset(
        app_id="dkron",
        app_desc="dkron",
        app_url="",
        image_url_mask="",
        image_url_logo="",
        async_mode=False,
        interpret_emojis=False,
        interpret_escapes=False,
        storage_mode="memory",
        service_timeout=DELIVERY_TIMEOUT_SECONDS - 10,
    )
    services = apprise.Apprise(asset=asset)
    if not services.add(url):
        raise DeliveryError(f"{_service_label(url)} can't be used: check the URL with https://appriseit.com/services")
    return [*services]


def _send(url: str, service: Any, message: AlertMessage) -> None:
    import apprise

    text = shorten_to_fit(message, lambda version: _render_text(service, version), lambda text: _fits(service, text))
    good = message.tone is Tone.GOOD
    result = apprise.Apprise(service, asset=service.asset).notify(
        title=text.title,
        body=text.body,
        body_format=apprise.NotifyFormat.TEXT,
        notify_type=apprise.NotifyType.SUCCESS if good else apprise.NotifyType.FAILURE,
    )
    if not result:
        problems = [entry.message for entry in result.logs()]
        why = quote_response("; ".join(problems), [url.partition("://")[2]])
        kind = PermanentDeliveryError if _is_final(problems, targets=len(service)) else DeliveryError
        raise kind(f"{_service_label(service.url())} did not take the message{why}")


def _is_final(problems: list[str], targets: int) -> bool:
    """Return whether a retry would do no good. Apprise only has a response's status in its log, as `error=400`."""
    statuses = [int(match[1]) if (match := re.search(r"error=(\d{3})\b", text)) else 0 for text in problems]
    # If only some targets of one URL refuse, such as a chat that has blocked the bot, the others would get it again.
    final = (*INVALID_REQUEST_STATUSES, 403, 404, 410) if len(statuses) < targets else INVALID_REQUEST_STATUSES
    return bool(statuses) and all(status in final for status in statuses)


# ---- Keeps to the lengths that Apprise knows for each service.


class _AppriseText(NamedTuple):
    title: str
    body: str


def _render_text(service: Any, message: AlertMessage) -> _AppriseText:
    title = defuse_markup(message.title)
    body = defuse_markup(body_text(message).strip())
    if not body:
        return _AppriseText("", truncate(title, service.body_maxlen))
    return _AppriseText(truncate(title, service.title_maxlen) if service.title_maxlen > 0 else title, body)


def _fits(service: Any, text: _AppriseText) -> bool:
    """Return whether the service accepts the text. Its way of counting is unknown, so count bytes, with the title."""
    if service.overflow_mode == "split":  # the URL asks for several messages
        return True
    limit = ntfy.MAX_BODY_BYTES if type(service).__name__ == "NotifyNtfy" else service.body_maxlen
    whole = f"{text.title}\r\n{text.body}"
    return len(whole.encode()) <= limit and not 0 < service.body_max_line_count <= whole.count("\n")


# ---- Clients of paging services. An incident key in the URL is ignored, because all jobs would share one incident.


def _build_pagerduty_api(service: Any) -> IncidentApi:
    # "Apprise" and "Notification" are Apprise's defaults, which must not replace our own values.
    options = {
        "source": service.source != "Apprise" and service.source,
        "component": service.component != "Notification" and service.component,
        "group": service.group,
        "class": service.class_id,
        "severity": service.severity,
    }
    links = (MessageLink("Link", str(service.click)),) if service.click else ()
    details = _to_plain_values(service.details)
    return PagerDutyApi(str(service.integration_key), service.region_name, _given_options(options), details, links)


def _build_opsgenie_api(service: Any, api_class: type[OpsgenieApi] = OpsgenieApi) -> IncidentApi:
    options = {
        "responders": service.targets,
        "tags": service.parse_url(service.url()).get("tags"),
        "priority": service.priority != 3 and f"P{service.priority}",
        "entity": service.entity,
        "details": service.details,
        "user": service.user,
    }
    return api_class(str(service.apikey), service.region_name, _given_options(options))


def _given_options(options: dict[str, Any]) -> dict[str, Any]:
    return _to_plain_values({name: value for name, value in options.items() if value})


def _to_plain_values(value: object) -> Any:
    """Return a copy without Apprise's subclass of `str`, which msgspec can't encode."""
    return json.loads(json.dumps(value))


_INCIDENT_API_BUILDERS: Final = {
    "NotifyPagerDuty": _build_pagerduty_api,
    "NotifyOpsgenie": _build_opsgenie_api,
    "NotifyJira": partial(_build_opsgenie_api, api_class=JsmApi),
}
