"""Who may change an approval, a chain, or one of its steps."""

from collections.abc import Iterator, Mapping

from msgspec.structs import replace

from dkronpy.core.model.auth.role_limits import find_refusals
from dkronpy.core.model.auth.roles import Access, Permission
from dkronpy.core.model.chain_index import ChainIndex
from dkronpy.core.model.chain_version import build_version
from dkronpy.core.model.dependency import RequiredParents
from dkronpy.core.model.job import Job
from dkronpy.core.model.runs.execution import Execution


def may_approve(access: Access, job: Job, role: str) -> bool:
    has_role = any(each.name == role and each.covers(job.name, job) for each in access.roles)
    return has_role or access.allows(Permission.ADMIN)


def list_approving_roles(job: Job, run: Execution) -> tuple[str, ...]:
    """Return the roles that somebody needs, all of them, to answer for a run."""
    return (run.approval and run.approval.roles) or ((job.approval.role,) if job.approval else ())


def find_chain_refusals(access: Access, chains: ChainIndex, old: Job | None, new: Job) -> Iterator[tuple[str, str]]:
    """Yield (field, message) for each reason why the caller may not write `new` in place of `old`."""
    if old is not None and old.approval and old.approval != new.approval:
        yield from _require_role(access, old, "approval")
    if access.allows_all(Permission.EDIT_ALL):
        return
    for chain in sorted({job.chain_name for job in (old, new) if job is not None and job.chain_name}):
        # A step can print the values of all others.
        if not all(access.allows(Permission.EDIT, name, step) for name, step in chains.get(chain, {}).items()):
            yield "chain", f"{chain} has steps that you may not edit: ask an administrator"
    if not new.steps:
        return
    if old is None and not (
        new.steps[0].startswith(f"{new.name}-") or access.allows(Permission.EDIT, new.name, replace(new, steps=()))
    ):
        yield "name", "is none that your roles cover: begin the name of the first step with it, or choose another"
    if old is not None and _list_variables(old) != _list_variables(new):  # One such as LD_PRELOAD runs any code.
        for step in chains.steps_of(new).values():
            if step.name in new.steps and find_refusals(access, step, step):
                yield "chain", f"the variables are for {step.name}, which you may not write: ask an administrator"


def find_deletion_refusals(access: Access, chains: ChainIndex, job: Job) -> Iterator[tuple[str, str]]:
    """Yield why the caller may not delete a chain or a step."""
    if job.chain_name:
        yield from find_chain_refusals(access, chains, job, job)
        for each in (job, *chains.steps_of(job).values()) if job.steps else (job,):
            yield from _require_role(access, each, "approval")


def _list_variables(head: Job) -> tuple[object, ...]:
    return head.parameters, [entry.env for entry in head.schedules if entry.env]


def find_lost_approvals(
    access: Access, before: Mapping[str, Job], after: Mapping[str, Job], old_head: Job, new_head: Job
) -> Iterator[tuple[str, str]]:
    """Yield a refusal for each approval that is deleted with its step, or that a remaining step no longer waits for,
    unless the caller may remove it. `before` and `after` have the steps of a chain, and any jobs that have left it."""
    now = _find_approvals(new_head, after)
    guards = {job.name: job for name, job in before.items() if job.approval and name not in after}
    for name, approvals in _find_approvals(old_head, before).items():
        if name in after:
            guards |= {job.name: job for role, job in approvals.items() if role not in now.get(name, ())}
    for job in guards.values():
        yield from _require_role(access, job, "chain")


def _find_approvals(head: Job, jobs: Mapping[str, Job]) -> dict[str, dict[str, Job]]:
    """Return for each step the roles that must approve before it runs, each with a job that names the role."""
    version = build_version(head, [job for job in jobs.values() if job.chain == head.name])
    found = {name: {job.approval.role: job} if job.approval else {} for name, job in jobs.items()}
    for step in version:
        found[step.job] |= {head.approval.role: head} if head.approval else {}
        parents = [found[version[parent].job] for parent in step.after if not step.on]  # A handler runs anyway.
        dependency = jobs[step.job].depends_on
        needs_all = dependency is None or dependency.require is RequiredParents.ALL
        for approvals in parents:
            found[step.job] |= {
                role: job for role, job in approvals.items() if needs_all or all(role in each for each in parents)
            }
    return found


def _require_role(access: Access, job: Job, field: str) -> Iterator[tuple[str, str]]:
    if job.approval is not None and not may_approve(access, job, role := job.approval.role):
        yield field, f"changes the approval of {job.name}, which only the role {role!r} or an administrator may do"
