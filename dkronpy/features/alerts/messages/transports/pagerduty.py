"""Opens, acknowledges and resolves incidents in PagerDuty, through its Events API v2."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Final

from dkronpy.cluster.config import Settings
from dkronpy.features.alerts.messages.http import Json, post
from dkronpy.features.alerts.messages.message import Link
from dkronpy.features.alerts.messages.transports import Letter, Severity
from dkronpy.features.alerts.messages.transports.incidents import Desk, Incident, IncidentCourier
from dkronpy.features.alerts.model.channel import Channel

REGIONS: Final = {"us": "https://events.pagerduty.com", "eu": "https://events.eu.pagerduty.com"}
_SEVERITIES: Final = {Severity.HIGH: "critical", Severity.NORMAL: "error", Severity.LOW: "warning"}


@dataclass(frozen=True)
class PagerDutyDesk(Desk):
    """A client of PagerDuty. `server` is a region or a URL. The last three fields are added to every incident."""

    key: str = field(repr=False)
    server: str
    fixed: Mapping[str, str] = field(default_factory=dict[str, str])
    details: Mapping[str, str] = field(default_factory=dict[str, str])
    links: tuple[Link, ...] = ()

    async def trigger(self, incident: Incident) -> None:
        subject = incident.subject
        payload = {
            "summary": incident.title,
            "severity": _SEVERITIES[incident.severity],
            "source": "dkron",
            "component": subject.name,
            "class": subject.outage.problem,
            **({"group": subject.owner} if subject.owner else {}),
            "custom_details": {"message": incident.text, **self.details},
            **self.fixed,
        }
        links = [{"href": link.url, "text": link.text} for link in (*incident.links, *self.links)]
        await self._send("trigger", incident, {"payload": payload, "links": links, "client": "dkron"})

    async def renew(self, incident: Incident) -> None:
        # An acknowledged incident never pages again, and no event undoes the acknowledgement.
        await self.resolve(incident)
        await self.trigger(incident)

    async def acknowledge(self, incident: Incident) -> None:
        await self._send("acknowledge", incident, {})

    async def resolve(self, incident: Incident) -> None:
        await self._send("resolve", incident, {})

    async def test(self, incident: Incident) -> None:
        await self.trigger(incident)
        await self.resolve(incident)

    async def _send(self, action: str, incident: Incident, fields: Json) -> None:
        server = REGIONS.get(self.server or "us", self.server).rstrip("/").removesuffix("/v2/enqueue")
        event = {"routing_key": self.key, "event_action": action, "dedup_key": incident.key, **fields}
        await post(f"{server}/v2/enqueue", event, "PagerDuty", secrets=[self.key])


class PagerDutyCourier(IncidentCourier):
    async def deliver(self, channel: Channel, outgoing: Letter, settings: Settings) -> None:
        assert channel.pagerduty is not None
        await self.report(PagerDutyDesk(channel.pagerduty.key, channel.pagerduty.server), outgoing)


TRANSPORT: Final = PagerDutyCourier
