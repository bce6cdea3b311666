"""Reads which node is the home of the jobs without tags (see `core/model/nodes/home.py`)."""

from collections.abc import Sequence

from msgspec.structs import replace

from dkronpy.core.model.nodes.home import Home
from dkronpy.core.model.nodes.member import Member
from dkronpy.core.planner.placement.targeting import EXPECTED_STATUSES
from dkronpy.storage.catalog.mirror import Mirror


def read_home(mirror: Mirror) -> Home | None:
    record = mirror.get(mirror.keys.home, None)
    return None if record is None else record.value


def find_home(mirror: Mirror, members: Sequence[Member]) -> Home | None:
    """Return the home, unless it keeps no jobs any more, or its node has left."""
    home = read_home(mirror)
    return home if home and home.node and _is_expected(home.node, mirror, members) else None


def with_home(mirror: Mirror, members: Sequence[Member]) -> Sequence[Member]:
    """Return the members, each knowing which jobs belong to another node."""
    if (home := find_home(mirror, members)) is None:
        return members
    return [one if one.name == home.node or one.dials_out else replace(one, foreign_home=home) for one in members]


def _is_expected(node: str, mirror: Mirror, members: Sequence[Member]) -> bool:
    """After a restart, only the roster knows a node that is down."""
    member = next((one for one in members if one.name == node), None)
    return mirror.get(mirror.keys.roster, node) is not None if member is None else member.status in EXPECTED_STATUSES
