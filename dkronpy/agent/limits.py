"""Reads a node's *limits* from its settings: which users, executors and commands its jobs may use."""

from __future__ import annotations

import asyncio
import logging
import os
import pwd
from typing import Final

from dkronpy.cluster.config import Settings
from dkronpy.core.model.nodes.limits import MAX_ANNOUNCED_BYTES, NodeLimits
from dkronpy.util.threads import DaemonThreadPool

log = logging.getLogger(__name__)

USER_LOOKUP_TIMEOUT_SECONDS: Final = 5.0
_LOOKUP_THREADS: Final = DaemonThreadPool("the user database")


async def read_limits(settings: Settings) -> NodeLimits:
    """Return the node's limits. Log a warning if they are too long to be sent to the servers in full."""
    # A job without `su` runs as the agent's user, so `allow-su` must be checked against that name.
    user = "" if settings.allow_su is None else await _look_up_own_user()
    limits = NodeLimits(settings.allow_su, settings.allow_executors, settings.allow_commands, user)
    if limits.for_announcement() != limits:
        log.warning(
            "allow-commands, allow-su and allow-executors have more than %d bytes together, so the servers don't know "
            "all of them, and may send runs that this node refuses: shorten them with patterns",
            MAX_ANNOUNCED_BYTES,
        )
    return limits


async def _look_up_own_user() -> str:
    try:
        async with asyncio.timeout(USER_LOOKUP_TIMEOUT_SECONDS):
            return await _LOOKUP_THREADS.run_shared(_read_user_name)
    except OSError as error:
        log.warning(
            "can't look up the agent's user (%s), so the servers may send runs that allow-su refuses: "
            "send HUP once the user database works",
            error.strerror or "no answer",
        )
        return ""


def _read_user_name() -> str:
    try:
        return pwd.getpwuid(os.geteuid()).pw_name
    except KeyError:  # a container's own user may have no entry
        return str(os.geteuid())
