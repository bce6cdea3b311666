"""Tunes the garbage collector for long-running processes that hold many objects."""

from __future__ import annotations

import gc


def freeze_and_enable_gc() -> None:
    """Enable garbage collection, but only for objects created from now on. With 100,000 jobs, scanning the objects that
    are already loaded would add 75 ms to each pass."""
    gc.freeze()
    gc.set_threshold(50_000, 20, 50)
    gc.enable()
