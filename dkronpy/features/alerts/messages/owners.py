"""Mail to the owners of jobs. They have no channel, so they use the mail server of the settings or of a channel."""

from __future__ import annotations

from collections.abc import Callable, Mapping

from msgspec.structs import replace

from dkronpy.cluster.config import Settings
from dkronpy.features.alerts.messages.http import NotSent
from dkronpy.features.alerts.messages.mail import addresses
from dkronpy.features.alerts.model.channel import Channel, ChannelRecord, Mail
from dkronpy.storage.catalog.mirror import Versioned


def lender(channels: Mapping[str, Versioned[ChannelRecord]], settings: Settings) -> str:
    """Return the channel whose mail server takes the mail to owners: the first by name that has one, default channels
    before others. Empty if the settings name a mail server, or nobody does."""
    having = [
        (not stored.value.channel.default, name)
        for name, stored in channels.items()
        if (mail := stored.value.channel.mail) is not None and mail.host
    ]
    return min(having)[1] if having and not settings.mail_host else ""


def owner_channel(
    owner_email: str,
    channels: Mapping[str, Versioned[ChannelRecord]],
    opened: Callable[[str], Channel],
    settings: Settings,
) -> Channel:
    """Return a channel that mails the owner of a job. `opened` returns a channel with its secrets. Raises NotSent, and
    Unusable as `opened` does."""
    name = lender(channels, settings)
    if not (name or settings.mail_host):
        fix = "owners use that of a mail channel, so create one: dkron channel set NAME --mail ADDRESS --host HOST"
        raise NotSent(f"there is no mail server: {fix}")
    lent = opened(name).mail if name else None
    return Channel(mail=replace(lent or Mail(()), to=tuple(addresses(owner_email))))
