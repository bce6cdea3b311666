"""Checks the essential facts of a message without pinning its wording."""

from __future__ import annotations

import re


def assert_facts(message: object, facts: str) -> None:
    """Assert that the message contains the facts, which are separated by ` … `, in their order."""
    pattern = ".*".join(map(re.escape, facts.split(" … ")))
    assert re.search(pattern, str(message), re.DOTALL), f"{str(message)!r} lacks {facts!r}"
