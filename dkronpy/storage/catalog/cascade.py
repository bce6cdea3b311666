"""Finds the records that are deleted together with a job or a channel, as their kinds declare."""

from __future__ import annotations

from collections.abc import Callable, Container
from typing import NamedTuple

from dkronpy.core.model.auth.activity import ObjectKind
from dkronpy.core.values.differences import FieldValues
from dkronpy.storage.catalog.kinds import DeletedWithLast, LifeCycle, OnDelete
from dkronpy.storage.catalog.mirror import Mirror
from dkronpy.storage.store.contract import Delete, Guard, Operation, Put


class Orphan(NamedTuple):
    """A record to delete, as the condition that nobody has changed it, and what the audit log says about it."""

    guard: Guard
    kind: ObjectKind
    name: str
    values: FieldValues


class Cascade(NamedTuple):
    """`operations` belong in the commit of the deletion. `orphans` are further records to delete, of which there may be
    any number."""

    operations: list[Operation]
    orphans: list[Orphan]


def cascade(
    mirror: Mirror, name: str, existing: Container[str], rule_of: Callable[[LifeCycle], OnDelete | DeletedWithLast]
) -> Cascade:
    """Return what goes with the job or channel `name`, which is one of those `existing`. The deletion must be guarded
    by `Keys.lineage`."""
    found = Cascade([], [])
    shared = False
    for kind in mirror.keys.kinds.values():
        rule = rule_of(kind.life_cycle)
        if rule is OnDelete.DELETED and (not kind.mirrored or name in mirror.table(kind)):
            found.operations.append(Delete(kind.key(name)))
        elif isinstance(rule, DeletedWithLast):
            for id, record in mirror.table(kind).items():
                names = rule.names(record.value)
                if name not in names:
                    continue
                if any(other != name and other in existing for other in names):
                    shared = True
                else:
                    found.orphans.append(Orphan(Guard(kind.key(id), record.revision), *rule.audited(id, record.value)))
    if shared:
        # Two deletions at the same time would each leave the record to the other. This makes one of them look again.
        found.operations.append(Put(mirror.keys.lineage, f"{mirror.revision} {name}".encode()))
    return found
