"""Sends messages to the services that Apprise speaks."""

from __future__ import annotations

import asyncio
import logging
from concurrent.futures import ThreadPoolExecutor
from importlib.util import find_spec
from typing import Final

from dkronpy.config import Settings
from dkronpy.model.channel import Channel
from dkronpy.notify.http import NotSent, quoted
from dkronpy.notify.kinds import Courier, Letter
from dkronpy.notify.message import Message, Tone, body_text, harmless

_LOG: Final = logging.getLogger("apprise")
_LOG.addHandler(logging.NullHandler())
TIMEOUT: Final = 35.0
"""Seconds until a service must have taken a message."""


class AppriseCourier(Courier):
    async def deliver(self, channel: Channel, letter: Letter, settings: Settings) -> None:
        """Send the message as plain text."""
        url = channel.apprise
        # It has a thread of its own, so that a slow service doesn't take one from others.
        executor = ThreadPoolExecutor(1, "apprise")
        try:
            async with asyncio.timeout(TIMEOUT):
                await asyncio.get_running_loop().run_in_executor(executor, _send, url, letter.message)
        except TimeoutError:
            raise NotSent(f"{_service(url)} did not take the message within {TIMEOUT:.0f} seconds") from None
        finally:
            executor.shutdown(wait=False)

    @staticmethod
    def fault(channel: Channel, settings: Settings) -> str:
        if channel.apprise and find_spec("apprise") is None:
            return "Apprise is not installed on this server: pip install 'dkronpy[apprise]'"
        return ""


COURIER: Final = AppriseCourier


def _service(url: str) -> str:
    """Return how errors name the service. The rest of the URL is secret."""
    return f"the service {url.partition('://')[0]}://"


def _send(url: str, message: Message) -> None:
    try:
        import apprise
    except ImportError:
        raise NotSent("this server can't use Apprise: install it with pip install 'dkronpy[apprise]'") from None

    _LOG.propagate = False  # its warnings become part of the error, and its debug messages contain the URL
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
        service_timeout=TIMEOUT - 10,
    )
    services = apprise.Apprise(asset=asset)
    if not services.add(url):
        raise NotSent(f"{_service(url)} can't be used: check the URL with https://appriseit.com/services")
    good = message.tone is Tone.GOOD
    result = services.notify(
        title=harmless(message.title),
        body=harmless(body_text(message).strip()),
        body_format=apprise.NotifyFormat.TEXT,
        notify_type=apprise.NotifyType.SUCCESS if good else apprise.NotifyType.FAILURE,
    )
    if not result:
        why = "; ".join(entry.message for entry in result.logs())
        raise NotSent(f"{_service(url)} did not take the message{quoted(why, [url.partition('://')[2]])}")
