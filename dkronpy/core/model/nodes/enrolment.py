"""The records of agents that only dial out. Such an agent has a key of its own instead of the cluster's, and runs no
gossip. So the store says who it is, and the leader notes there whether it is connected."""

from collections.abc import Mapping
from typing import Final

import msgspec

from dkronpy.core.model.nodes.member import (
    CGROUP_TAG,
    CONNECTION_TAG,
    EXECUTORS_TAG,
    OUTBOUND,
    PROTOCOL_TAG,
    Member,
    MemberStatus,
)
from dkronpy.core.values.units import DAY, TimeNs

MAX_ABSENCE_NS: Final = 4 * DAY
"""A machine that is off for a long weekend is still expected back. After that, it counts as left until it returns."""
_REVOKED_SHOWN_NS: Final = DAY
_MAX_ANNOUNCED_CHARS: Final = 512
_ANNOUNCED_TAGS: Final = ("version", "dkron_version", PROTOCOL_TAG, EXECUTORS_TAG, CGROUP_TAG)
DEFAULT_TAGS: Final = {"role": "dkron", "region": "global", "dc": "dc1"}


class Authority(msgspec.Struct, frozen=True, gc=False):
    """The certificate by which agents know the servers, in PEM. Its encrypted key also signs the agents' ones."""

    certificate: str
    sealed: str


class Presence(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """What the leader knows of an agent's latest connection."""

    address: str = ""
    announced: dict[str, str] = {}
    """The tags that describe its software."""
    faults: dict[str, list[str]] = {}
    away_since: TimeNs = 0


class Enrolment(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """An agent's public `key` in hex, and the `tags` of the `token` that has enrolled it."""

    key: str
    token: str
    since: TimeNs
    tags: dict[str, str] = {}
    presence: Presence = Presence()
    secrets: tuple[str, ...] = ()
    """The names of the secrets that it was ever sent. Hidden options of executors are in parentheses."""


class Revocation(msgspec.Struct, frozen=True, gc=False):
    """Ends the enrolments and tokens that a name had until `since`. It is a record of its own, so that it can be copied
    to a standby, and outlast the restore of an older enrolment."""

    since: TimeNs
    by: str


def is_revoked(since: TimeNs, revocation: Revocation | None) -> bool:
    return revocation is not None and since <= revocation.since


def select_announced(tags: Mapping[str, str]) -> dict[str, str]:
    """Return those of the tags that an agent may set itself."""
    return {name: tags[name][:_MAX_ANNOUNCED_CHARS] for name in _ANNOUNCED_TAGS if name in tags}


def is_reserved_tag(name: str) -> bool:
    return name in ("node", "server", "version", "rpc_addr", "port") or name.startswith("dkron_")


def to_member(name: str, enrolment: Enrolment, revocation: Revocation | None, now: TimeNs) -> Member | None:
    """Return the agent as a member of the cluster, or None if it was revoked long ago."""
    presence = enrolment.presence
    if revocation is not None and is_revoked(enrolment.since, revocation):
        if now - revocation.since > _REVOKED_SHOWN_NS:
            return None
        status = MemberStatus.LEFT
    elif not presence.away_since:
        status = MemberStatus.ALIVE
    else:
        status = MemberStatus.FAILED if now - presence.away_since < MAX_ABSENCE_NS else MemberStatus.LEFT
    fixed = {"node": name, "server": "false", "dkron_server": "false", CONNECTION_TAG: OUTBOUND}
    tags = DEFAULT_TAGS | enrolment.tags | presence.announced | fixed
    return Member(name, presence.address, 0, tags, status, faults=presence.faults)
