"""The messages between the leader, the nodes and their runners (the processes that start jobs).

A dispatch tells a node to start one execution. The spool is the directory in which a node keeps results and output
until the leader has stored them. The messages are encoded as arrays, so new fields go at the end."""

from collections.abc import Iterator

import msgspec

from dkronpy.core.model.nodes.limits import NO_LIMITS, NodeLimits
from dkronpy.core.model.nodes.store_id import StoreId
from dkronpy.core.model.runs.execution import ExecutionKey, ExecutionState, Usage
from dkronpy.core.model.runs.node_results import Archive
from dkronpy.core.model.runs.variables import AUTOMATIC_VARIABLES, TEXT_VARIABLES
from dkronpy.core.options.options import PluginDescription
from dkronpy.core.values.filling import Values
from dkronpy.core.values.placeholders import find_secret_names, options_with_secrets
from dkronpy.core.values.units import SECOND, TimeNs

# ---- Dispatches, and what nodes report about them.


class Dispatch(msgspec.Struct, frozen=True, gc=False, omit_defaults=True, array_like=True):
    """The instruction to start one execution. `config` is the job's `executor_config`.

    The process gets the node's environment, then `env`, then the variables in `config`, then `overrides`, which come
    with the trigger. Later ones win."""

    job: str
    run_id: int
    attempt: int
    node: str
    executor: str
    config: dict[str, str]
    env: dict[str, str] = {}
    overrides: dict[str, str] = {}
    processed: bool = False
    """Whether processors or the history need the whole output."""
    secrets: dict[str, str] = {}
    """Secret values by name. A secret that `config` and `overrides` don't name is only masked in the output."""
    chain_env: dict[str, str] = {}
    """The variables that describe the chain and the parents' runs. They precede `env`, but are not part of it, because
    nodes that limit commands would refuse the execution."""
    parents: bytes = b""
    """The content of `$PARENTS_FILE`, if parents have started the run."""
    job_user: str = ""
    """The user of a process without `su`, unless that is the agent's own. The node sets it, not the leader."""
    keeps_output: bool = False
    """Whether the job must wait if it prints faster than the history stores. Otherwise the node drops older output."""
    parent_files: tuple[tuple[str, Archive], ...] = ()
    """The files that the node has to fetch first, each with the name of the parent."""
    types: dict[str, str] = {}
    """The types of parameters and of the parents' values, which decide how JSON and SQL get them."""

    @property
    def key(self) -> ExecutionKey:
        return ExecutionKey(self.job, self.run_id, self.attempt, self.node)

    @property
    def values(self) -> Values:
        """What the placeholders in `config` stand for. An automatic variable that doesn't apply to the run is empty."""
        variables = {**dict.fromkeys(AUTOMATIC_VARIABLES, ""), **self.chain_env, **self.env, **self.overrides}
        settings = self.env.keys() - AUTOMATIC_VARIABLES - self.overrides.keys()
        return Values(self.secrets, variables, settings, types=dict.fromkeys(TEXT_VARIABLES, "string") | self.types)

    @property
    def secret_names(self) -> set[str]:
        if not self.overrides and "{{" not in "".join(self.config.values()):
            return set()  # the usual case, which the leader and the runner check for each run
        texts = options_with_secrets(self.executor, self.config).values()
        return {name for text in (*texts, *self.overrides.values()) if "{{" in text for name in find_secret_names(text)}


class ExecutionStarted(msgspec.Struct, frozen=True, gc=False, tag="started", array_like=True):
    """The execution started `at` this time. `pid` is 0 if it has no process."""

    key: ExecutionKey
    at: TimeNs
    pid: int = 0


class OutputGrew(msgspec.Struct, frozen=True, gc=False, tag="grown", array_like=True):
    """The execution's output in the spool has reached `size` bytes. Sent at most a few times a second."""

    key: ExecutionKey
    size: int


class ExecutionEnded(msgspec.Struct, frozen=True, gc=False, tag="ended", array_like=True):
    """The execution's result. `exit_code` is None if there is none or it is unknown.

    `size` and `sha256` cover everything that was written. Short output comes along in `tail`, which starts at byte
    `tail_start`, so the leader need not ask for it."""

    key: ExecutionKey
    state: ExecutionState
    started: TimeNs | None
    finished: TimeNs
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
    """Whether the node's settings forbid the execution, so that another attempt there would fail, too."""
    cause: str = ""
    """A cause of the failure that other jobs may share, such as `db9 can't be reached`."""
    marks: bytes = b""
    """When the lines of the output were written, as encoded `OutputMarks`. Empty if that is unknown."""
    unable: bool = False
    """Whether a fault of the node, such as a full disk, has kept the execution from starting."""
    files_size: int = 0
    """The size of the archive with the job's files, or 0. The leader only gets the result once it has stored them."""
    stopped_early: bool = False
    """Whether a failed command has cut a strict job's text short. Its exit code is then not the job's own answer."""

    @property
    def was_declined(self) -> bool:
        """Whether the execution certainly never started, for a reason that other nodes may not have."""
        return self.refused or self.unable


class ExecutionStatus(msgspec.Struct, frozen=True, gc=False, array_like=True):
    """An execution in the spool that has not been acknowledged. `ended` is None while it runs."""

    key: ExecutionKey
    started: TimeNs | None
    size: int
    ended: ExecutionEnded | None = None
    ends_with_agent: bool = False
    """Whether the execution is terminated when the agent stops."""


# ---- The messages of a session between the leader and a node.
#
# The leader opens a session with `Attach`, and the node answers with its `Inventory`. A dispatch is only valid in the
# session in which it was sent, and for the spool that it names. The node starts executions only while it holds a start
# lease, which it keeps requesting. So an unconfirmed dispatch can no longer start once the node has been out of contact
# for longer than the lease, or once another session has begun.

START_LEASE_NS = 3 * SECOND
"""How long a start lease lasts, counted from the node's request on the node's monotonic clock. So if the network
or a hanging node delays a lease for too long, it has already expired when the node reads it."""


class Attach(msgspec.Struct, frozen=True, tag="attach", array_like=True):
    """Open a session. A node that has seen a higher epoch answers `AttachRejected`."""

    session: str
    epoch: int
    leader: str
    store: StoreId | None = None
    """The id of the leader's embedded store. It is None for an external store."""
    protocol_level: int = 1


class LeaseGrant(msgspec.Struct, frozen=True, tag="renew", array_like=True):
    """Grant the start lease that the node requested `at` this time."""

    at: TimeNs


class DispatchBatch(msgspec.Struct, frozen=True, tag="orders", array_like=True):
    """Start these executions, if the node still has this spool."""

    spool: str
    orders: tuple[Dispatch, ...]


class KillExecution(msgspec.Struct, frozen=True, tag="kill", array_like=True):
    """End an execution: send TERM to its processes, and KILL after its grace. With `force`, send KILL at once."""

    key: ExecutionKey
    force: bool = False


class ResultsStored(msgspec.Struct, frozen=True, tag="recorded", array_like=True):
    """The history holds the results of these executions."""

    keys: tuple[ExecutionKey, ...]


class OutputStored(msgspec.Struct, frozen=True, tag="stored", array_like=True):
    """The history holds the execution's output up to `offset` bytes. The node may send the next part."""

    key: ExecutionKey
    offset: int
    limit: int = 0
    """If set, the leader only needs this many last bytes of the output, and the node may skip to them."""


class LeaseRequest(msgspec.Struct, frozen=True, tag="ask", array_like=True):
    """Request a start lease. `at` is the time on the node's monotonic clock."""

    at: TimeNs


class AttachRejected(msgspec.Struct, frozen=True, tag="stale", array_like=True):
    """Reject an `Attach`: the node has seen this higher epoch."""

    epoch: int
    refusal: str = ""
    """If set, the reason why the node rejects every leader of the store in `Attach`, whatever its epoch."""


class Inventory(msgspec.Struct, frozen=True, tag="inventory", array_like=True):
    """Accept an `Attach`, and list the unacknowledged executions in the node's spool. Their results precede this
    message as `ExecutionEnded`.

    The unused fields keep the others at their places in the array."""

    spool: str
    executions: tuple[ExecutionStatus, ...]
    unused_2: bool = True
    executors: tuple[PluginDescription, ...] = ()
    """The plug-in executors that are installed on the node."""
    unused_4: bool = True
    fault: str = ""
    """Why the node has no runner, if it has none. It then starts nothing, and ends the session once a runner is up."""
    unused_6: bool = True
    limits: NodeLimits = NO_LIMITS
    """The node's limits. It ends the session when they change."""


class DispatchRejected(msgspec.Struct, frozen=True, tag="refused", array_like=True):
    """The node did not start a dispatch and never will. With `again`, only the start lease had expired, and the leader
    may send the dispatch once more."""

    key: ExecutionKey
    reason: str
    again: bool = False


class OutputPart(msgspec.Struct, frozen=True, tag="output", array_like=True):
    """Part of an execution's output, from byte `offset`. Parts arrive in order. A gap means that the spool has dropped
    what was in between to stay within its size limit."""

    key: ExecutionKey
    offset: int
    data: bytes
    waiting: int = 0
    """How many other ended executions wait on this node to send output."""


class ArchiveRequest(msgspec.Struct, frozen=True, tag="file", array_like=True):
    """Store `data` at `offset` in the archive of the execution's files. With a `parent`, which
    `Dispatch.parent_files` has or bundles, read `size` bytes of that archive instead."""

    key: ExecutionKey
    offset: int
    data: bytes = b""
    parent: tuple[str, Archive] | None = None
    size: int = 0
    number: int = 0
    total: int = 0
    """The size of the whole archive that is being stored."""


class ArchiveResponse(msgspec.Struct, frozen=True, tag="filed", array_like=True):
    """Answers the request with this `number`. After an `error`, the node asks again, unless that `is_final`."""

    number: int
    data: bytes = b""
    error: str = ""
    is_final: bool = False


# ---- Requests to inspect or change another scheduler on a node's host during a migration, sent as JSON in parts.

MIGRATION_REQUEST_TIMEOUT_SECONDS = 60.0
MAX_PART_BYTES = 256_000


class MigrationRequestPart(msgspec.Struct, frozen=True, tag="question", array_like=True):
    """A part of the request with this `number`. A request that `changes` the host needs a start lease."""

    number: int
    data: bytes
    last: bool
    changes: bool


class MigrationResponsePart(msgspec.Struct, frozen=True, tag="answer", array_like=True):
    """A part of the response to the request with this `number`."""

    number: int
    data: bytes
    last: bool


class MigrationRequestFailed(msgspec.Struct, frozen=True, tag="no-answer", array_like=True):
    """The node has given up a request. With `refused`, its settings forbid the request, and it has done nothing."""

    number: int
    reason: str
    refused: bool = False


def split_into_parts(data: bytes) -> Iterator[tuple[bytes, bool]]:
    """Yield the parts of a request or a response, and whether each part is the last."""
    for start in range(0, len(data) or 1, MAX_PART_BYTES):
        yield data[start : start + MAX_PART_BYTES], start + MAX_PART_BYTES >= len(data)


type _Acknowledgement = ResultsStored | OutputStored | ArchiveResponse
type _ExecutionReport = DispatchRejected | ExecutionStarted | OutputPart | ArchiveRequest | ExecutionEnded
type ToNode = Attach | LeaseGrant | DispatchBatch | KillExecution | _Acknowledgement | MigrationRequestPart
ToLeader = Inventory | LeaseRequest | _ExecutionReport | MigrationResponsePart | MigrationRequestFailed
