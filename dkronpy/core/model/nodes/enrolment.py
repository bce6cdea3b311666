"""The records of agents that only dial out. Such an agent has a key of its own instead of the cluster's, and runs no
gossip. So the store says who it is, and the leader notes there whether it is connected."""

import base64
import hashlib
from collections.abc import Mapping, Sequence
from typing import Final

import msgspec

from dkronpy.core.model.nodes.member import (
    CGROUP_TAG,
    CONNECTION_TAG,
    EXECUTORS_TAG,
    LEAVES_ON_STOP_TAG,
    OUTBOUND,
    PROTOCOL_TAG,
    Member,
    MemberStatus,
)
from dkronpy.core.values.units import DAY, TimeNs

MAX_ABSENCE_NS: Final = 4 * DAY
"""A machine that is off for a long weekend is still expected back. After that, it counts as left until it returns."""
ENDED_KEPT_NS: Final = 30 * DAY
"""The enrolment of a machine that has left or was revoked is kept for this long. That outlasts every join token."""
_ENDED_SHOWN_NS: Final = DAY
_MAX_ANNOUNCED_CHARS: Final = 512
_ANNOUNCED_TAGS: Final = ("version", "dkron_version", PROTOCOL_TAG, EXECUTORS_TAG, CGROUP_TAG)
DEFAULT_TAGS: Final = {"role": "dkron", "region": "global", "dc": "dc1"}


class Authority(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """The certificate by which agents know the servers, in PEM. Its encrypted key also signs the agents' ones."""

    certificate: str
    sealed: str
    is_exposed: bool = False
    """Whether a former key of the cluster has encrypted it, so that it has to be replaced."""
    replaced: TimeNs = 0
    first: str = ""
    """The id of the certificate with which its line of replacements began, unless that is its own."""
    partner_urls: tuple[str, ...] = ()
    """The addresses of the other cluster of a standby pair, if the two share their agents."""

    @property
    def id(self) -> str:
        """The certificate's fingerprint in hex."""
        return hashlib.sha256(base64.b64decode(self.certificate.split("-----")[2])).hexdigest()

    @property
    def lineage(self) -> str:
        return self.first or self.id


class Presence(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """What the leader knows of an agent's latest connection."""

    address: str = ""
    announced: dict[str, str] = {}
    """The tags that describe its software."""
    faults: dict[str, list[str]] = {}
    away_since: TimeNs = 0
    refusal: str = ""
    """Why the machine got no session when it last came."""
    copy_at: str = ""
    """The address of a second machine that dials in with the same key."""


class Enrolment(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """An agent's public `key` in hex, and the `tags` of the `token` that has enrolled it. The key is empty for a
    machine that is locked out, because the store has lost its enrolment."""

    key: str
    token: str
    since: TimeNs
    tags: dict[str, str] = {}
    presence: Presence = Presence()
    secrets: tuple[str, ...] = ()
    """The names of the secrets that it was ever sent. Hidden options of executors are in parentheses."""
    trusts: str = ""
    """The id of the servers' certificate that it expects, if that is known."""
    start: str = ""
    """The random id of the agent's process that was last admitted, if that is known."""
    takeovers: int = 0
    """How often another copy of its disk has taken over."""
    epoch_offset: int = 0
    """It is told epochs that are this much higher, because it has seen those of another store."""
    left: TimeNs = 0
    """When it left the cluster. It returns with its next start."""
    left_on_stop: bool = False
    """Whether it has `left` by itself, and not because a user told it to."""

    def is_other_disk(self, starts: Sequence[str]) -> bool:
        """Return whether a machine whose disk lists these starts is not the one that was last admitted."""
        return bool(self.start) and self.start not in starts


class Revocation(msgspec.Struct, frozen=True, gc=False):
    """Ends the enrolments and tokens that a name had until `since`. It is a record of its own, so that it can be copied
    to a standby, and outlast the restore of an older enrolment."""

    since: TimeNs
    by: str
    is_retired: bool = False
    """Whether the machine was only removed. The token of its fleet then goes on working, also for its name."""


def is_revoked(since: TimeNs, revocation: Revocation | None) -> bool:
    return revocation is not None and since <= revocation.since


def find_end(enrolment: Enrolment, revocation: Revocation | None) -> TimeNs:
    """Return when a machine was revoked or has left, or else 0."""
    return revocation.since if revocation and is_revoked(enrolment.since, revocation) else enrolment.left


def select_announced(tags: Mapping[str, str]) -> dict[str, str]:
    """Return those of the tags that an agent may set itself."""
    return {name: tags[name][:_MAX_ANNOUNCED_CHARS] for name in _ANNOUNCED_TAGS if name in tags}


def is_reserved_tag(name: str) -> bool:
    return name in ("node", "server", "version", "rpc_addr", "port") or name.startswith("dkron_")


def to_member(name: str, enrolment: Enrolment, revocation: Revocation | None, now: TimeNs) -> Member | None:
    """Return the agent as a member of the cluster, or None if it has ended long ago."""
    presence = enrolment.presence
    if ended := find_end(enrolment, revocation):
        if now - ended > _ENDED_SHOWN_NS:
            return None
        status = MemberStatus.LEFT
    elif not presence.away_since:
        status = MemberStatus.ALIVE
    else:
        status = MemberStatus.FAILED if now - presence.away_since < MAX_ABSENCE_NS else MemberStatus.LEFT
    fixed = {"node": name, "server": "false", "dkron_server": "false", CONNECTION_TAG: OUTBOUND}
    tags = DEFAULT_TAGS | enrolment.tags | presence.announced | fixed
    if enrolment.left and enrolment.left_on_stop and not is_revoked(enrolment.since, revocation):
        tags[LEAVES_ON_STOP_TAG] = "1"
    return Member(name, presence.address, 0, tags, status, faults=presence.faults)
