"""The agent's side: asks a provider, and announces a server.

Each question gets a process of its own. The libraries of the clouds would hold up the event loop while they load, stay
in the agent's memory, and write credentials to its debug log."""

from __future__ import annotations

import asyncio
import logging
import os
from importlib import import_module
from typing import Any

import msgspec

from dkronpy.cluster.discovery.providers import PROVIDERS, DiscoveryError, Endpoint, Lookup
from dkronpy.runner.child import run_child
from dkronpy.util.logs import FirstFailure

log = logging.getLogger(__name__)


class Inquiry(msgspec.Struct, frozen=True):
    """What the process reads."""

    lookup: Lookup
    directory: str
    """Where relative paths begin."""


class ProviderSearch:
    """Asks one provider again and again. Only logs what differs from the time before."""

    def __init__(self, lookup: Lookup) -> None:
        self._lookup = lookup
        self._said = ""

    async def endpoints(self) -> list[Endpoint]:
        """Return the nodes that the provider names now; none if it fails."""
        try:
            endpoints = sorted(set(await _ask(self._lookup)))
        except (DiscoveryError, OSError) as error:
            self._say(logging.WARNING, f"failed, and is asked again: {self._lookup.without_secrets(str(error))}")
            return []
        if endpoints:
            self._say(logging.INFO, f"names {', '.join(map(str, endpoints))}")
        else:
            self._say(logging.WARNING, "names no node, and is asked again: start the servers, or check its options")
        return endpoints

    def _say(self, level: int, text: str) -> None:
        log.log(logging.DEBUG if text == self._said else level, "retry-join: %s %s", self._lookup, text)
        self._said = text


async def _ask(lookup: Lookup) -> list[Endpoint]:
    """Raises DiscoveryError and OSError."""
    inquiry = msgspec.msgpack.encode(Inquiry(lookup, f"/proc/{os.getpid()}/cwd"))  # exists even if it is deleted
    try:
        async with asyncio.timeout(lookup.time_limit):
            process = await run_child("dkronpy.cluster.discovery", given=inquiry, stderr=asyncio.subprocess.PIPE)
    except TimeoutError:
        raise DiscoveryError(f"no answer within {lookup.time_limit:g} s: check the network and any proxy") from None
    if process.returncode:
        last = process.stderr.decode(errors="replace").strip().rpartition("\n")[2]
        raise DiscoveryError(last or f"its process ended with exit code {process.returncode}")
    return msgspec.json.decode(process.stdout, type=list[Endpoint])


def provider_module(lookup: Lookup) -> Any:
    """Import a provider. Raises DiscoveryError if its library is not installed."""
    try:
        return import_module(f"dkronpy.cluster.discovery.{lookup.provider}")
    except ImportError as error:
        extra = PROVIDERS[lookup.provider].extra
        raise DiscoveryError(f"it needs a missing package ({error}): pip install 'dkronpy[{extra}]'") from error


async def announce(lookup: Lookup, name: str, endpoint: Endpoint, interval: float) -> None:
    """Answer the questions of `provider=mdns` until cancelled. After a failure, try again every `interval` seconds."""
    failures = FirstFailure(log)
    while True:
        try:
            mdns = await asyncio.to_thread(provider_module, lookup)
            await mdns.announce(lookup, name, endpoint)
        except DiscoveryError as error:
            failures.failed("retry-join: %s can't announce this server, and tries again: %s", lookup, error)
        await asyncio.sleep(interval)
