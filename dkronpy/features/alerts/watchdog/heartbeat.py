"""Calls an outside monitor while the cluster schedules. When the calls stop, the monitor raises the alarm, even if all
servers are dead."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable
from typing import Final
from urllib.parse import urlsplit

from aiohttp import ClientError, ClientSession, ClientTimeout

from dkronpy import __version__
from dkronpy.util.net.proxies import PROXY_ERRORS, by_proxy, proxy_problem
from dkronpy.util.net.requests import LONGEST_HEADER, as_written
from dkronpy.util.tls.outgoing import https_context

log = logging.getLogger(__name__)

HEARTBEAT_INTERVAL: Final = 60.0
SOON: Final = 1.0
HEARTBEAT_TIMEOUT: Final = 20.0


async def call_monitor(url: str, is_scheduling: Callable[[], bool]) -> None:
    """Call the URL each minute while `is_scheduling` returns true, until cancelled. A new leader begins at once."""
    host = urlsplit(url).hostname  # the rest of the URL is secret, and must not be logged
    failing = False
    async with ClientSession(
        timeout=ClientTimeout(total=HEARTBEAT_TIMEOUT),
        headers={"User-Agent": f"dkron/{__version__}"},
        middlewares=(by_proxy,),
        max_field_size=LONGEST_HEADER,
    ) as session:
        while True:
            if not is_scheduling():
                await asyncio.sleep(SOON)
                continue
            started = asyncio.get_running_loop().time()
            problem = await _call(session, url)
            if problem is not None and not failing:
                log.warning("the monitor at %s can't be called (heartbeat-url): %s", host, problem)
            elif problem is None and failing:
                log.info("the monitor at %s can be called again", host)
            failing = problem is not None
            await asyncio.sleep(max(started + HEARTBEAT_INTERVAL - asyncio.get_running_loop().time(), 0))


async def _call(session: ClientSession, url: str) -> str | None:
    """Call the URL. Return None on success, or else a reason that doesn't contain the URL."""
    try:
        async with session.get(as_written(url), ssl=https_context()) as response:
            return None if response.status < 400 else f"it answers with status {response.status}"
    except TimeoutError:
        return f"it does not answer within {HEARTBEAT_TIMEOUT:.0f} s"
    except PROXY_ERRORS as error:
        return proxy_problem(error)
    except OSError as error:
        return str(error)  # names at most the host
    except (ClientError, ValueError) as error:
        return type(error).__name__
