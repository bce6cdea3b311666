"""Lets tests check the facts in a message without pinning its wording."""

from __future__ import annotations

import re
from collections.abc import Sequence


def has_facts(message: str, facts: str) -> bool:
    """Whether a message contains all facts, in order. They are separated by ` … `, which stands for any text."""
    return re.search(".*".join(map(re.escape, facts.split(" … "))), message, re.DOTALL) is not None


def have_facts(messages: Sequence[object], *facts: str) -> bool:
    """Whether there is one message for each item of `facts`, and each has its facts."""
    return len(messages) == len(facts) and all(map(has_facts, map(str, messages), facts))
