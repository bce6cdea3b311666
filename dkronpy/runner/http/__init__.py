"""Runs jobs of the `http` executor inside the runner's process.

`client.py` lets a call wait for its turn in `host_queue.py`. `sender.py` then sends what `request.py` has built over a
connection of `connections.py`, and checks the response. `progress.py` explains failures. These last four modules need
aiohttp, so a runner loads them for its first call."""

from __future__ import annotations

from dkronpy.runner.http.client import HttpJobClient
from dkronpy.runner.http.outcome import HttpOutcome

__all__ = ["HttpJobClient", "HttpOutcome"]
