"""Lets a part of dkronpy work in a process of its own."""

from __future__ import annotations

import asyncio
import os
import signal
import subprocess
import sys
from contextlib import suppress
from pathlib import Path
from typing import Any, Final

from dkronpy.runner.system.libc import memory_file

ROOT: Final = Path(__file__).parents[2]
"""The working directory in which Python finds this release."""


def module_command(module: str, *arguments: str) -> tuple[str, ...]:
    """Return the command that runs a module of ours in `ROOT`. Jobs and outputs are UTF-8, whatever the locale is."""
    return (sys.executable, "-X", "utf8", "-m", module, *arguments)


async def run_child(module: str, *arguments: str, given: bytes, **options: Any) -> subprocess.CompletedProcess[bytes]:
    """Run a module with `given` as its input, and further `options` of `Popen`. When it has ended or this is cancelled,
    the processes that it has started are killed. Raises OSError.

    The event loop would start it with a full fork. gRPC then goes on in the copy, and takes the answers of etcd."""
    with open(memory_file("input"), "w+b") as file:  # noqa: ASYNC230
        file.write(given)
        file.seek(0)
        command = module_command(module, *arguments)
        process = subprocess.Popen(  # noqa: ASYNC220
            command, stdin=file, stdout=subprocess.PIPE, cwd=ROOT, start_new_session=True, **options
        )
    with process:
        try:
            output, errors = await _outputs(process)
            await _ended(process)
        finally:
            with suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
            await _ended(process)
    return subprocess.CompletedProcess(command, process.returncode, output, errors)


async def _outputs(process: subprocess.Popen[Any]) -> tuple[bytes, bytes]:
    """Return all of the process's output, and of its errors if they go to a pipe."""
    loop, closed = asyncio.get_running_loop(), asyncio.Semaphore(0)
    output, errors = bytearray(), bytearray()
    pipes = {pipe.fileno(): into for pipe, into in ((process.stdout, output), (process.stderr, errors)) if pipe}

    def read(pipe: int) -> None:
        pipes[pipe] += (chunk := os.read(pipe, 1 << 16))
        if not chunk:
            loop.remove_reader(pipe)
            closed.release()

    try:
        for pipe in pipes:
            loop.add_reader(pipe, read, pipe)
        for _ in pipes:
            await closed.acquire()
    finally:
        for pipe in pipes:
            loop.remove_reader(pipe)
    return bytes(output), bytes(errors)


async def _ended(process: subprocess.Popen[Any]) -> None:
    """Wait for a process that has closed its output, or was killed."""
    while process.poll() is None:  # noqa: ASYNC110
        await asyncio.sleep(0.01)
