"""Garbage collection in processes that hold much in memory for long."""

from __future__ import annotations

import gc


def collect_only_new() -> None:
    """Turn the garbage collection on for what is made from now on: with 100,000 jobs, what is already loaded would add
    75 ms to each pass."""
    gc.freeze()
    gc.set_threshold(50_000, 20, 50)
    gc.enable()
