"""Two clients of the HTTP API with the same methods. `Client` is quick to import and needs only the standard
library, plus msgspec for `apply`. `AsyncClient` is for asyncio and needs aiohttp.

    with Client("http://cron.example.com:8080", token="…") as client:
        for execution in client.executions("backup", {"status": "failed"}):
            print(execution["id"])

Methods return the API's JSON objects as typed dictionaries. These keep fields that only newer servers know, so you can
read a job and write it back without losing any. A `Client` is not thread-safe: give each thread its own.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from dkronpy.client.api import DEFAULT_URL, Client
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
    from dkronpy.client.shapes import (
        Act,
        Applied,
        Backfill,
        BackfillAnswer,
        Calendar,
        ChangedChannel,
        Channel,
        ClusterSettings,
        ClusterStore,
        CommandLine,
        Comparison,
        ComparisonDetails,
        ConcurrencyGroup,
        Day,
        Drill,
        DrillFinding,
        DrillResult,
        ExcludedTime,
        Execution,
        Executor,
        ExecutorOption,
        Explanation,
        Fire,
        Folder,
        GraphJob,
        GraphParent,
        GroupUse,
        Job,
        JoinCommand,
        KeyReport,
        Link,
        Member,
        Move,
        NearbyFire,
        NodeImpact,
        Notification,
        Notifier,
        ParentRun,
        Pause,
        Peer,
        Recipient,
        Recipients,
        Retention,
        Role,
        RunResult,
        SavedView,
        Secret,
        Session,
        Silence,
        Standby,
        StoreMember,
        Subject,
        Token,
        Trigger,
        Untagged,
        UntaggedChoice,
        UntaggedJob,
        WhatIf,
        WhatIfDependent,
        WhatIfJob,
    )

__all__ = [
    "DEFAULT_URL",
    "Act",
    "Applied",
    "AsyncClient",
    "Backfill",
    "BackfillAnswer",
    "Calendar",
    "ChangedChannel",
    "Channel",
    "Chunk",
    "Client",
    "ClientError",
    "ClusterSettings",
    "ClusterStore",
    "CommandLine",
    "Comparison",
    "ComparisonDetails",
    "ConcurrencyGroup",
    "Conflict",
    "Day",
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
    "JoinCommand",
    "KeyReport",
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
    "Recipient",
    "Recipients",
    "Refused",
    "Retention",
    "Role",
    "RunResult",
    "SavedView",
    "Secret",
    "Session",
    "Silence",
    "Standby",
    "StoreMember",
    "Subject",
    "Token",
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
]


def __getattr__(name: str) -> object:
    """Import the rest only when it is used: `AsyncClient` with aiohttp, and the types of the API's objects."""
    if name not in __all__:
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    from importlib import import_module

    return getattr(import_module(f"{__name__}.{'aio' if name == 'AsyncClient' else 'shapes'}"), name)
