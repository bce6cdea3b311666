"""Checks what an agent that dials out tells the leader. Its machine may be in a stranger's hands, so it may only speak
of its own executions, and only in values that the store and the history can hold."""

import re
from collections.abc import Iterable
from typing import Final

import msgspec
from msgspec.structs import replace

from dkronpy.core.model.nodes import messages
from dkronpy.core.model.nodes.limits import MAX_ANNOUNCED_BYTES
from dkronpy.core.model.nodes.messages import ExecutionEnded, Inventory, ToLeader
from dkronpy.core.model.runs.execution import ExecutionKey, ExecutionState
from dkronpy.core.model.runs.files import MAX_PART_BYTES
from dkronpy.core.model.runs.output_marks import OutputMarks
from dkronpy.core.options.executors import known_executors
from dkronpy.core.options.options import PluginDescription

_MAX_NUMBER: Final = 1 << 62
_MAX_SMALL_NUMBER: Final = (1 << 31) - 1
_MAX_TEXT_CHARS: Final = 500
_MAX_JOB_CHARS: Final = 2000
_MAX_SPOOL_CHARS: Final = 64
_MAX_MARKS_BYTES: Final = 8000
_MAX_OUTPUT_BYTES: Final = 1 << 20
_MAX_EXECUTORS: Final = 32
_MAX_EXECUTOR_BYTES: Final = 50_000
_EXECUTOR_PATTERN: Final = re.compile(r"[\w.-]{1,64}", re.ASCII)
_IMPOSSIBLE_MESSAGE: Final = "sent an impossible value"
_RESULTS: Final = frozenset(state for state in ExecutionState if state.is_final)


class ForbiddenMessageError(Exception):
    """No honest agent sends this. The message says what the agent has tried."""


def screen(node: str, message: ToLeader) -> ToLeader:
    """Return the message, with its texts cut to a safe length. Raises ForbiddenMessageError."""
    match message:
        case messages.LeaseRequest() | messages.MigrationResponsePart() | messages.MigrationRequestFailed():
            return message  # These concern only the session in which they arrive.
        case messages.ExecutionStarted(key, at, pid):
            _check(node, key, at, pid)
            return message
        case messages.OutputPart(key, offset, data, waiting):
            _check(node, key, offset, waiting)
            _require(len(data) <= _MAX_OUTPUT_BYTES)
            return message
        case messages.ArchiveRequest(key, offset, data, _, size):
            _check(node, key, offset, size)
            _require(len(data) + size <= MAX_PART_BYTES)
            return message  # The leader checks whose files these are.
        case messages.DispatchRejected(key, reason):
            _check(node, key)
            return replace(message, reason=_cut(reason))
        case ExecutionEnded():
            return _screen_result(node, message)
        case Inventory():
            return _screen_inventory(node, message)


def _require(is_valid: bool) -> None:
    if not is_valid:
        raise ForbiddenMessageError(_IMPOSSIBLE_MESSAGE)


def _check(node: str, key: ExecutionKey, *numbers: int | None) -> None:
    job, run_id, attempt, owner = key
    if owner != node:
        raise ForbiddenMessageError("reported on another node's run")
    _require(0 < len(job) <= _MAX_JOB_CHARS and job.isprintable() and 0 <= attempt <= _MAX_SMALL_NUMBER)
    _require(all(number is None or 0 <= number < _MAX_NUMBER for number in (run_id, *numbers)))


def _cut(text: str) -> str:
    return text[:_MAX_TEXT_CHARS]


def _screen_result(node: str, result: ExecutionEnded) -> ExecutionEnded:
    usage = () if result.usage is None else (result.usage.cpu, result.usage.max_memory)
    _check(node, result.key, result.started, result.finished, result.size, result.tail_start, result.files_size, *usage)
    _require(result.state in _RESULTS and abs(result.exit_code or 0) <= _MAX_SMALL_NUMBER)
    _require(len(result.tail) <= _MAX_OUTPUT_BYTES)
    _require(len(result.marks) <= _MAX_MARKS_BYTES)
    try:
        if result.data:  # It becomes a part of the API's responses and of other jobs' input, as it is.
            msgspec.json.decode(result.data, type=msgspec.Raw)
        if result.marks:
            OutputMarks.decode(result.marks)
    except ValueError, RecursionError:
        raise ForbiddenMessageError(_IMPOSSIBLE_MESSAGE) from None
    error = result.error[: 4 * _MAX_TEXT_CHARS]  # The planner reads it before it cuts it further.
    return replace(result, error=error, cause=_cut(result.cause), sha256=result.sha256[:64])


def _screen_inventory(node: str, inventory: Inventory) -> Inventory:
    limits = inventory.limits
    _require(len(inventory.spool) <= _MAX_SPOOL_CHARS and len(msgspec.json.encode(limits)) <= MAX_ANNOUNCED_BYTES)
    statuses: list[messages.ExecutionStatus] = []
    for status in inventory.executions:
        _check(node, status.key, status.started, status.size)
        statuses.append(replace(status, ended=status.ended and _screen_result(node, status.ended)))
    executors = _select_new_executors(inventory.executors[:_MAX_EXECUTORS])
    return replace(inventory, executions=tuple(statuses), executors=executors, fault=_cut(inventory.fault))


def _select_new_executors(descriptions: Iterable[PluginDescription]) -> tuple[PluginDescription, ...]:
    """A description says which options are valid and which are secret, for all jobs. So an agent can't change one."""
    known = known_executors()
    return tuple(
        one
        for one in descriptions
        if one.name not in known
        and _EXECUTOR_PATTERN.fullmatch(one.name)
        and len(msgspec.json.encode(one)) <= _MAX_EXECUTOR_BYTES
    )
