"""Keeps alerts in Jira Service Management. Its API for integrations is that of Opsgenie, at another address."""

from __future__ import annotations

from typing import ClassVar, Final

from dkronpy.config import Settings
from dkronpy.model.channel import Channel
from dkronpy.model.channel_kinds import JSM_SERVER
from dkronpy.notify.kinds import Letter
from dkronpy.notify.kinds.incidents import IncidentCourier
from dkronpy.notify.kinds.opsgenie import OpsgenieDesk

REGIONS: Final = {"us": JSM_SERVER, "eu": JSM_SERVER}
"""Apprise's URLs name a region, although it makes no difference."""


class JsmDesk(OpsgenieDesk):
    service: ClassVar[str] = "Jira Service Management"
    regions: ClassVar[dict[str, str]] = REGIONS


class JsmCourier(IncidentCourier):
    async def deliver(self, channel: Channel, letter: Letter, settings: Settings) -> None:
        assert channel.jsm is not None
        await self.report(JsmDesk(channel.jsm.key, channel.jsm.server), letter)


COURIER: Final = JsmCourier
