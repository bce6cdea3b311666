"""Opens and closes alerts in Jira Service Management, which offers Opsgenie's API at another address."""

from __future__ import annotations

from typing import ClassVar, Final

from dkronpy.cluster.config import Settings
from dkronpy.features.alerts.messages.transports import Letter
from dkronpy.features.alerts.messages.transports.incidents import IncidentCourier
from dkronpy.features.alerts.messages.transports.opsgenie import OpsgenieDesk
from dkronpy.features.alerts.model.channel import Channel
from dkronpy.features.alerts.model.channel_kinds import JSM_SERVER

REGIONS: Final = {"us": JSM_SERVER, "eu": JSM_SERVER}
"""A channel that is set up through the Apprise library names a region, although all regions have the same URL."""


class JsmDesk(OpsgenieDesk):
    service: ClassVar[str] = "Jira Service Management"
    regions: ClassVar[dict[str, str]] = REGIONS


class JsmCourier(IncidentCourier):
    async def deliver(self, channel: Channel, outgoing: Letter, settings: Settings) -> None:
        assert channel.jsm is not None
        await self.report(JsmDesk(channel.jsm.key, channel.jsm.server), outgoing)


TRANSPORT: Final = JsmCourier
