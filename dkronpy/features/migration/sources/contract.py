"""What the driver of an old scheduler does."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Sequence
from importlib import import_module

from dkronpy.features.migration.model.move import Observation, OldScheduler, Subject, Switched


class Driver(ABC):
    """Reads and switches the jobs of one kind of scheduler. Its methods block, for some seconds at most. Each returns
    one result for each subject, in their order. What can be expected to go wrong is part of that result."""

    @abstractmethod
    def observe(self, subjects: Sequence[Subject]) -> list[Observation]:
        """Return the runs that each job's counterpart has started after the subject's `since`."""

    @abstractmethod
    def read(self, data: bytes, subjects: Sequence[Subject], timezone: str) -> list[Observation]:
        """Return the same from a copy of the scheduler's records: an observation for each job and machine in it.
        `timezone` is that of times without one. Raises ValueError, which says what the file should be."""

    @abstractmethod
    def check(self, subjects: Sequence[Subject], *, active: bool) -> list[Switched]:
        """Return whether `switch` would work at once, and change nothing. Fires wait during a switch, so what would
        delay it is a reason for `waiting` here."""

    @abstractmethod
    def switch(self, subjects: Sequence[Subject], *, active: bool) -> list[Switched]:
        """Stop the counterparts, or with `active` let them run again. The job's fires after the subject's `since` wait
        here until the cut says whose they are.

        The caller may die at any point, and ask again much later. So this must go on from whatever it finds, and then
        return a cut that divides the fires in the same way. A resumed scheduler must not catch up fires from before
        the cut. If the job's runs must not overlap, a stop is only done when none is in flight there."""


def driver_of(scheduler: OldScheduler) -> Driver:
    """Return the driver of a kind of scheduler."""
    driver: Driver = import_module(f"{__package__}.{scheduler}.driver").DRIVER
    return driver
