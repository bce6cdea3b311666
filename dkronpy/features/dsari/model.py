"""The records of job directories and trigger files."""

from __future__ import annotations

from enum import StrEnum
from typing import Final

import msgspec

RELEASE_STEP: Final = 1 << 61
AHEAD: Final = 4 * RELEASE_STEP
"""Added to the times in the store (ns). A release that reads the same files differently raises it by one step. So
the newest release decides as soon as one of its servers has the directory: older ones report that their files are
outdated, and neither change its jobs back nor remove those that only newer servers find."""


class SourceRecord(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """The version of a job directory that is in force if several servers have the directory. `digest` identifies the
    content, `newest` (ns) is when its files last changed. `since` (ns) and `by` say when, and from which server, it was
    taken."""

    digest: str
    newest: int
    since: int
    by: str


class FileMark(msgspec.Struct, frozen=True, gc=False):
    """The number of the last trigger file that a server has carried out. A server numbers the files that it claims and
    handles them in order, so all files up to this number are done."""

    claim: int


class SourceState(StrEnum):
    """The result of the last check of the directory."""

    PENDING = "pending"
    """It has not been read yet, or the store can't be written at the moment. The server tries again."""
    APPLIED = "applied"
    """The cluster's jobs match the directory, except for `problems`."""
    REFUSED = "refused"
    """The directory is invalid; `problems` say why. The cluster keeps its earlier jobs."""
    OUTDATED = "outdated"
    """Another server has a newer version of the same directory, which is in force. Send HUP to this server to use its
    version."""


class SourceReport(msgspec.Struct, frozen=True):
    """`at` (ns) is the time of the last check. `jobs` are the names of the jobs that the directory defines."""

    directory: str
    state: SourceState = SourceState.PENDING
    at: int = 0
    digest: str = ""
    files: tuple[str, ...] = ()
    jobs: tuple[str, ...] = ()
    problems: tuple[str, ...] = ()
    warnings: tuple[str, ...] = ()
