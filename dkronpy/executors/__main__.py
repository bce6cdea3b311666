"""`python -m dkronpy.executors`: run one execution. Standard input has the order; the exit code is the run's.

TERM ends the run within its grace, INT at once. The runner sends KILL if that takes too long."""

from __future__ import annotations

import asyncio
import os
import signal
import sys
import time
from collections.abc import Mapping
from typing import cast

import msgspec

from dkronpy.core.model.nodes.order import Order
from dkronpy.core.model.runs.execution import execution_id
from dkronpy.core.values.environment import filled
from dkronpy.core.values.times import epoch_text
from dkronpy.executors.contract import Context, Failed
from dkronpy.executors.found import AnyExecutor, find, read
from dkronpy.plugins.found import BrokenError

NOT_FOUND = 127
"""The exit code if the node lacks the executor, as a shell returns for a missing command."""
ENDED = 128 + signal.SIGTERM


def main() -> int:
    order = msgspec.msgpack.decode(sys.stdin.buffer.read(), type=Order)
    os.chdir("/")
    sys.stdout.reconfigure(line_buffering=True)  # type: ignore[union-attr]
    try:
        return asyncio.run(_run(_prepared(order)))
    except (Failed, BrokenError) as error:
        sys.stdout.write(f"dkron: {error}\n")
        return error.exit_code if isinstance(error, Failed) else NOT_FOUND


def _prepared(order: Order) -> AnyExecutor:
    """Return the executor for an order. Raises BrokenError, Failed."""
    executor = find(order.executor)
    options, problems = read(order.executor, executor, order.config)
    if options is None:
        raise Failed("; ".join(f"{field}: {message}" for field, message in problems))
    if order.secrets:
        values = {name: _with_secrets(value, order.secrets) for name, value in msgspec.structs.asdict(options).items()}
        try:
            options = msgspec.structs.replace(options, **values)
        except ValueError as error:
            raise Failed(str(error)) from error
    overrides = {name: filled(text, order.secrets) for name, text in order.overrides.items()}
    own = cast("dict[str, str]", getattr(options, "env", {}))
    env = {**order.env, "START_TIME": epoch_text(time.time_ns()), **own, **overrides}
    run_id = execution_id(order.group, order.attempt, order.node)
    return executor(options, Context(order.job, run_id, order.node, env, overrides))


def _with_secrets(value: object, secrets: Mapping[str, str]) -> object:
    """Return an option with the secrets that its texts name."""
    match value:
        case str():
            return filled(value, secrets)
        case tuple():
            return tuple(_with_secrets(item, secrets) for item in cast("tuple[object, ...]", value))
        case dict():
            return {name: _with_secrets(item, secrets) for name, item in cast("dict[str, object]", value).items()}
        case _:
            return value


async def _run(executor: AnyExecutor) -> int:
    loop = asyncio.get_running_loop()
    task = executor.task = loop.create_task(executor.run(), name="run")
    ending: set[asyncio.Task[None]] = set()

    def end(grace: float) -> None:
        ending.add(stopper := loop.create_task(executor.end(grace), name="end"))
        stopper.add_done_callback(ended)

    def ended(stopper: asyncio.Task[None]) -> None:
        if not stopper.cancelled() and (error := stopper.exception()) is not None:
            loop.call_exception_handler({"message": "the run can't be ended properly", "exception": error})
            task.cancel()

    loop.add_signal_handler(signal.SIGTERM, end, executor.options.kill_grace)
    loop.add_signal_handler(signal.SIGINT, end, 0.0)
    try:
        return await task or 0
    except asyncio.CancelledError:
        return ENDED


if __name__ == "__main__":
    sys.exit(main())
