"""Works out the version of a chain that a write leads to. `core/model/chain_version.py` explains versions."""

from collections.abc import Mapping

from msgspec.structs import replace

from dkronpy.core.model.chain_version import build_version, find_unfinished_steps
from dkronpy.core.model.job import Job, keep_revision
from dkronpy.storage.catalog.mirror import Mirror
from dkronpy.storage.catalog.writing import JobError
from dkronpy.util.plain_text import join_names


def find_head(mirror: Mirror, job: Job | None) -> Job | None:
    """Return the chain of which a job is a step, if any."""
    head = mirror.definitions.get(job.chain) if job is not None and job.chain else None
    return head if head is not None and head.steps else None


def with_version(mirror: Mirror, head: Job, old: Job | None, *, is_whole: bool) -> Job:
    """Return a chain with the version of its stored steps, if they have just been written. Raises JobError."""
    if not is_whole and old is not None and old.steps == head.steps:
        return replace(head, version=old.version)
    return _with_steps(replace(head, version=old.version if old else ()), mirror.chains.get(head.name, {}))


def revise_heads(mirror: Mirror, old: Job | None, new: Job) -> list[Job]:
    """Return the chains that get a new version with an edit of a single step. Raises JobError."""
    revised: list[Job] = []
    for head in {each.name: each for job in (old, new) if (each := find_head(mirror, job))}.values():
        stays = new.chain == head.name and not new.retired_by
        was_step = old is not None and old.name in head.steps
        if stays == was_step and (not stays or (old is not None and old.stamp == new.stamp)):
            continue
        stored = mirror.chains.get(head.name, {})
        if unfinished := find_unfinished_steps(head, stored.values()):
            problem = f"an apply of the chain {head.name} has stopped at {join_names(unfinished)}"
            raise JobError("chain", f"{problem}: apply the chain's file again")
        if not stays and head.steps[0] == new.name:
            fix = f"apply the chain's file without it, or delete {head.name}"
            raise JobError("chain", f"the chain {head.name} begins with {new.name}: {fix}")
        names = dict.fromkeys((*head.steps, new.name))
        edited = replace(head, steps=tuple(name for name in names if stays or name != new.name))
        edited = _with_steps(edited, {**stored, new.name: new})
        revised.append(keep_revision(replace(edited, since=max(new.since, head.since + 1)), head))
    return revised


def _with_steps(head: Job, steps: Mapping[str, Job]) -> Job:
    if missing := [name for name in head.steps if name not in steps or steps[name].retired_by]:
        raise JobError("steps", f"the chain has no step {missing[0]}: apply its file again")
    return replace(head, version=build_version(head, [steps[name] for name in head.steps]))
