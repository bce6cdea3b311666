"""Lets a part of dkronpy work in a process of its own."""

from __future__ import annotations

import asyncio
import os
import signal
import sys
from collections.abc import AsyncGenerator
from contextlib import asynccontextmanager, suppress
from pathlib import Path
from typing import Any, Final

_ROOT: Final = Path(__file__).parents[2]
"""Makes Python find this release."""


@asynccontextmanager
async def child(module: str, *arguments: str, **options: Any) -> AsyncGenerator[asyncio.subprocess.Process]:
    """Run a module with pipes for its input and output, and further `options` of `Popen`. After the block, the process
    is killed together with those that it has started. Raises OSError."""
    process = await asyncio.create_subprocess_exec(
        *(sys.executable, "-m", module, *arguments),
        stdin=asyncio.subprocess.PIPE,
        stdout=asyncio.subprocess.PIPE,
        cwd=_ROOT,
        start_new_session=True,
        **options,
    )
    try:
        yield process
    finally:
        with suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)
        await process.wait()
