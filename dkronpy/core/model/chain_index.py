"""Finds the steps of chains."""

from collections.abc import Mapping

from dkronpy.core.model.job import Job


class ChainIndex(dict[str, dict[str, Job]]):
    """The stored steps of each chain, by name. That includes retired steps, and those of an unfinished apply."""

    def note_edit(self, old: Job | None, new: Job | None) -> None:
        if old is not None and old.chain:
            del self[old.chain][old.name]
            if not self[old.chain]:
                del self[old.chain]
        if new is not None and new.chain:
            self.setdefault(new.chain, {})[new.name] = new

    def steps_of(self, job: Job) -> Mapping[str, Job]:
        """Return all steps of a chain, given its head or one of them. Other jobs have none."""
        return self.get(job.chain_name, {})
