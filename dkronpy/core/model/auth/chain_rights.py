"""Who may change an approval, or a step of a chain."""

from collections.abc import Iterator

from dkronpy.core.model.auth.roles import Access, Permission
from dkronpy.core.model.chain_index import ChainIndex
from dkronpy.core.model.job import Job


def may_approve(access: Access, job: Job, role: str) -> bool:
    has_role = any(each.name == role and each.covers(job.name, job) for each in access.roles)
    return has_role or access.allows(Permission.ADMIN)


def find_chain_refusals(access: Access, chains: ChainIndex, old: Job | None, new: Job) -> Iterator[tuple[str, str]]:
    """Yield (field, message) for each reason why the caller may not write `new` in place of `old`."""
    if old is not None and old.approval and old.approval != new.approval:
        yield from _require_role(access, old, old.approval.role, "approval")
    for chain in sorted({job.chain for job in (old, new) if job is not None and job.chain}):
        # A step can print the values of all others.
        if not all(access.allows(Permission.EDIT, name, step) for name, step in chains.get(chain, {}).items()):
            yield "chain", f"{chain} has steps that you may not edit: ask an administrator"
        first = chains.first_step(chain)
        if first is None or first.approval is None:
            continue
        was_step = old is not None and old.chain == chain
        was_first = old is not None and was_step and old.first_step
        if (was_step and new.chain != chain) or (new.chain == chain and new.first_step != was_first):
            yield from _require_role(access, first, first.approval.role, "chain")


def _require_role(access: Access, job: Job, role: str, field: str) -> Iterator[tuple[str, str]]:
    if not may_approve(access, job, role):
        yield field, f"changes the approval of {job.name}, which only the role {role!r} or an administrator may do"
