"""A receiver for the calls of `http` jobs that is cheap enough for thousands of calls a second."""

import asyncio
import time
from collections import Counter
from collections.abc import Callable, Generator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from itertools import pairwise
from typing import Any, NamedTuple

from dkronpy.core.values.times import format_rfc3339, parse_rfc3339
from tests.support.loop_thread import loop_thread
from tests.support.processes import HOST, SECOND


class Call(NamedTuple):
    """A request without a body, and the time in seconds at which it arrived."""

    head: bytes
    at: float

    @property
    def job(self) -> str:
        """The request's path, in which jobs send their name."""
        return self.head.split(b" ", 2)[1][1:].decode()

    def header(self, name: str) -> str:
        fields = (line.partition(": ") for line in self.head.decode().split("\r\n")[1:])
        return next(value for key, _, value in fields if key.lower() == name)


class Answering(asyncio.Protocol):
    """Answers each request of a connection with `body`."""

    def __init__(self, on_call: Callable[[Call], None], body: bytes = b"ok") -> None:
        self._response = b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%s" % (len(body), body)
        self._on_call = on_call
        self._rest = b""

    def connection_made(self, transport) -> None:
        self._transport = transport

    def data_received(self, data: bytes) -> None:
        *heads, self._rest = (self._rest + data).split(b"\r\n\r\n")
        for head in heads:
            self._on_call(Call(head, time.time()))
            self._transport.write(self._response)


@contextmanager
def receiving(on_call: Callable[[Call], None], body: bytes = b"ok") -> Generator[str]:
    """Receive calls in a thread until the block ends. Yield the receiver's URL."""

    async def listen() -> asyncio.Server:
        return await asyncio.get_running_loop().create_server(lambda: Answering(on_call, body), HOST, 0, backlog=8192)

    with loop_thread() as thread:
        yield f"http://{HOST}:{thread.run(listen()).sockets[0].getsockname()[1]}"


def longest_silence(calls: Sequence[Call]) -> float:
    """Return the longest time between two consecutive calls, in seconds."""
    return max(later.at - earlier.at for earlier, later in pairwise(calls))


def callback_job(name: str, schedule: str, url: str) -> dict[str, object]:
    """Return a job that calls the receiver at `url` with its name. Dkron takes it, too."""
    options = {"method": "GET", "url": f"{url}/{name}", "expectCode": "200", "timeout": "10"}
    return {"name": name, "schedule": schedule, "timezone": "UTC", "executor": "http", "executor_config": options}


def create_for_period(post: Callable[[object], Any], jobs: Sequence[dict[str, object]], fires: range) -> Counter[str]:
    """Create jobs that fire in each of these seconds, and return how many fires each has. A job has fewer if the
    machine is so slow that the period has begun by then."""
    period = {"starts_at": format_rfc3339(fires[0] * SECOND), "expires_at": format_rfc3339(fires[-1] * SECOND + 1)}
    with ThreadPoolExecutor(8) as pool:
        stored = pool.map(post, [job | period for job in jobs])
        saved = {job["name"]: parse_rfc3339(job["updated_at"]) for job in stored}
    return Counter(name for name, since in saved.items() for fire in fires if fire * SECOND > since)


def assert_called_or_missed(stored: Sequence[Any], calls: Sequence[Call], due: Counter[str]) -> None:
    """Check that the `stored` jobs count each fire as one call or as missed, and that an overload has starved none."""
    assert len({call.header("webhook-id") for call in calls}) == len(calls)
    called = Counter(call.job for call in calls)
    counted = {job["name"]: (job["success_count"], job["missed_count"]) for job in stored}
    assert counted == {job: (called[job], due[job] - called[job]) for job in counted}
    most = max(due.values())
    assert [job for job in due if due[job] == most and not called[job]] == []


def have_all_outcomes(stored: Sequence[Any], due: Counter[str]) -> bool:
    return Counter({job["name"]: job["success_count"] + job["missed_count"] for job in stored}) >= due
