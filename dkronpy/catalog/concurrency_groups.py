"""Limits on how many runs of several jobs are in flight at once."""

from __future__ import annotations

from dkronpy.catalog.writing import Owned, Writer, is_owned
from dkronpy.model.activity import ObjectKind
from dkronpy.model.records import ConcurrencyGroup


class ConcurrencyGroups(Writer):
    """A group that comes from a directory is changed only with that directory as `source`, or with `take`. Other
    changes raise Owned."""

    async def define(
        self,
        name: str,
        places: int,
        description: str,
        *,
        by: str,
        source: str = "",
        take: bool = False,
        removed_from: str = "",
    ) -> bool:
        """Let up to `places` runs of the group be in flight. Return whether the group is new."""

        def make(old: ConcurrencyGroup | None) -> ConcurrencyGroup:
            _check(name, old, source, take)
            return ConcurrencyGroup(places, description, self._now(), by, source, removed_from)

        old, _ = await self._update(
            self._keys.concurrency_group, name, make, lambda old, new: self._edit(by, ObjectKind.GROUP, name, old, new)
        )
        return old is None

    async def undefine(self, name: str, *, by: str, source: str = "", take: bool = False) -> bool:
        """Delete the group's definition, so that it allows one run at a time. Return whether it was defined."""
        old, _ = await self._update(
            self._keys.concurrency_group,
            name,
            lambda old: _check(name, old, source, take),
            lambda old, _: self._edit(by, ObjectKind.GROUP, name, old, None),
        )
        return old is not None


def _check(name: str, old: ConcurrencyGroup | None, source: str, take: bool) -> None:
    if old is not None and is_owned(old, source, take):
        raise Owned.group(name, old)
