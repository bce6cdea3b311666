"""Kills or freezes the agent that has started it, and undoes that: `saboteur.py FAULT PID SECONDS LOCK COMMAND…`.

It strikes when it reads a byte from standard input, and does nothing if that is closed instead. A frozen agent
continues after SECONDS. A killed one is replaced by COMMAND, unless another agent has taken the data directory's LOCK
within SECONDS. The new agent inherits this process's environment, directory and output, which are the old one's.

It runs as a script with only the standard library, so that it is ready at once."""

from __future__ import annotations

import os
import signal
import sys
import time
from collections.abc import Sequence

_LOOK_AGAIN = 0.05  # seconds


def main(fault: str, pid: str, seconds: str, lock: str, *command: str) -> None:
    agent = int(pid)
    if not os.read(0, 1) or os.getppid() != agent:  # once the agent is gone, its id may be another process's
        return
    if fault == "freeze":
        _freeze(agent, float(seconds))
    else:
        _kill(agent, float(seconds), lock, command)


def _freeze(agent: int, seconds: float) -> None:
    ending = {signal.SIGTERM, signal.SIGINT, signal.SIGHUP, signal.SIGQUIT}
    signal.pthread_sigmask(signal.SIG_BLOCK, ending)  # they only cut the freeze short
    os.kill(agent, signal.SIGSTOP)
    signal.sigtimedwait(ending, seconds)
    if os.getppid() == agent:
        os.kill(agent, signal.SIGCONT)


def _kill(agent: int, patience: float, lock: str, command: Sequence[str]) -> None:
    owner = _owner(lock)
    os.kill(agent, signal.SIGKILL)
    deadline = time.monotonic() + patience
    while os.getppid() == agent or time.monotonic() < deadline:
        if _owner(lock) != owner:
            return
        time.sleep(_LOOK_AGAIN)
    os.dup2(os.open(os.devnull, os.O_RDONLY), 0)
    os.execv(command[0], [*command])


def _owner(lock: str) -> bytes:
    """Return what the agent that last took the lock has written into it."""
    with open(lock, "rb") as file:
        return file.read()


if __name__ == "__main__":
    main(*sys.argv[1:])
