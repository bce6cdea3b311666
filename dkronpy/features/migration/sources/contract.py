"""Defines the interface to an old scheduler, such as cron, from which jobs are migrated to this cluster.

A job's counterpart is the same job in the old scheduler. A cutover stops or resumes the counterpart. One side runs the
fires up to the cutover time, and the other side runs the later ones."""

from abc import ABC, abstractmethod
from collections.abc import Sequence
from importlib import import_module

from dkronpy.features.migration.model.migration import (
    CutoverResult,
    Fingerprint,
    MigratingJob,
    Observation,
    OldScheduler,
)


class SchedulerDriver(ABC):
    """Observes, stops and resumes the jobs of one kind of scheduler. Methods block for a few seconds at most, and
    return one result for each subject, in order. Expected failures are part of the result, not exceptions."""

    @abstractmethod
    def observe(self, subjects: Sequence[MigratingJob]) -> list[Observation]:
        """Return the runs that each job's counterpart has started after the subject's `since`."""

    @abstractmethod
    def read_definitions(self, subjects: Sequence[MigratingJob]) -> list[dict[str, Fingerprint]]:
        """Return the fingerprints of each counterpart and of its dependents, by their names in the old scheduler. They
        must equal those of an import, and say whether the job is stopped. Return none for a counterpart that is missing
        or can't be read; the other methods report that."""

    @abstractmethod
    def read_log(self, data: bytes, subjects: Sequence[MigratingJob], timezone: str) -> list[Observation]:
        """Return an observation for each job and machine in a copy of the scheduler's log. `timezone` applies to times
        without a zone. Raises ValueError, which says what the file should be."""

    @abstractmethod
    def check_cutover(self, subjects: Sequence[MigratingJob], *, active: bool) -> list[CutoverResult]:
        """Return whether `cut_over` would work at once, and change nothing. The job doesn't run during a cutover, so
        report anything that would delay the cutover as `waiting`."""

    @abstractmethod
    def cut_over(self, subjects: Sequence[MigratingJob], *, active: bool) -> list[CutoverResult]:
        """Stop the counterparts, or resume them if `active` is set. Meanwhile, fires after a subject's `since` wait.

        The caller may die at any point and repeat the call much later. So continue from any state, and return a cutover
        time that divides the fires in the same way. A resumed scheduler must not catch up on fires before that time. If
        the job's runs must not overlap, a stop is only complete when no old run is in flight."""


def load_driver(scheduler: OldScheduler) -> SchedulerDriver:
    driver: SchedulerDriver = import_module(f"{__package__}.{scheduler}.driver").DRIVER
    return driver
