"""Tells whose something is that a run has made outside its process, such as a container.

The runner marks each run's process with the id of its own spool and the run's. So what bears a mark of the same spool
that no process has belongs to nobody: its run was killed, or the machine was restarted."""

from __future__ import annotations

import os
from typing import NamedTuple

from dkronpy.runner.system.process import MARK, find_main_process


class Owner(NamedTuple):
    """A run, as labels name it."""

    spool: str
    mark: str


def this_run() -> Owner:
    """Return the run of this process."""
    mark = os.environ.get(MARK, "")
    return Owner(mark.rpartition("-")[0], mark)


def is_gone(mark: str) -> bool:
    """Whether a run of this node has no process any more."""
    return find_main_process(mark) is None
