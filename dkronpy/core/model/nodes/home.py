"""Keeps the jobs that were made for a cluster of one node on that node, until a user says where they may run.

Such a job has no tags, because there was no choice. But it may well need the files of its machine, and a backup of
another machine would succeed without anybody noticing."""

from typing import TYPE_CHECKING

import msgspec

from dkronpy.core.values.units import TimeNs

if TYPE_CHECKING:  # Every node loads this module, but only servers need pydantic.
    from dkronpy.core.model.job import Job


class Home(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """The time in which `node` was the only node for jobs without tags. `until` is 0 while that is still so, and
    `node` is empty once no job has to stay there."""

    node: str
    since: TimeNs = 0
    until: TimeNs = 0

    def keeps(self, job: Job) -> bool:
        return self.since < job.created <= (self.until or job.created) and runs_anywhere(job)


def runs_anywhere(job: Job) -> bool:
    """Return whether the job runs on one node, and says nothing about which."""
    return job.every_node is False and not (job.tags or job.same_node or job.is_external)


def is_untagged(job: Job) -> bool:
    """Return whether the job runs on every node that has its executor, without saying that this is intended."""
    return job.every_node is None and not (job.tags or job.is_external or "every_node" in job.intended)
