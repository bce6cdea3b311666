"""Agents of 0.3.0 that outlive an upgrade start this script for a drill. Remove it after the next release."""

from __future__ import annotations

import runpy
from pathlib import Path

if __name__ == "__main__":
    runpy.run_path(str(Path(__file__).parents[1] / "features/drill/saboteur.py"), run_name="__main__")
