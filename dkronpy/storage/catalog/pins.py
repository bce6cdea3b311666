"""Tells the history whose files it must keep: those that the runs, triggers and joins in the store name."""

from collections import Counter
from collections.abc import Collection, Iterator, Sequence

from dkronpy.core.model.job_state import JobState
from dkronpy.core.model.records import TriggerRecord
from dkronpy.core.model.runs.execution import ChainContext, Execution, ExecutionKey, ParentRun
from dkronpy.core.model.runs.files import list_archives
from dkronpy.core.model.runs.node_results import Archive
from dkronpy.core.planner.state.rename import follow_renames
from dkronpy.storage.catalog.mirror import Mirror
from dkronpy.storage.catalog.tables import RecordChange
from dkronpy.storage.history.contract import Pins

type _Record = Execution | TriggerRecord | JobState | None


class MirrorPins(Pins):
    """A run that is still in the store is pinned, too: its files may be arriving, or not be handed on yet."""

    def __init__(self, mirror: Mirror) -> None:
        self._mirror = mirror
        self._counts: dict[str, Counter[int]] = {}
        """How often each run is named, by job and run id."""
        for job, executions in mirror.executions.items():
            for stored in executions.values():
                self._count(job, stored.value, 1)
        for (job, _), trigger in mirror.triggers.items():
            self._count(job, trigger.value, 1)
        for job, state in mirror.states.items():
            self._count(job, state.value, 1)
        mirror.subscribe(self._on_change, mirror.keys.run, mirror.keys.trigger, mirror.keys.state)

    def run_ids(self, job: str) -> Collection[int]:
        return {*self._counts.get(job, ()), *(key.run_id for key in self._mirror.executions.get(job, ()))}

    def holds(self, archive: ExecutionKey) -> bool:
        mirror = self._mirror
        if not mirror.loaded.is_set():
            return True
        # After a rename, the pieces keep the old name for a while.
        jobs = {archive.job, follow_renames(mirror.past_renames, archive.job, archive.run_id)}
        return any(archive.run_id in self.run_ids(job) for job in jobs)

    def _on_change(self, changes: Sequence[RecordChange]) -> None:
        for change in changes:
            self._count(change.name, change.new, 1)
            self._count(change.name, change.old, -1)

    def _count(self, owner: str, record: _Record, difference: int) -> None:
        for job, archive in list_named_archives(owner, record):
            counts = self._counts.setdefault(job, Counter())
            counts[archive.run_id] += difference
            if not counts[archive.run_id]:
                del counts[archive.run_id]
            if not counts:
                del self._counts[job]


def list_named_archives(job: str, record: _Record) -> Sequence[tuple[str, Archive]]:
    """Return the archives of other runs that a job's stored record names, each with the job that has left it."""
    if isinstance(record, JobState):
        return [*_archives_of(record.met)] if record.met else ()
    if isinstance(record, Execution) and record.steps is not None and record.steps.results:
        return [(each.archive.job, each.archive) for each in record.steps.results if each.archive]
    origin = record.origin if isinstance(record, Execution) else record
    if origin is None:
        return ()
    kept = [(job, result.archive) for result in origin.kept if result.archive]
    return [*kept, *_archives_of(origin.parents), *(_archives_in(origin.chain) if origin.chain else ())]


def _archives_of(runs: Sequence[ParentRun]) -> Iterator[tuple[str, Archive]]:
    yield from list_archives(runs)
    for run in runs:
        yield from _archives_in(run.chain)


def _archives_in(chain: ChainContext) -> Iterator[tuple[str, Archive]]:
    yield from () if chain.shared is None else chain.shared.files
    yield from _archives_of(chain.side_runs)
    if (start := chain.start) is not None:
        yield from _archives_of(start.kept)
        yield from ((job, each.archive) for job, choice in start.nodes.items() for each in choice.kept if each.archive)
