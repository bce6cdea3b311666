"""The features that can be deleted. The manual and openapi.yaml still describe them then, so the tests that go through
all commands or routes leave theirs out."""

import re

import pytest

from dkronpy.features import FEATURE_NAMES

REMOVABLE = {
    "migration": r"dkron (import|compare|cut-over|give-back|job shadow)\b"
    r"|/v1/(comparisons|moves|crontab|jobs/[^/]+/(comparison|counterpart|take|give-back|switch))\b",
    "drill": r"(dkron |/v1/)drill\b",
    "replay": r"dkron replay\b",
}
"""The commands and routes of each."""
_DELETED = [pattern for name, pattern in REMOVABLE.items() if name not in FEATURE_NAMES]

needs_all_features = pytest.mark.skipif(bool(_DELETED), reason="it describes a feature that was deleted")


def uses_deleted_feature(text: str) -> bool:
    return any(re.search(pattern, text) for pattern in _DELETED)
