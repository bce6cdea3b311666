"""What a step passes on of the files that it got, and what a job may read of the runs before it."""

from collections.abc import Sequence
from typing import Final

from msgspec.structs import replace

from dkronpy.core.model.job import Job
from dkronpy.core.model.runs.execution import Execution, ParentRun, SharedContext
from dkronpy.core.model.runs.files import RETURN_FILES_VARIABLE, list_parent_archives
from dkronpy.core.planner.run import Run
from dkronpy.core.values.differences import json_size

MAX_SHARED_BYTES: Final = 16_000
"""The limit for the names of the files that a step passes on."""


def hand_on(run: Run, job: Job, *, has_failed: bool) -> SharedContext:
    """Return what the steps after a complete run get, besides the run's own data and files."""
    first = run.first
    shared = first.shared or SharedContext(job.chain)
    results = run.node_results()
    failed = shared.failed or (job.name if has_failed else "")
    passed = SharedContext(job.chain, nodes=tuple(run.list_touched_nodes()), failed=failed)
    # A step that is meant to leave files may have filtered all of them out.
    names_files = any(RETURN_FILES_VARIABLE in text for text in job.executor_config.values())
    if names_files or any(each.archive for each in results):
        return passed
    files = list_parent_archives(without_private_data(first, job))
    if json_size(files) > MAX_SHARED_BYTES:
        return replace(passed, lacks_files=True)
    return replace(passed, files=files, lacks_files=lacks_files(first, job))


def merge_shared(chain: str, parents: Sequence[ParentRun]) -> SharedContext:
    """Return what a step gets from those of its parents that are steps, too."""
    contexts = [parent.chain.shared for parent in parents if parent.chain.shared is not None]
    return SharedContext(
        chain,
        files=tuple(dict.fromkeys(pair for shared in contexts for pair in shared.files)),
        lacks_files=any(shared.lacks_files for shared in contexts),
        failed=next((shared.failed for shared in contexts if shared.failed), ""),
    )


def without_private_data(execution: Execution, job: Job) -> Execution:
    """Return the execution without the return data and files that the job's author may not read. That includes those
    of a former parent, which a rerun still carries, because the author's roles were not checked for it."""
    if (origin := execution.origin) is None or not origin.parents:
        return execution
    parents = (
        replace(run, return_data={}, files=(), incomplete=True)
        if (run.return_data or run.files) and not is_readable(run, job)
        else run
        for run in origin.parents
    )
    origin = replace(origin, parents=tuple(parents))
    if origin.chain is not None and (shared := origin.chain.shared) is not None:
        data = {name: values for name, values in shared.data.items() if _is_shared_with(name, job)}
        files = tuple(pair for pair in shared.files if _is_shared_with(pair[0], job))
        origin = replace(origin, chain=replace(origin.chain, shared=replace(shared, data=data, files=files)))
    return replace(execution, origin=origin)


def is_readable(parent: ParentRun, job: Job) -> bool:
    return parent.job in job.parents and parent.job not in job.private_parents


def _is_shared_with(name: str, job: Job) -> bool:
    return bool(job.chain) and name not in job.private_parents


def lacks_files(execution: Execution, job: Job) -> bool:
    """Return whether the run can't get all files that were left for it, because some are lost or private."""
    parents = () if execution.origin is None else execution.origin.parents
    if any(run.incomplete if is_readable(run, job) else run.files for run in parents):
        return True
    shared = execution.shared
    return shared is not None and (
        shared.lacks_files or not all(_is_shared_with(name, job) for name, _ in shared.files)
    )
