"""Executors: what jobs can run, apart from commands and HTTP requests.

To write one, subclass `Executor` and name the class in an entry point of the group `dkronpy.executors`."""

from __future__ import annotations

from dkronpy.executors.contract import Context, Executor, ExecutorOptions, Failed
from dkronpy.plugins.options import Command, Duration, Secret, Size

__all__ = ["Command", "Context", "Duration", "Executor", "ExecutorOptions", "Failed", "Secret", "Size"]
