"""Two clients of the HTTP API with the same methods. `Client` is quick to import and needs only the standard
library, plus msgspec for `apply`. `AsyncClient` is for asyncio and needs aiohttp.

    with Client("http://cron.example.com:8080", token="…") as client:
        for execution in client.executions("backup", {"status": "failed"}):
            print(execution["id"])

Methods return the API's JSON objects as typed dictionaries. These keep fields that only newer servers know, so you can
read a job and write it back without losing any. A `Client` is not thread-safe: give each thread its own.
"""

from typing import TYPE_CHECKING

from dkronpy.client.api import Client
from dkronpy.client.local_port import DEFAULT_URL
from dkronpy.client.values import (
    Chunk,
    ClientError,
    Conflict,
    FieldError,
    NotFound,
    Piece,
    Refused,
    Unavailable,
    Unreachable,
    Untrusted,
)

if TYPE_CHECKING:
    from dkronpy.client.aio import AsyncClient
    from dkronpy.client.shapes import *  # noqa: F403

# `.ci/shapes.py` generates the types in `shapes` from this list. Ruff can't follow the star import to them.
# ruff: noqa: F405
__all__ = [
    "DEFAULT_URL",
    "Act",
    "Applied",
    "Approval",
    "AsyncClient",
    "Backfill",
    "BackfillAnswer",
    "Calendar",
    "Caller",
    "Chain",
    "ChainRun",
    "ChainStep",
    "ChangedChannel",
    "Channel",
    "Chunk",
    "Client",
    "ClientError",
    "ClusterSettings",
    "ClusterStore",
    "ComingOverlaps",
    "CommandLine",
    "Comparison",
    "ComparisonDetails",
    "ConcurrencyGroup",
    "Conflict",
    "CrontabLine",
    "CrontabPreview",
    "Day",
    "Declined",
    "DeletedJob",
    "Drill",
    "DrillFinding",
    "DrillResult",
    "ExcludedTime",
    "Execution",
    "Executor",
    "ExecutorOption",
    "Explanation",
    "FieldError",
    "Fire",
    "Folder",
    "GraphJob",
    "GraphParent",
    "GroupUse",
    "Job",
    "JobInput",
    "JoinCommand",
    "KeyReport",
    "Leaver",
    "Link",
    "Member",
    "Move",
    "NearbyFire",
    "NodeImpact",
    "NotFound",
    "Notification",
    "Notifier",
    "ParentRun",
    "Pause",
    "Peer",
    "Piece",
    "Placement",
    "Recipient",
    "Recipients",
    "Refused",
    "Renamed",
    "Rerun",
    "Retention",
    "RevokedNode",
    "Role",
    "RunFile",
    "RunResult",
    "SavedView",
    "Secret",
    "Session",
    "Silence",
    "Standby",
    "StoreMember",
    "Subject",
    "TimelinePage",
    "TimelinePreview",
    "Token",
    "ToldReceiver",
    "Trigger",
    "Unavailable",
    "Unreachable",
    "Untagged",
    "UntaggedChoice",
    "UntaggedJob",
    "Untrusted",
    "WhatIf",
    "WhatIfDependent",
    "WhatIfJob",
    "WhatIfShadows",
]


def __getattr__(name: str) -> object:
    """Import `AsyncClient`, which needs aiohttp, and the types of the API's objects only when they are first used."""
    from importlib import import_module

    if name not in __all__:
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    return getattr(import_module(f"{__name__}.{'aio' if name == 'AsyncClient' else 'shapes'}"), name)
