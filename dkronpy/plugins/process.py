"""Lets a notifier or a processor work in a process of its own, so that it can't harm the server."""

from __future__ import annotations

import asyncio
import os
import signal
import sys
from contextlib import suppress
from pathlib import Path
from typing import BinaryIO, Final

import msgspec

from dkronpy.plugins.contract import Answer, Failed, Task
from dkronpy.runner.shell import inherited

_ROOT: Final = Path(__file__).parents[2]
"""Makes Python find this release."""


async def work(task: Task, output: BinaryIO | None = None) -> str:
    """Let the plug-in do its work, and return its answer. What it prints goes to this process's standard error. Raises
    Failed with a message that may contain anything."""
    files = [] if output is None else [output.fileno()]
    process = await asyncio.create_subprocess_exec(
        sys.executable,
        *("-m", "dkronpy.plugins", task.kind, task.name),
        stdin=asyncio.subprocess.PIPE,
        stdout=asyncio.subprocess.PIPE,
        pass_fds=files,
        cwd=_ROOT,
        env=inherited(os.environ),
        start_new_session=True,
    )
    try:
        async with asyncio.timeout(task.timeout):
            data, _ = await process.communicate(msgspec.msgpack.encode(task))
    except TimeoutError:
        raise Failed(f"it took more than {task.timeout:g} s") from None
    finally:
        with suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)  # also what the plug-in has started
        await process.wait()
    if not data:
        raise Failed(f"it ended with exit code {process.returncode}, see this server's log")
    answer = msgspec.msgpack.decode(data, type=Answer)
    if answer.failure:
        raise Failed(answer.failure)
    return answer.note
