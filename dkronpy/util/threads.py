"""Threads for work that may hang on the outside: a name server, a user database, a network drive."""

from __future__ import annotations

import errno
import logging
import threading
from collections import deque
from collections.abc import Callable, Hashable
from concurrent.futures import Future, wait
from functools import partial
from typing import Any, Final, Generic, ParamSpec, TypeVar

log = logging.getLogger(__name__)

P = ParamSpec("P")
T = TypeVar("T")

_IDLE: Final = 5.0
"""Seconds that a thread waits for more work."""
_LONG: Final = 30.0
"""Seconds after which the log says what `run` is waiting for."""
_MOMENT: Final = 0.25
"""Seconds that a glance may take."""


class Threads:
    """The threads for one kind of work, so that no other kind waits for it. Each call gets its own; beyond `most`,
    calls wait in order. The threads don't keep the process from ending. `kind` names what they wait for."""

    def __init__(self, kind: str, most: int = 1) -> None:
        self._kind = kind
        self._most = most
        self._lock = threading.Condition()
        self._threads = self._idle = 0
        self._waiting: deque[tuple[Future[Any], Callable[[], object]]] = deque()
        self._shared: dict[Hashable, Future[Any]] = {}

    @property
    def waiting(self) -> int:
        """How many calls have not begun."""
        return len(self._waiting)

    async def run(self, work: Callable[P, T], /, *args: P.args, **kwargs: P.kwargs) -> T:
        """Return the result of the work. If this is cancelled, work that has begun goes on, and other work never
        begins."""
        import asyncio  # commands that only `start` work begin sooner without it

        warning = asyncio.get_running_loop().call_later(_LONG, log.warning, "still waiting for %s", self._kind)
        try:
            return await asyncio.wrap_future(self.start(work, *args, **kwargs))
        finally:
            warning.cancel()

    async def ask(self, work: Callable[P, T], /, *args: P.args, **kwargs: P.kwargs) -> T:
        """Like `run`, for a look-up. Callers with the same question share one answer, so a question that hangs takes
        one thread, however often it is asked. The arguments must be hashable."""
        import asyncio

        question = (work, args, *kwargs.items())
        with self._lock:
            answer = self._shared.get(question)
            if answer is None or answer.done():
                answer = self._shared[question] = _Shared()
                answer.add_done_callback(partial(self._forget, question))
                self._add(answer, partial(work, *args, **kwargs))
        return await asyncio.wrap_future(answer)

    def start(self, work: Callable[P, T], /, *args: P.args, **kwargs: P.kwargs) -> Future[T]:
        """Begin the work. It fails with OSError if the system has no thread for it."""
        future = Future[T]()
        self._add(future, partial(work, *args, **kwargs))
        return future

    def _add(self, future: Future[Any], work: Callable[[], object]) -> None:
        with self._lock:
            if self._idle <= len(self._waiting) and self._threads < self._most:
                try:
                    threading.Thread(target=self._work, name=self._kind, daemon=True).start()
                except RuntimeError:
                    future.set_exception(OSError(errno.EAGAIN, f"the system has no thread left for {self._kind}"))
                    return
                self._threads += 1
            self._waiting.append((future, work))
            self._lock.notify()

    def _work(self) -> None:
        while task := self._next():
            _do(*task)
            del task  # its result may be large

    def _next(self) -> tuple[Future[Any], Callable[[], object]] | None:
        """Return the next work, or None if this thread is to end."""
        with self._lock:
            self._idle += 1
            self._lock.wait_for(lambda: self._waiting, _IDLE)
            self._idle -= 1
            if self._waiting:
                return self._waiting.popleft()
            self._threads -= 1
            return None

    def _forget(self, question: Hashable, answer: Future[Any]) -> None:
        with self._lock:
            if self._shared.get(question) is answer:
                del self._shared[question]


def _do(future: Future[Any], work: Callable[[], object]) -> None:
    if future.set_running_or_notify_cancel():
        try:
            future.set_result(work())
        except BaseException as error:  # noqa: BLE001 -- raised again where the result is awaited
            future.set_exception(error)


class _Shared(Future[Any]):
    """An answer that several callers may wait for, so none of them can cancel it."""

    def cancel(self) -> bool:
        return False


class Glance(Generic[T]):
    """A quick look at files, for a caller that can't await it. The first look happens at once. `look` must not
    raise."""

    def __init__(self, kind: str, look: Callable[[], T]) -> None:
        self._thread = Threads(kind)
        self._look = look
        self._seen = look()
        self._looking: Future[None] | None = None

    def __call__(self) -> T:
        """Look again. While a look hangs, return what the last one saw: only the first caller waits, for a moment."""
        if self._looking is None or self._looking.done():
            self._looking = self._thread.start(self._look_again)
            wait([self._looking], _MOMENT)
        return self._seen

    def _look_again(self) -> None:
        self._seen = self._look()
