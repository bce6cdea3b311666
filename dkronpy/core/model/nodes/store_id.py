"""Tells one embedded store from another, and from what it was before a recovery."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

import msgspec

from dkronpy.core.model.nodes.member import Member

TAG: Final = "dkron_store"
"""The tag with the store that a server keeps, or whose leader an agent obeys."""


class StoreId(msgspec.Struct, frozen=True, array_like=True):
    """`cluster` is chosen at random when the store is created, and `generation` counts its recoveries."""

    cluster: str
    generation: int = 0

    def __str__(self) -> str:
        return f"{self.cluster}/{self.generation}"

    @classmethod
    def parse(cls, text: str) -> StoreId | None:
        """Return None if the text is not that of an id."""
        cluster, _, generation = text.strip().partition("/")
        return cls(cluster, int(generation)) if cluster and generation.isdecimal() else None


def generations(cluster: str, members: Iterable[Member]) -> dict[str, int]:
    """Return the generation that each member of this cluster announces, by the member's name."""
    ids = {member.name: StoreId.parse(member.tags[TAG]) for member in members if TAG in member.tags}
    return {name: id.generation for name, id in ids.items() if id is not None and id.cluster == cluster}


def why_refuse(obeyed: StoreId | None, offered: StoreId, members: Iterable[Member]) -> str | None:
    """Return why an agent that has obeyed the leader of one store may not obey the leader of the `offered` one.

    The agent may change to another cluster once its own has no server left. Otherwise it would be useless after all
    servers were set up anew."""
    if obeyed is None:
        return None
    if offered.cluster == obeyed.cluster:
        outdated = offered.generation < obeyed.generation
        return "the cluster was recovered without this leader" if outdated else None
    servers = generations(obeyed.cluster, (member for member in members if member.alive and member.is_server))
    if current := sorted(name for name, generation in servers.items() if generation >= obeyed.generation):
        return f"the node belongs to another cluster, that of {', '.join(current)}"
    return None
