"""`python -m dkronpy.executors` runs one execution of a job, and exits with its exit code. The node's runner process
starts it, with the *dispatch* (the job's executor, options and variables) on standard input.

TERM stops the execution within its grace period, and INT at once. The runner sends KILL if that takes too long."""

import asyncio
import os
import signal
import sys
import time
from functools import partial
from typing import cast

import msgspec

from dkronpy.core.model.nodes.messages import Dispatch
from dkronpy.core.model.runs.execution import execution_id
from dkronpy.core.options.option_places import fill_option, map_texts
from dkronpy.core.values.filling import fill_secrets
from dkronpy.core.values.times import format_epoch_seconds
from dkronpy.executors.contract import Context, Failed
from dkronpy.executors.found import AnyExecutor, find, read
from dkronpy.plugins.found import BrokenError
from dkronpy.plugins.options import describe

NOT_FOUND_EXIT_CODE = 127
"""The exit code if the node lacks the executor, as a shell returns for a missing command."""
STOPPED_EXIT_CODE = 128 + signal.SIGTERM


def main() -> int:
    dispatch = msgspec.msgpack.decode(sys.stdin.buffer.read(), type=Dispatch)
    os.chdir("/")
    sys.stdout.reconfigure(line_buffering=True)  # type: ignore[union-attr]
    try:
        code = asyncio.run(_run(_create_executor(dispatch)))
    except (Failed, BrokenError) as error:
        sys.stdout.write(f"dkron: {error}\n")
        code = error.exit_code if isinstance(error, Failed) else NOT_FOUND_EXIT_CODE
    # A process only has a byte for its exit code. Containers on Windows have larger ones, and 256 must not become 0.
    return code % 256 or (255 if code else 0)


def _create_executor(dispatch: Dispatch) -> AnyExecutor:
    """Create the executor for a dispatch, with the values filled into its options. Raises BrokenError and Failed."""
    executor = find(dispatch.executor)
    options, problems = read(dispatch.executor, executor, dispatch.config)
    if options is None:
        raise Failed("; ".join(f"{field}: {message}" for field, message in problems))
    values = dispatch.values
    fill = partial(fill_option, describe(dispatch.executor, executor), dispatch.config, values=values)
    filled: dict[str, object] = {}
    for field in msgspec.structs.fields(options):
        if "{{" in dispatch.config.get(option := field.encode_name, ""):
            try:
                filled[field.name] = map_texts(getattr(options, field.name), partial(fill, option))
            except ValueError as error:
                raise Failed(f"{option}: {error}") from error
    try:
        options = msgspec.structs.replace(options, **filled) if filled else options
    except ValueError as error:
        raise Failed(str(error)) from error
    overrides = {name: fill_secrets(text, dispatch.secrets) for name, text in dispatch.overrides.items()}
    job_env = cast("dict[str, str]", getattr(options, "env", {}))
    env = {**dispatch.env, "START_TIME": format_epoch_seconds(time.time_ns()), **job_env, **overrides}
    # These come last, because an SSH server only takes the first 128 variables.
    env |= {name: value for name, value in dispatch.chain_env.items() if name not in env}
    run_id = execution_id(dispatch.run_id, dispatch.attempt, dispatch.node)
    context = Context(
        dispatch.job, run_id, dispatch.node, env, overrides, values.variables, values.types, values.secrets
    )
    return executor(options, context)


async def _run(executor: AnyExecutor) -> int:
    loop = asyncio.get_running_loop()
    task = executor.task = loop.create_task(executor.run(), name="run")
    stoppers: set[asyncio.Task[None]] = set()  # the event loop only keeps weak references to tasks

    def end(grace: float) -> None:
        stoppers.add(stopper := loop.create_task(executor.end(grace), name="end"))
        stopper.add_done_callback(on_stopper_done)

    def on_stopper_done(stopper: asyncio.Task[None]) -> None:
        if not stopper.cancelled() and (error := stopper.exception()) is not None:
            loop.call_exception_handler({"message": "the run can't be ended properly", "exception": error})
            task.cancel()

    loop.add_signal_handler(signal.SIGTERM, end, executor.options.kill_grace)
    loop.add_signal_handler(signal.SIGINT, end, 0.0)
    try:
        return await task or 0
    except asyncio.CancelledError:
        return STOPPED_EXIT_CODE


if __name__ == "__main__":
    sys.exit(main())
