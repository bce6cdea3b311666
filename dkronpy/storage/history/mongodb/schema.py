"""The indexes of a history in MongoDB, and its collection of acts."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Final

import msgspec
from pymongo import ASCENDING, DESCENDING, ReplaceOne

from dkronpy.core.model.auth.activity import Action, AuditEntry
from dkronpy.storage.history.contract import AuditLog, AuditQuery, Found

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from pymongo.asynchronous.database import AsyncDatabase

# ---- The indexes of a history in MongoDB.

_UP, _DOWN = ASCENDING, DESCENDING
MIGRATIONS: Final = (
    {
        "execution": {
            "by_key": {"job": _UP, "grp": _DOWN, "attempt": _DOWN, "node": _UP},
            "by_job_state": {"job": _UP, "state": _UP, "grp": _DOWN, "attempt": _DOWN, "node": _UP},
            "by_job_node": {"job": _UP, "node": _UP, "state": _UP, "grp": _DOWN, "attempt": _DOWN},
            "by_state": {"state": _UP, "grp": _DOWN, "attempt": _DOWN, "node": _UP, "job": _UP},
            "by_node": {"node": _UP, "state": _UP, "grp": _DOWN, "attempt": _DOWN, "job": _UP},
            "by_age": {"job": _UP, "state": _UP, "ended": _UP},
            "uncounted": {"uncounted.write": _UP},
        },
        "output": {"by_run": {"run": _UP, "start": _UP, "stop": _UP}},
    },
)
"""The indexes that each version of the schema adds. The collection `dkron_history` holds the version."""

SPARSE: Final = frozenset({"uncounted"})
"""Indexes that hold only documents with their field."""

EXTERNAL: Final = "external_id"
"""The field with the id that a run has in the system that ran it, where it has one. Its index is created where it is
missing: see `ADDED` in `sqlite/schema.py`."""

ACT: Final = {
    "by_name": {"name": _UP, "_id": _DOWN},
    "by_who": {"by": _UP, "_id": _DOWN},
    "by_action": {"action": _UP, "_id": _DOWN},
}
"""The indexes of the audit log, created where they are missing."""


# ---- The collection of acts in MongoDB.

_encode: Final = msgspec.json.Encoder().encode
_decode: Final = msgspec.json.Decoder(AuditEntry).decode


class MongoAuditLog(AuditLog):
    def __init__(self, database: AsyncDatabase[dict[str, Any]]) -> None:
        self._acts = database["act"]

    async def write(self, acts: Mapping[str, AuditEntry]) -> None:
        documents = [
            {
                "_id": id,
                "by": act.by,
                "action": act.action,
                "kind": act.kind,
                "name": act.name,
                "origin": act.origin,
                "record": _encode(act),
            }
            for id, act in acts.items()
        ]
        await self._acts.bulk_write(
            [ReplaceOne({"_id": document["_id"]}, document, upsert=True) for document in documents], ordered=False
        )

    async def newest(self, query: AuditQuery, limit: int) -> Sequence[Found]:
        equal = {"by": query.by, "action": query.action, "kind": query.kind, "origin": query.origin}
        within = {"$gte": query.since} | ({"$lt": query.before} if query.before else {})
        conditions: list[dict[str, Any]] = [{"_id": within}]
        conditions += [{field: value} for field, value in equal.items() if value]
        if query.names:
            conditions.append({"name": {"$in": list(query.names)}})
        if query.allowed is not None:
            conditions.append({"action": {"$ne" if query.allowed else "$eq": Action.REFUSED.value}})
        cursor = self._acts.find({"$and": conditions}, ["record"]).sort("_id", -1).limit(limit)
        return [(document["_id"], _decode(document["record"])) for document in await cursor.to_list()]

    async def prune(self, before: str) -> None:
        await self._acts.delete_many({"_id": {"$lt": before}})
