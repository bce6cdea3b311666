"""Reads this node's limits from its settings."""

from __future__ import annotations

import asyncio
import logging
import os
import pwd
from typing import Final

from dkronpy.cluster.config import Settings
from dkronpy.core.model.nodes.limits import MAX_ANNOUNCED, Limits
from dkronpy.util.threads import Threads

log = logging.getLogger(__name__)

LOOK_UP: Final = 5.0
"""Seconds that the user database has to name the agent's user."""
_USERS: Final = Threads("the user database")


async def limits_of(settings: Settings) -> Limits:
    """Return what may run here. Warn of what the servers won't know."""
    user = "" if settings.allow_su is None else await _agent_user()
    limits = Limits(settings.allow_su, settings.allow_executors, settings.allow_commands, user)
    if limits.announced() != limits:
        log.warning(
            "allow-commands, allow-su and allow-executors have more than %d bytes together, so the servers don't know "
            "all of them, and may send runs that this node refuses: shorten them with patterns",
            MAX_ANNOUNCED,
        )
    return limits


async def _agent_user() -> str:
    try:
        async with asyncio.timeout(LOOK_UP):
            return await _USERS.ask(_own_name)
    except OSError as error:
        log.warning(
            "can't look up the agent's user (%s), so the servers may send runs that allow-su refuses: "
            "send HUP once the user database works",
            error.strerror or "no answer",
        )
        return ""


def _own_name() -> str:
    try:
        return pwd.getpwuid(os.geteuid()).pw_name
    except KeyError:  # a container's own user may have no entry
        return str(os.geteuid())
