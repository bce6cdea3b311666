"""What an agent that dials out and the leader say to each other, in addition to the messages of their session.

A connection begins with `EnrolmentRequest` or `Greeting`. The answer is `Enrolled`, `Welcome` or `Denial`."""

from enum import StrEnum
from typing import Annotated, Final

import msgspec

from dkronpy.core.model.nodes.messages import AttachRejected, ToLeader, ToNode
from dkronpy.core.values.units import TimeNs

PROBE_INTERVAL_SECONDS: Final = 5.0


class EnrolmentRequest(msgspec.Struct, frozen=True, tag="enrol"):
    """Asks for a certificate for an Ed25519 `public_key`. `node` and `tags` are those of the machine's settings."""

    token: str
    secret: bytes
    public_key: bytes
    node: str
    tags: dict[str, str]


class Enrolled(msgspec.Struct, frozen=True, tag="enrolled"):
    node: str
    certificate: str


class Greeting(msgspec.Struct, frozen=True, tag="greeting"):
    """The first message of an agent with a certificate. The leader only keeps the tags that describe its software."""

    tags: dict[str, str]
    starts: Annotated[list[Annotated[str, msgspec.Meta(min_length=1, max_length=32)]], msgspec.Meta(min_length=1)]
    """A random id for each of the agent's latest starts, the current one last. Two copies of a disk go on with
    different ones, which tells a copy from a restart."""
    is_leaving: bool = False


class Reaction(StrEnum):
    """What a refused agent does."""

    WAIT = "wait"
    RETRY = "retry"
    """It tries again soon."""
    FORGET_STARTS = "forget"
    """It is a copy. It waits, and no longer passes for a restart of the original."""
    STOP = "stop"


class Denial(msgspec.Struct, frozen=True, tag="denial"):
    """`urls` are those of the cluster that is in charge instead."""

    reason: str
    reaction: Reaction = Reaction.WAIT
    urls: list[str] = []


class StatusRequest(msgspec.Struct, frozen=True, tag="probe", array_like=True):
    """`at` is the leader's time."""

    at: TimeNs


class Welcome(msgspec.Struct, frozen=True, tag="welcome"):
    """Tells an agent where the servers are, and which tags it has. It answers the `probe` before its session begins."""

    urls: list[str]
    tags: dict[str, str]
    probe: StatusRequest
    servers: bytes = b""
    """The fingerprint of the servers' new certificate, if the agent has come with a former one."""
    certificate: str = ""
    """The agent's certificate that goes with it."""


class StatusReport(msgspec.Struct, frozen=True, tag="status", array_like=True):
    """Answers the request of the time `asked_at`. `at` is the agent's time."""

    asked_at: TimeNs
    at: TimeNs
    faults: dict[str, list[str]]


type ToAgent = ToNode | StatusRequest
FromAgent = ToLeader | AttachRejected | StatusReport
