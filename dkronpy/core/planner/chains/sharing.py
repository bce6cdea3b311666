"""Carries the context of a stored chain from step to step. Finished runs leave the store, so it holds copies."""

from collections.abc import Collection, Sequence
from typing import Final

from msgspec.structs import replace

from dkronpy.core.model.job import Job
from dkronpy.core.model.runs.execution import Execution, ParentRun, SharedContext, TriggerOrigin
from dkronpy.core.model.runs.files import RETURN_FILES_VARIABLE, list_parent_archives
from dkronpy.core.planner.run import Run
from dkronpy.core.values.differences import json_size

MAX_SHARED_BYTES: Final = 16_000
"""The limit for the data of earlier steps, and also that for the names of their files."""


def hand_on(run: Run, job: Job, steps: Collection[Job]) -> SharedContext:
    """Return what the steps after a complete run get, besides the run's own data and files."""
    first = without_private_data(run.first, job)
    parents = (first.origin or TriggerOrigin()).parents
    shared = first.shared or SharedContext(job.chain)
    names = {*shared.variables}
    if first.shared is None:
        names.update(parameter.name for parameter in job.parameters)
        names.update(name for entry in job.schedules for name in entry.env)
    env = {name: value for name, value in run.env.items() if name in names}
    own_steps = {step.name for step in steps}
    data = shared.data | {each.job: each.return_data for each in parents if each.return_data and each.job in own_steps}
    while data and json_size(data) > MAX_SHARED_BYTES:
        del data[max(data, key=lambda name: json_size(data[name]))]
    results = run.node_results()
    # A step that is meant to leave files may have filtered all of them out.
    has_own_files = any(each.archive for each in results) or _names_return_files(job)
    files = () if has_own_files else list_parent_archives(first)
    fits = json_size(files) <= MAX_SHARED_BYTES
    needs_nodes = any(step.same_node and step.is_handler for step in steps)
    approved = shared.approved
    if not first.follows_step:
        needs_approval = first.approval is not None and any(step.first_step and step.approval for step in steps)
        approved = first.approval.revision if first.approval and needs_approval else 0
    return SharedContext(
        job.chain,
        tuple(env),
        env,
        data,
        files if fits else (),
        (tuple(each.node for each in results) or shared.nodes) if needs_nodes else (),
        shared.failed or (job.name if run.has_failed else ""),
        approved,
        shared.lacks_env,
        not has_own_files and (not fits or lacks_files(run.first, job)),
        first.only or shared.only,
    )


def _names_return_files(job: Job) -> bool:
    return any(RETURN_FILES_VARIABLE in text for text in job.executor_config.values())


def merge_shared(parents: Sequence[ParentRun]) -> SharedContext | None:
    """Return the context that a step gets from those of its parents that are steps, too."""
    contexts = [parent.chain.shared for parent in parents if parent.chain.shared is not None]
    if len(contexts) < 2:
        return next(iter(contexts), None)
    # The branch that was repeated last has the parameters of the rerun.
    ordered = [each.chain.shared for each in sorted(parents, key=lambda each: each.chain.rerun_at) if each.chain.shared]
    env = {name: value for shared in ordered for name, value in shared.env.items()}
    data = {job: values for shared in ordered for job, values in shared.data.items()}
    return SharedContext(
        ordered[-1].chain,
        tuple(dict.fromkeys(name for shared in ordered for name in shared.variables)),
        env,
        {job: values for job, values in data.items() if all(job != parent.job for parent in parents)},
        tuple(dict.fromkeys(pair for shared in contexts for pair in shared.files)),
        tuple(sorted({node for shared in contexts for node in shared.nodes})),
        next((shared.failed for shared in contexts if shared.failed), ""),
        max(shared.approved for shared in contexts),
        any(shared.lacks_env for shared in contexts),
        any(shared.lacks_files for shared in contexts),
        next((shared.only for shared in contexts if shared.only), None),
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
