"""Asks a provider once: reads an `Inquiry`, and writes the endpoints, or ends with the reason as its last line."""

from __future__ import annotations

import asyncio
import math
import os
import signal
import sys

import msgspec

from dkronpy.cluster.discovery.providers import DiscoveryError
from dkronpy.cluster.discovery.search import Inquiry, provider_module


def main() -> None:
    inquiry = msgspec.msgpack.decode(sys.stdin.buffer.read(), type=Inquiry)
    lookup = inquiry.lookup
    signal.alarm(math.ceil(2 * lookup.time_limit))  # in case the agent is killed
    os.chdir(inquiry.directory)
    try:
        endpoints: object = asyncio.run(provider_module(lookup).find(lookup))
    except DiscoveryError as error:
        print(*str(error).split(), file=sys.stderr, flush=True)  # noqa: T201
        os._exit(1)  # no library adds a line
    sys.stdout.buffer.write(msgspec.json.encode(endpoints))


if __name__ == "__main__":
    main()
