"""Keeps the imports of programs written for 0.2.0 working."""

from __future__ import annotations

from dkronpy.plugins.contract import Answer, Task

__all__ = ["Answer", "Task"]
