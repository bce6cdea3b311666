"""Gives a job's process its priority and its limits of setrlimit(2)."""

from __future__ import annotations

import os
import resource
from collections.abc import Iterator
from pathlib import Path

from dkronpy.core.options.process_limits import UNLIMITED, ProcessLimits, Ulimit


def apply_limits(limits: ProcessLimits) -> Iterator[str]:
    """Give this process the `nice` and the `ulimits` of a job, as far as it may, and yield what it may not do. Like
    nice(1), it goes on in that case."""
    for limit in limits.ulimits:
        if problem := _apply_ulimit(limit):
            yield f"ulimits: {problem}"
    if limits.nice is not None:  # after the limit `nice`, which may allow it
        try:
            os.setpriority(os.PRIO_PROCESS, 0, limits.nice)
        except PermissionError:
            yield f"nice stays {os.nice(0)}: this node's agent may not raise a priority to {limits.nice}"


def read_ulimit(limit: Ulimit) -> tuple[int, int]:
    """Return the soft and the hard value that this process has for the limit's resource."""
    soft, hard = (UNLIMITED if value < 0 else value for value in resource.getrlimit(limit.resource))
    return soft, hard


def _apply_ulimit(limit: Ulimit) -> str:
    own_soft, own_hard = read_ulimit(limit)
    soft = own_soft if limit.soft is None else limit.soft
    hard = own_hard if limit.hard is None else limit.hard
    if limit.resource == resource.RLIMIT_NOFILE and hard == UNLIMITED:
        hard = int(Path("/proc/sys/fs/nr_open").read_bytes())  # Linux allows no more
    try:
        _set_ulimit(limit, soft, hard)
    except ValueError:
        _set_ulimit(limit, soft, own_hard)
        return f"{limit.name} is at most {own_hard}: this node's agent may not raise its hard limit"
    return ""


def _set_ulimit(limit: Ulimit, soft: int, hard: int) -> None:
    soft, hard = (resource.RLIM_INFINITY if value == UNLIMITED else value for value in (min(soft, hard), hard))
    resource.setrlimit(limit.resource, (soft, hard))
