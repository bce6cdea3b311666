"""Lets a notifier or a processor work in a process of its own, so that it can't harm the server."""

from __future__ import annotations

import asyncio
import os
from typing import BinaryIO

import msgspec

from dkronpy.plugins.contract import Answer, Failed, Task
from dkronpy.runner.child import run_child
from dkronpy.runner.shell import inherited


async def work(task: Task, output: BinaryIO | None = None) -> str:
    """Let the plug-in do its work, and return its answer. What it prints goes to this process's standard error. Raises
    Failed with a message that may contain anything."""
    files: list[int] = [] if output is None else [output.fileno()]
    given, env = msgspec.msgpack.encode(task), inherited(os.environ)
    try:
        async with asyncio.timeout(task.timeout):
            process = await run_child("dkronpy.plugins", task.kind, task.name, given=given, pass_fds=files, env=env)
    except TimeoutError:
        raise Failed(f"it took more than {task.timeout:g} s") from None
    if not process.stdout:
        raise Failed(f"it ended with exit code {process.returncode}, see this server's log")
    answer = msgspec.msgpack.decode(process.stdout, type=Answer)
    if answer.failure:
        raise Failed(answer.failure)
    return answer.note
