"""Answers one question about old schedulers: reads a `Question` and writes the `Findings`, both as JSON."""

from __future__ import annotations

import os
import select
import signal
import sys
import threading

import msgspec

from dkronpy.core.model.nodes.order import ANSWERING
from dkronpy.features.migration.cutover.answers import findings
from dkronpy.features.migration.model.move import Question


def main() -> None:
    with os.fdopen(os.dup(sys.stdout.fileno()), "wb") as answer:
        os.dup2(sys.stderr.fileno(), sys.stdout.fileno())  # what a driver's programs print belongs in the log
        threading.Thread(target=_end_with_agent, args=[os.dup(answer.fileno())], daemon=True).start()
        question = msgspec.json.decode(sys.stdin.buffer.read(), type=Question)
        answer.write(msgspec.json.encode(findings(question)))


def _end_with_agent(answer: int) -> None:
    """Kill this process and those that it has started once nobody waits for the answer, or the time is up. An agent
    that was killed or is frozen can't do that."""
    hang_up = select.poll()
    hang_up.register(answer, select.POLLHUP)
    hang_up.poll(1000 * ANSWERING)
    os.killpg(os.getpid(), signal.SIGKILL)


if __name__ == "__main__":
    main()
