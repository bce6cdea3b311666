"""What an agent that dials out and the leader say to each other, in addition to the messages of their session.

A connection begins with `EnrolmentRequest` or `Greeting`. The answer is `Enrolled`, `Welcome` or `Denial`."""

from typing import Final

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


class Denial(msgspec.Struct, frozen=True, tag="denial"):
    reason: str


class StatusRequest(msgspec.Struct, frozen=True, tag="probe", array_like=True):
    """`at` is the leader's time."""

    at: TimeNs


class Welcome(msgspec.Struct, frozen=True, tag="welcome"):
    """Tells an agent where the servers are, and which tags it has. It answers the `probe` before its session begins."""

    urls: list[str]
    tags: dict[str, str]
    probe: StatusRequest


class StatusReport(msgspec.Struct, frozen=True, tag="status", array_like=True):
    """Answers the request of the time `asked_at`. `at` is the agent's time."""

    asked_at: TimeNs
    at: TimeNs
    faults: dict[str, list[str]]


type ToAgent = ToNode | StatusRequest
FromAgent = ToLeader | AttachRejected | StatusReport
