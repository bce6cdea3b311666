"""Checks the leader's dispatches (instructions to start an execution) against the node's limits, such as `allow-su`,
and hands them to the runner, the process that starts jobs."""

import asyncio
import hashlib
import logging
from collections import OrderedDict
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from pathlib import Path

import msgspec

from dkronpy.cluster.node.execution_report import ExecutionReport
from dkronpy.cluster.node.limits import check_limits, limit_parent_variables, needs_inspection
from dkronpy.cluster.node.reporter import ExecutionReporter
from dkronpy.core.model.nodes.limits import NodeLimits
from dkronpy.core.model.nodes.messages import Dispatch, DispatchRejected, ExecutionEnded
from dkronpy.core.model.runs.common_cause import find_common_cause
from dkronpy.core.model.runs.execution import ExecutionKey, ExecutionState
from dkronpy.core.model.runs.files import (
    NO_FILES_PATH,
    PARENT_FILES_VARIABLE,
    FilesConflictError,
    FilesError,
    needs_parent_files,
)
from dkronpy.core.model.runs.variables import CHAIN_STATUS_VARIABLE
from dkronpy.core.options.executors import parse_executor_config
from dkronpy.core.options.http import HttpConfig
from dkronpy.core.options.options import ExecutorConfigError
from dkronpy.core.values.units import TimeNs
from dkronpy.runner.protocol import ALREADY_STARTED_REASON, UNWRITABLE_REASON
from dkronpy.runner.spool import format_note

log = logging.getLogger(__name__)

MAX_DISPATCHES_PER_BATCH = 250
"""A busy server hands over about one batch for each of the leader's steps. With smaller batches, dispatches would pile
up in the queue, and urgent runs would wait behind them."""


@dataclass(eq=False, repr=False)
class DispatchQueue:
    """The dispatches that have not started yet. `_has_lease` returns whether the leader still permits starts."""

    _node_name: str
    _reporter: ExecutionReporter
    _has_lease: Callable[[], bool]
    _now: Callable[[], TimeNs]
    _trigger_dir: Path | None
    _fetch_files: Callable[[Dispatch], Awaitable[None]]
    """Gets the files of a dispatch's parents. Raises FilesError."""

    def __post_init__(self) -> None:
        self._checks: dict[ExecutionKey, asyncio.Task[None]] = {}
        """The dispatches that are being checked against the limits, or wait for their parents' files."""
        self._queue: OrderedDict[ExecutionKey, Dispatch] = OrderedDict()
        self._wake = asyncio.Event()

    def add(self, dispatch: Dispatch, limits: NodeLimits) -> None:
        """Queue a dispatch once the limits allow it. An inspection may be slow, so it is a task of its own."""
        if dispatch.job_user != limits.job_user:
            dispatch = msgspec.structs.replace(dispatch, job_user=limits.job_user)
        if refusal := limits.job_user_refusal(dispatch.config.get("su", "") if dispatch.executor == "shell" else ""):
            self._enqueue(dispatch, refusal)
        elif not (dispatch.parent_files or needs_inspection(dispatch, limits)):
            self._enqueue(dispatch, limits.executor_refusal(dispatch.executor))
        elif dispatch.key not in self._checks:
            self._checks[dispatch.key] = asyncio.create_task(self._check(dispatch, limits), name="a dispatch's check")

    def _enqueue(self, dispatch: Dispatch, refusal: str) -> None:
        if refusal:
            self._fail(dispatch.key, f"node {self._node_name} refuses this run: its {refusal}", refused=True)
        else:
            self._queue[dispatch.key] = dispatch
            self._wake.set()

    def clear(self) -> None:
        while self._checks:
            self._checks.popitem()[1].cancel()
        self._queue.clear()

    def kill_if_waiting(self, key: ExecutionKey) -> bool:
        """Kill an execution that has not been handed to the runner yet, and return whether there was one."""
        if key in self._checks:
            self._checks.pop(key).cancel()
        elif self._queue.pop(key, None) is None:
            return False
        self._fail(key, "killed on request", ExecutionState.KILLED)
        return True

    async def _check(self, dispatch: Dispatch, limits: NodeLimits) -> None:
        if needs_inspection(dispatch, limits):
            reason = await check_limits(dispatch, limits)
        else:
            reason = limits.executor_refusal(dispatch.executor)
        if dispatch.parent_files and not reason:
            try:
                await self._fetch_files(dispatch)
            except FilesError as error:
                is_handler = CHAIN_STATUS_VARIABLE in dispatch.chain_env  # It cleans up, also on a full disk.
                if not (is_handler or isinstance(error, FilesConflictError)) or needs_parent_files(dispatch.config):
                    del self._checks[dispatch.key]
                    self._fail(dispatch.key, str(error), unable=isinstance(error.__cause__, OSError))
                    return
                env = dispatch.chain_env | {PARENT_FILES_VARIABLE: NO_FILES_PATH}
                dispatch = msgspec.structs.replace(dispatch, parent_files=(), chain_env=env)
        del self._checks[dispatch.key]
        self._enqueue(dispatch if reason else limit_parent_variables(dispatch, limits), reason)

    async def run(self) -> None:
        """Hand queued dispatches to the runner, until cancelled. Raises ConnectionError."""
        while True:
            while not self._queue:
                self._wake.clear()
                await self._wake.wait()
            count = min(len(self._queue), MAX_DISPATCHES_PER_BATCH)
            dispatches = dict(self._queue.popitem(last=False) for _ in range(count))
            if not self._has_lease():
                log.warning("can't start %d runs: the start lease has expired", len(dispatches))
                for key in dispatches:
                    self._reporter.send(DispatchRejected(key, "the start lease has expired", again=True))
                continue
            for key, dispatch in dispatches.items():
                self._reporter.executions.setdefault(key, ExecutionReport(ends_with_agent=_ends_with_agent(dispatch)))
            rejected = await self._reporter.runner().start(list(map(self._with_trigger_dir, dispatches.values())))
            for key, reason in rejected.items():
                if reason != ALREADY_STARTED_REASON:
                    self._fail(key, reason, unable=UNWRITABLE_REASON in reason)

    def _with_trigger_dir(self, dispatch: Dispatch) -> Dispatch:
        """Add the node's directory for trigger files to the environment, if the execution has its own directory."""
        if self._trigger_dir is None or "run_dir" not in dispatch.config:
            return dispatch
        return msgspec.structs.replace(dispatch, env={"TRIGGER_DIR": str(self._trigger_dir), **dispatch.env})

    def _fail(
        self,
        key: ExecutionKey,
        reason: str,
        state: ExecutionState = ExecutionState.FAILED,
        *,
        refused: bool = False,
        unable: bool = False,
    ) -> None:
        """Report to the leader that an execution did not start. For `refused` and `unable`, see `ExecutionEnded`."""
        self._reporter.executions.pop(key, None)
        log.error("a run did not start: %s", reason, extra={"job": key.job})
        output = format_note(reason)
        digest = hashlib.sha256(output).hexdigest()
        ended = ExecutionEnded(key, state, None, self._now(), None, reason, len(output), digest, tail=output)
        cause = find_common_cause(output, self._node_name)
        self._reporter.send(msgspec.structs.replace(ended, refused=refused, unable=unable, cause=cause))


def _ends_with_agent(dispatch: Dispatch) -> bool:
    if "kill_on_shutdown" not in dispatch.config:
        return False  # the usual case: saves parsing the configuration
    try:
        config = parse_executor_config(dispatch.executor, dispatch.config)
    except ExecutorConfigError:
        return False  # the runner reports the error
    return not isinstance(config, HttpConfig) and config.kill_on_shutdown
