"""Keeps alerts in Prometheus's Alertmanager, through its API v2.

Its labels identify an alert, and some of ours change, such as `severity`. So each event first asks for the alerts with
its key, and ends those that no longer hold."""

from __future__ import annotations

import json
from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import Final
from urllib.parse import quote, urlsplit

import msgspec
from msgspec.structs import replace

from dkronpy.cluster.config import Settings
from dkronpy.core.model.outage import Problem
from dkronpy.core.values.times import parse_rfc3339, rfc3339
from dkronpy.core.values.units import DAY, MINUTE
from dkronpy.features.alerts.messages.http import decoded, get, post
from dkronpy.features.alerts.messages.transports import Letter, Severity
from dkronpy.features.alerts.messages.transports.incidents import Desk, Incident, IncidentCourier
from dkronpy.features.alerts.model.channel import Channel
from dkronpy.util.plain_text import one_line

_SEVERITIES: Final = {Severity.HIGH: "critical", Severity.NORMAL: "warning", Severity.LOW: "info"}
_FOREVER: Final = 3650 * DAY
"""Without an end, Alertmanager resolves an alert that is not repeated within minutes."""
_TEST: Final = 2 * MINUTE
"""How long a test alert fires: longer than Alertmanager waits for others by default."""
_SKEW: Final = MINUTE
"""Alertmanager ignores an earlier end that is still ahead by its own clock, so ends are at least this long ago."""


class _Alert(msgspec.Struct, frozen=True, omit_defaults=True, rename="camel"):
    labels: dict[str, str]
    annotations: dict[str, str]
    starts_at: str
    ends_at: str
    generator_url: str = msgspec.field(default="", name="generatorURL")


@dataclass(frozen=True)
class AlertmanagerDesk(Desk):
    url: str = field(repr=False)

    async def trigger(self, incident: Incident) -> None:
        firing = await self._firing(incident)
        renewed = max((alert.labels.get("renewed", "") for alert in firing), default="")
        await self._replace(firing, _alert(incident, _FOREVER, renewed), incident)

    async def renew(self, incident: Incident) -> None:
        """Only an alert with new labels is news."""
        renewed = rfc3339(incident.facts.notification.made)
        await self._replace(await self._firing(incident), _alert(incident, _FOREVER, renewed), incident)

    async def acknowledge(self, incident: Incident) -> None:
        """Alertmanager has no acknowledgements, so the alert only says who has taken it."""
        taken = {"taken_by": one_line(incident.subject.by)}
        await self._post(replace(one, annotations=one.annotations | taken) for one in await self._firing(incident))

    async def resolve(self, incident: Incident) -> None:
        await self._post(_ended(alert, incident) for alert in await self._firing(incident))

    async def test(self, incident: Incident) -> None:
        await self._replace(await self._firing(incident), _alert(incident, _TEST), incident)

    async def _replace(self, firing: list[_Alert], alert: _Alert, incident: Incident) -> None:
        await self._post([alert, *(_ended(old, incident) for old in firing if old.labels != alert.labels)])

    async def _firing(self, incident: Incident) -> list[_Alert]:
        matcher = f"dkron_key={json.dumps(incident.key, ensure_ascii=False)}"
        answer = await get(self._alerts(f"filter={quote(matcher, safe='')}"), "Alertmanager")
        return decoded(answer, list[_Alert], "Alertmanager")

    async def _post(self, alerts: Iterable[_Alert]) -> None:
        if body := [*alerts]:
            await post(self._alerts(), body, "Alertmanager")

    def _alerts(self, query: str = "") -> str:
        parts = urlsplit(self.url)
        path = parts.path.rstrip("/").removesuffix("/api/v2/alerts") + "/api/v2/alerts"
        return parts._replace(path=path, query="&".join(filter(None, (parts.query, query)))).geturl()


def _alert(incident: Incident, lifetime: int, renewed: str = "") -> _Alert:
    subject, now = incident.subject, incident.facts.now
    of_job = subject.outage.of_job
    labels = {
        "alertname": {Problem.TEST: "DkronTest", Problem.FAULT: "DkronFault"}.get(subject.outage.problem, "DkronJob"),
        "dkron_key": incident.key,
        "severity": _SEVERITIES[incident.severity],
        "job_name": subject.name if of_job else "",
        "owner": one_line(subject.owner),
        "renewed": renewed,
    }
    return _Alert(
        {name: value for name, value in labels.items() if value},
        {"summary": incident.title, "description": incident.text},
        rfc3339(min(subject.outage.since, now - _SKEW)),
        rfc3339(now + lifetime),
        next((link.url for link in incident.links), ""),
    )


def _ended(alert: _Alert, incident: Incident) -> _Alert:
    end = min(incident.subject.ended or incident.facts.now, incident.facts.now - _SKEW)
    return replace(alert, starts_at=rfc3339(min(parse_rfc3339(alert.starts_at), end)), ends_at=rfc3339(end))


class AlertmanagerCourier(IncidentCourier):
    async def deliver(self, channel: Channel, letter: Letter, settings: Settings) -> None:
        await self.report(AlertmanagerDesk(channel.alertmanager), letter)


COURIER: Final = AlertmanagerCourier
