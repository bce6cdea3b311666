"""A job in the trash, from where users can bring it back.

To the scheduler, the job is simply deleted. But before the leader purges its runs and edits, it moves them to a made-up
name. So the job's own name is free, and a new job with that name has nothing of the old one."""

from typing import Final
from zlib import crc32

import msgspec

from dkronpy.core.model.job import Job
from dkronpy.core.model.job_state import JobState
from dkronpy.core.model.references import find_references
from dkronpy.core.values.units import DAY, TimeNs

TRASH_RETENTION_NS: Final = 7 * DAY
TRASH_MARK: Final = "~deleted-"
"""No job's name can contain this."""

type TrashId = tuple[str, int]
"""A job's name, and the time of its deletion."""


class DeletedJob(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """The last definition and the counters of a job that the user `by` deleted at the time `since`."""

    job: Job
    counters: JobState
    since: TimeNs
    by: str
    is_moved: bool = False
    """Whether its runs and edits are under the made-up name."""
    is_purged: bool = False
    """Whether it can't be brought back any more, and the leader is to delete what is left."""
    undeleted: TimeNs = 0
    """If it was brought back, the `created` of the new job, to which the leader is to move the runs and edits."""
    variables: tuple[str, ...] = ()
    """The cluster's variables that it used. Once one is gone, its `$NAME` looks like any of the node's."""

    @property
    def uses(self) -> list[str]:
        """What must exist for the job to be brought back, such as `secret db`."""
        named = [
            *(reference for reference in find_references(self.job) if reference.name),
            *(("group", name) for name in self.job.concurrency_groups),
            *(("variable", name) for name in self.variables),
            *([("role", self.job.approval.role)] if self.job.approval else []),
        ]
        return sorted(map(" ".join, named))

    @property
    def expires(self) -> TimeNs:
        return self.since + TRASH_RETENTION_NS

    @property
    def is_waiting(self) -> bool:
        """Whether nobody has decided yet what becomes of it."""
        return not (self.is_purged or self.undeleted)


def trash_name(id: TrashId) -> str:
    """Return the made-up name, which is no longer than a job's name may be."""
    name, number = id
    return f"{name[:24]}{TRASH_MARK}{number}-{crc32(name.encode()):08x}"


def is_in_trash(name: str) -> bool:
    return TRASH_MARK in name
