"""Computations that are too long to run on an event loop in one piece."""

from collections.abc import Generator

type IncrementalWork[Result] = Generator[None, None, Result]
"""A long computation. It yields after each small part, so that its caller can let other tasks run."""


def finish[Result](work: IncrementalWork[Result]) -> Result:
    """Run a computation in one piece."""
    try:
        while True:
            next(work)
    except StopIteration as done:
        return done.value
