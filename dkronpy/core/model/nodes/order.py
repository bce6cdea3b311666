"""What the leader and a node tell each other: orders, results, and the messages of a session."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TypeAlias

import msgspec

from dkronpy.core.model.nodes.limits import NO_LIMITS, Limits
from dkronpy.core.model.nodes.store_id import StoreId
from dkronpy.core.model.runs.execution import State, Usage
from dkronpy.core.options.options import Description
from dkronpy.core.values.environment import options_with_secrets, secrets_in
from dkronpy.core.values.units import SECOND

# ---- Orders to nodes, and what nodes report about them. Shared by the leader, the nodes and their runners.

Key: TypeAlias = tuple[str, int, int, str]
"""An execution's key: (job, group, attempt, node)."""


class Order(msgspec.Struct, frozen=True, gc=False, omit_defaults=True, array_like=True):
    """Start one execution. `config` is the job's `executor_config`.

    The process gets the node's environment, then `env`, then the variables in `config`, then `overrides`, which come
    with the trigger. Later ones win."""

    job: str
    group: int
    attempt: int
    node: str
    executor: str
    config: dict[str, str]
    env: dict[str, str] = {}
    overrides: dict[str, str] = {}
    processed: bool = False
    """Whether processors or the history need the whole output."""
    secrets: dict[str, str] = {}
    """The values of the secrets that `config` and `overrides` name, by name. Others are only masked in the output."""

    @property
    def key(self) -> Key:
        return (self.job, self.group, self.attempt, self.node)

    @property
    def named_secrets(self) -> set[str]:
        """The names of the secrets that the execution needs."""
        texts = options_with_secrets(self.executor, self.config).values()
        return {name for text in (*texts, *self.overrides.values()) if "{{" in text for name in secrets_in(text)}


class Started(msgspec.Struct, frozen=True, gc=False, tag="started", array_like=True):
    """The execution started `at` this time (ns). `pid` is 0 if it has no process."""

    key: Key
    at: int
    pid: int = 0


class Grown(msgspec.Struct, frozen=True, gc=False, tag="grown", array_like=True):
    """The execution's output in the spool has reached `size` bytes. Sent at most a few times a second."""

    key: Key
    size: int


class Ended(msgspec.Struct, frozen=True, gc=False, tag="ended", array_like=True):
    """The execution's result. `exit_code` is None if there is none or it is unknown.

    `size` and `sha256` cover everything that was written. Short output comes along in `tail`, which starts at byte
    `tail_start`, so the leader need not ask for it."""

    key: Key
    state: State
    started: int | None
    finished: int
    exit_code: int | None = None
    error: str = ""
    size: int = 0
    sha256: str = ""
    tail_start: int = 0
    tail: bytes = b""
    data: str = ""
    """The data the job returned in addition to its output, as JSON. Empty if there is none."""
    usage: Usage | None = None
    refused: bool = False
    """Whether the node's settings forbid it, so that another attempt there would fail, too."""
    cause: str = ""
    """Why it failed, if its output names something that other jobs need, too: `db9 can't be reached`."""
    marks: bytes = b""
    """When the lines of the output were written, as encoded `OutputMarks`. Empty if that is unknown."""
    unable: bool = False
    """Whether a fault of the node, such as a full disk, has kept it from starting."""

    @property
    def declined(self) -> bool:
        """Whether it certainly never started, for a reason that other nodes may not have."""
        return self.refused or self.unable


class ExecutionStatus(msgspec.Struct, frozen=True, gc=False, array_like=True):
    """An execution in the spool that has not been acknowledged. `ended` is None while it runs."""

    key: Key
    started: int | None
    size: int
    ended: Ended | None = None
    ends_with_agent: bool = False
    """Whether it is terminated when the agent stops."""


# ---- The messages of a session between the leader and a node.
#
# The leader opens a session with `Attach`, and the node answers with its `Inventory`. An order is only valid in the
# session in which it was sent, and for the spool that it names. The node starts orders only while it holds a start
# lease, which it keeps requesting. So an unconfirmed order can no longer start once the node has been out of contact
# for longer than the lease, or once another session has begun.

START_LEASE = 3 * SECOND
"""How long (ns) a start lease lasts, counted from the node's request on the node's monotonic clock. So if the network
or a hanging node delays a lease for too long, it has already expired when the node reads it."""


class Attach(msgspec.Struct, frozen=True, tag="attach", array_like=True):
    """Open a session. A node that has seen a higher epoch answers `Stale`."""

    session: str
    epoch: int
    leader: str
    store: StoreId | None = None
    """The leader's store. None for an outside store, and up to 0.3.0."""


class LeaseGrant(msgspec.Struct, frozen=True, tag="renew", array_like=True):
    """Grant the start lease that the node requested `at` this time."""

    at: int


class Orders(msgspec.Struct, frozen=True, tag="orders", array_like=True):
    """Start these executions, if the node still has this spool."""

    spool: str
    orders: tuple[Order, ...]


class Kill(msgspec.Struct, frozen=True, tag="kill", array_like=True):
    """End an execution: send TERM to its processes, and KILL after its grace. With `force`, send KILL at once."""

    key: Key
    force: bool = False


class ResultsStored(msgspec.Struct, frozen=True, tag="recorded", array_like=True):
    """The history holds the results of these executions."""

    keys: tuple[Key, ...]


class OutputStored(msgspec.Struct, frozen=True, tag="stored", array_like=True):
    """The history holds the execution's output up to `offset` bytes. The node may send the next part."""

    key: Key
    offset: int


class LeaseRequest(msgspec.Struct, frozen=True, tag="ask", array_like=True):
    """Request a start lease. `at` is the time (ns) on the node's monotonic clock."""

    at: int


class Stale(msgspec.Struct, frozen=True, tag="stale", array_like=True):
    """Reject an `Attach`: the node has seen this higher epoch."""

    epoch: int
    refusal: str = ""
    """Why the node obeys no leader of that store, whatever its epoch."""


class Inventory(msgspec.Struct, frozen=True, tag="inventory", array_like=True):
    """Accept an `Attach`: the node's spool, and the executions in it that have not been acknowledged. Their results
    come right before it, as `Ended`. Nodes before 0.2.0 include them."""

    spool: str
    executions: tuple[ExecutionStatus, ...]
    takes_secrets: bool = False
    """Whether the node can give secrets to executions. Before 0.2.0 it can't."""
    executors: tuple[Description, ...] = ()
    """The executors of packages that are installed there."""
    takes_questions: bool = False
    """Whether the node can read a `QuestionPart`. Up to 0.2.0 it can't."""
    fault: str = ""
    """Why the node has no runner; empty if it has one. It starts nothing in this session, and ends it once it has."""
    knows_later_options: bool = False
    """Whether its executors know the options of `later_option`. Up to 0.2.0 they don't."""
    limits: Limits = NO_LIMITS
    """What the node lets run. It ends the session when that changes. Up to 0.2.0, nodes don't tell."""


class Rejected(msgspec.Struct, frozen=True, tag="refused", array_like=True):
    """The node did not start an order and never will. With `again`, the leader may send it once more: only the start
    lease had expired."""

    key: Key
    reason: str
    again: bool = False


class OutputPart(msgspec.Struct, frozen=True, tag="output", array_like=True):
    """Part of an execution's output, from byte `offset`. Parts arrive in order. A gap means that the spool has dropped
    what was in between to stay within its size limit."""

    key: Key
    offset: int
    data: bytes


# ---- Questions about the old schedulers on a node's machine (`features/migration/model/move.py`), as JSON in parts.

ANSWERING = 60.0
"""Seconds after which a node gives up a question."""
PIECE = 256_000
"""Bytes of a question or an answer in one message."""


class QuestionPart(msgspec.Struct, frozen=True, tag="question", array_like=True):
    """Answer this question after its `last` part. One that `changes` something needs a start lease."""

    number: int
    data: bytes
    last: bool
    changes: bool


class AnswerPart(msgspec.Struct, frozen=True, tag="answer", array_like=True):
    """Part of the answer to the question with this number."""

    number: int
    data: bytes
    last: bool


class NoAnswer(msgspec.Struct, frozen=True, tag="no-answer", array_like=True):
    """The node has given up a question. With `refused`, its settings forbid it, and it has done nothing."""

    number: int
    reason: str
    refused: bool = False


def pieces(data: bytes) -> Iterator[tuple[bytes, bool]]:
    """Yield the parts of a question or an answer, and whether each is the last."""
    for start in range(0, len(data) or 1, PIECE):
        yield data[start : start + PIECE], start + PIECE >= len(data)


ToNode: TypeAlias = Attach | LeaseGrant | Orders | Kill | ResultsStored | OutputStored | QuestionPart
ToLeader: TypeAlias = Inventory | LeaseRequest | Rejected | Started | OutputPart | Ended | AnswerPart | NoAnswer
