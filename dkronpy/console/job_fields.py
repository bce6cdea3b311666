"""Builds a job from the fields that options set."""

from collections.abc import Sequence
from typing import Any


def nest_fields(*fields: tuple[Sequence[str], object]) -> dict[str, Any]:
    """Return the job that has each value at its path. Later values win, and None is left out."""
    job: dict[str, Any] = {}
    for path, value in fields:
        if value is not None:
            *parent_keys, field = path
            target = job
            for part in parent_keys:
                if not isinstance(target.get(part), dict):
                    target[part] = {}
                target = target[part]
            target[field] = value
    return job
