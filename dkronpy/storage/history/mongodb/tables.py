"""Implements `Tables`, the database operations of a history, on MongoDB collections. `grp` is a run's id.

No transactions are used, because a standalone server has none. Instead, an interrupted write can be repeated: the rules
for replacing records still hold, and each day's counters remember which writes they include.

A piece of output has its job's name in its `_id`, which can't change. So moving it means writing it again."""

import uuid
from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from typing import Any, Final

import msgspec
from pymongo import ReplaceOne, UpdateOne
from pymongo.asynchronous.database import AsyncDatabase
from pymongo.errors import BulkWriteError, DuplicateKeyError, WriteConcernError

from dkronpy.core.model.runs.execution import Execution, ExecutionKey, ExecutionState
from dkronpy.core.model.runs.files import archive_key
from dkronpy.core.model.runs.statistics import JobStatistics
from dkronpy.core.values.units import TimeNs
from dkronpy.storage.history.contract import DayCount, ExecutionQuery, PagePosition
from dkronpy.storage.history.mongodb.schema import EXTERNAL_ID_FIELD, MongoAuditLog
from dkronpy.storage.history.rules import ENDED_STATES, NOT_RUN_STATES, end_time, precedence, run_id_bounds
from dkronpy.storage.history.tables import (
    MEASURED_ROWS,
    MIN_DROPPED_PIECE_BYTES,
    DayChange,
    Extent,
    Piece,
    States,
    Tables,
)

Database = AsyncDatabase[dict[str, Any]]
Document = dict[str, Any]
_SortOrder = Sequence[tuple[str, int]] | None

_QUERY_SORT: Final = [("grp", -1), ("attempt", -1), ("node", 1), ("job", 1)]
_REMEMBERED_WRITES_PER_DAY: Final = 50
_DUPLICATE_KEY_CODE: Final = 11000

_encode: Final = msgspec.json.Encoder().encode
_decode: Final = msgspec.json.Decoder(Execution).decode
_encode_statistics: Final = msgspec.msgpack.Encoder().encode
_decode_statistics: Final = msgspec.msgpack.Decoder(JobStatistics).decode


class MongoTables(Tables):
    def __init__(self, database: Database) -> None:
        self._execution = database["execution"]
        self._output = database["output"]
        self._job = database["job"]
        self._day = database["day"]
        self._statistics = database["figures"]
        self.audit_log = MongoAuditLog(database)

    async def _find_executions(self, conditions: Document, order: _SortOrder = None, limit: int = 0) -> list[Execution]:
        cursor = self._execution.find(conditions, ["record"], sort=order, limit=limit)
        return [_decode(document["record"]) for document in await cursor.to_list()]

    # ---- executions

    async def get_executions(self, keys: Collection[ExecutionKey]) -> dict[ExecutionKey, Execution]:
        executions = await self._find_executions({"_id": {"$in": [_id(key) for key in keys]}})
        return {execution.key: execution for execution in executions}

    async def keys_of_jobs(self, jobs: Collection[str], limit: int) -> list[ExecutionKey]:
        return await self._find_keys({"job": {"$in": list(jobs)}}, "job", limit)

    async def find_by_external_id(self, external_id: str) -> list[Execution]:
        return await self._find_executions({EXTERNAL_ID_FIELD: external_id})

    async def put(self, executions: Sequence[Execution], days: Sequence[DayChange] = ()) -> None:
        if not executions:
            return
        write_id = uuid.uuid4().hex
        uncounted: dict[ExecutionKey, list[list[Any]]] = {}
        for key, *day in days:
            uncounted.setdefault(key, []).append(day)
        operations: list[ReplaceOne[Document]] = []
        for execution in executions:
            document = execution_document(execution)
            if execution.key in uncounted:
                # The record carries its changes of the daily counters until they are applied, so an interruption can't
                # lose them.
                document["uncounted"] = {"write": write_id, "days": uncounted[execution.key]}
            replaceable = {"_id": document["_id"], "weight": {"$lte": document["weight"]}}
            operations.append(ReplaceOne(replaceable, document, upsert=True))
        try:
            await self._execution.bulk_write(operations, ordered=False)
        except BulkWriteError as error:
            if not is_acknowledged(error):
                raise
            for write_error in error.details["writeErrors"]:
                # If the stored record must stay, the upsert tries to insert a second record with its key.
                if write_error["code"] != _DUPLICATE_KEY_CODE:
                    raise
                uncounted.pop(executions[int(write_error["index"])].key, None)
        if uncounted:
            await self._update_day_counters(write_id, uncounted.values())
            counted = {"_id": {"$in": [_id(key) for key in uncounted]}, "uncounted.write": write_id}
            await self._execution.update_many(counted, {"$unset": {"uncounted": 1}})

    async def count_interrupted(self) -> None:
        """Update the daily counters for the records that interrupted writes have stored but not counted."""
        writes: dict[str, list[list[list[Any]]]] = {}
        async for document in self._execution.find({"uncounted.write": {"$exists": True}}, ["uncounted"]):
            writes.setdefault(document["uncounted"]["write"], []).append(document["uncounted"]["days"])
        for write_id, changes in writes.items():
            await self._update_day_counters(write_id, changes)
            await self._execution.update_many({"uncounted.write": write_id}, {"$unset": {"uncounted": 1}})

    async def _update_day_counters(self, write_id: str, changes: Iterable[list[list[Any]]]) -> None:
        """Add a write's changes, each [date, successes, failures], to the daily counters that still lack them."""
        success: Counter[str] = Counter()
        failed: Counter[str] = Counter()
        for days in changes:
            for date, successes, failures in days:
                success[date] += successes
                failed[date] += failures
        for date in success:
            change = {
                "$inc": {"success": success[date], "failed": failed[date]},
                "$push": {"writes": {"$each": [write_id], "$slice": -_REMEMBERED_WRITES_PER_DAY}},
            }
            with suppress(DuplicateKeyError):  # the day exists and has counted the write
                await self._day.update_one({"_id": date, "writes": {"$ne": write_id}}, change, upsert=True)

    async def remove(self, keys: Sequence[ExecutionKey]) -> None:
        ids = [_id(key) for key in keys]
        # The output goes first, because after an interruption it could not be found without its execution.
        await self._output.delete_many({"run": {"$in": [*ids, *(_id(archive_key(key)) for key in keys)]}})
        await self._execution.delete_many({"_id": {"$in": ids}})

    async def read_page(self, query: ExecutionQuery, after: PagePosition | None, limit: int) -> list[Execution]:
        page: list[Execution] = []
        for conditions in _page_filters(query, after):
            if len(page) < limit:
                page += await self._find_executions(conditions, _QUERY_SORT, limit - len(page))
        return page

    async def count(self, query: ExecutionQuery) -> int:
        # Without a position to continue from, there is at most one range.
        for conditions in _page_filters(query, None):
            return await self._execution.count_documents(conditions)
        return 0

    async def neighbours(self, job: str, run_id: int) -> list[Execution]:
        newest_first = _QUERY_SORT[:3]
        oldest_first = [(name, -direction) for name, direction in newest_first]
        return [
            *await self._find_executions({"job": job, "grp": {"$lt": run_id}}, newest_first, 1),
            *await self._find_executions({"job": job, "grp": run_id}, None, 1),
            *await self._find_executions({"job": job, "grp": {"$gt": run_id}}, oldest_first, 1),
        ]

    async def previous(self, job: str, state: ExecutionState, run_id: int) -> Execution | None:
        conditions = {"job": job, "state": state.value, "grp": {"$lt": run_id}}
        return next(iter(await self._find_executions(conditions, [("grp", -1)], 1)), None)

    # ---- output

    async def _find_pieces(self, conditions: Document, *fields: str, limit: int = 0) -> list[Document]:
        return await self._output.find(conditions, ["start", *fields]).sort("start").limit(limit).to_list()

    async def last_extents(self, keys: Collection[ExecutionKey]) -> dict[ExecutionKey, Extent]:
        ids = {_id(key): key for key in keys}
        newest: list[Document] = [
            {"$match": {"run": {"$in": list(ids)}}},
            {"$sort": {"run": -1, "start": -1}},
            {"$group": {"_id": "$run", "start": {"$first": "$start"}, "stop": {"$first": "$stop"}}},
        ]
        documents = await (await self._output.aggregate(newest)).to_list()
        return {ids[document["_id"]]: _extent(document) for document in documents}

    async def _all_extents(self, keys: Collection[ExecutionKey]) -> dict[ExecutionKey, list[Extent]]:
        """Return the extents of each output's pieces, in order."""
        ids = {_id(key): key for key in keys}
        extents: dict[ExecutionKey, list[Extent]] = {}
        for document in await self._find_pieces({"run": {"$in": list(ids)}}, "run", "stop"):
            extents.setdefault(ids[document["run"]], []).append(_extent(document))
        return extents

    async def extents(self, key: ExecutionKey, begin: int, end: int) -> list[Extent]:
        return [_extent(document) for document in await self._find_pieces(_overlap_filter(key, begin, end), "stop")]

    async def pieces(self, key: ExecutionKey, begin: int, end: int) -> list[Piece]:
        documents = await self._find_pieces(_overlap_filter(key, begin, end), "data")
        return [(document["start"], document["data"]) for document in documents]

    async def next_start(self, key: ExecutionKey, offset: int) -> int:
        return (await self._find_pieces({"run": _id(key), "start": {"$gt": offset}}, limit=1))[0]["start"]

    async def append(self, key: ExecutionKey, start: int, data: bytes) -> None:
        (stored,) = await self._output.find({"_id": _piece_id(key, start)}, ["data", "stop"]).to_list()
        unchanged = {"_id": stored["_id"], "stop": stored["stop"]}
        grown = {"data": stored["data"] + data, "stop": stored["stop"] + len(data)}
        await self._output.update_one(unchanged, {"$set": grown})

    async def insert_pieces(self, pieces: Sequence[tuple[ExecutionKey, int, bytes]]) -> None:
        operations: list[UpdateOne] = []
        for key, start, data in pieces:
            piece = {"run": _id(key), "start": start, "stop": start + len(data), "data": data}
            operations.append(UpdateOne({"_id": _piece_id(key, start)}, {"$setOnInsert": piece}, upsert=True))
        await self._output.bulk_write(operations, ordered=False)

    async def trim(self, key: ExecutionKey, begin: int, end: int) -> None:
        await self._output.delete_many({"run": _id(key), "start": {"$gte": begin}, "stop": {"$lte": end}})

    async def read_tails(self, lengths: Mapping[ExecutionKey, int]) -> dict[ExecutionKey, tuple[int, list[Piece]]]:
        stored = await self._all_extents(lengths)
        sizes = {key: extents[-1].end for key, extents in stored.items()}
        ids = {
            _piece_id(key, extent.start): key
            for key, extents in stored.items()
            for extent in extents
            if extent.end > sizes[key] - lengths[key]
        }
        tails: dict[ExecutionKey, tuple[int, list[Piece]]] = {key: (size, []) for key, size in sizes.items()}
        for document in await self._find_pieces({"_id": {"$in": list(ids)}}, "data"):
            tails[ids[document["_id"]]][1].append((document["start"], document["data"]))
        return tails

    async def _sum_pieces(self, runs: Document, name: Any, *stages: Document) -> list[Document]:
        """Add up the pieces of some outputs by `name`. The index has all that this needs."""
        length = {"$subtract": ["$stop", "$start"]}
        pipeline: list[Document] = [
            {"$match": {"run": runs, "$expr": {"$gte": [length, MIN_DROPPED_PIECE_BYTES]}}},
            {"$group": {"_id": name, "size": {"$sum": length}}},
            {"$sort": {"_id": 1}},
        ]
        return await (await self._output.aggregate([*pipeline, *stages], allowDiskUse=True)).to_list()

    async def measure_outputs(self, after: str) -> dict[str, int]:
        job = {"$arrayElemAt": [{"$split": ["$run", "\0"]}, 0]}
        return {each["_id"]: each["size"] for each in await self._sum_pieces({"$gte": f"{after}\1"}, job)}

    async def oldest_outputs(self, job: str, since: int) -> list[tuple[ExecutionKey, int]]:
        # The run ids of all times since 2001 have the same number of digits, so their texts sort by time.
        runs = {"$gte": f"{job}\0{since}", "$lt": f"{job}\1"}
        documents = await self._sum_pieces(runs, "$run", {"$limit": MEASURED_ROWS})
        return [(_key_from_id(each["_id"]), each["size"]) for each in documents]

    # ---- counters, merge limits and statistics

    async def daily_counts(self, first: str, last: str) -> list[DayCount]:
        documents = await self._day.find({"_id": {"$gte": first, "$lte": last}}, ["success", "failed"]).to_list()
        return [DayCount(document["_id"], document["success"], document["failed"]) for document in documents]

    async def clear_daily_counts(self) -> None:
        await self._day.delete_many({})

    async def count_ended(
        self, jobs: frozenset[str], since: TimeNs, until: TimeNs
    ) -> list[tuple[TimeNs, ExecutionState, int]]:
        ended = {"$gte": since, "$lte": until}
        conditions = {"job": {"$in": list(jobs)}, "state": _any_of(ENDED_STATES), "ended": ended}
        cursor = self._execution.find(conditions, {"ended": 1, "state": 1, "_id": 0})
        return [(document["ended"], ExecutionState(document["state"]), 1) async for document in cursor]

    async def merge_limits(self, jobs: Collection[str]) -> dict[str, int]:
        documents = await self._job.find({"_id": {"$in": list(jobs)}}, ["folded"]).to_list()
        return {document["_id"]: document["folded"] for document in documents}

    async def set_merge_limit(self, job: str, run_id: int) -> None:
        await self._job.replace_one({"_id": job}, {"_id": job, "folded": run_id}, upsert=True)

    async def drop_merge_limits(self, jobs: Iterable[str]) -> None:
        for job in jobs:
            if not await self._execution.find_one({"job": job}, ["job"]):
                await self._job.delete_one({"_id": job})

    async def get_statistics(self, jobs: Collection[str]) -> list[JobStatistics]:
        documents = await self._statistics.find({"_id": {"$in": list(jobs)}}, ["record"]).to_list()
        return [_decode_statistics(document["record"]) for document in documents]

    async def list_statistics(self, after: str, limit: int) -> list[JobStatistics]:
        cursor = self._statistics.find({"_id": {"$gt": after}}, ["record"]).sort("_id").limit(limit)
        return [_decode_statistics(document["record"]) for document in await cursor.to_list()]

    async def put_statistics(self, statistics: Sequence[JobStatistics]) -> None:
        documents: list[Document] = [{"_id": record.job, "record": _encode_statistics(record)} for record in statistics]
        operations = [ReplaceOne({"_id": document["_id"]}, document, upsert=True) for document in documents]
        await self._statistics.bulk_write(operations, ordered=False)

    async def remove_statistics(self, job: str) -> None:
        await self._statistics.delete_one({"_id": job})

    # ---- retention

    async def next_job(self, after: str) -> str | None:
        document = await self._execution.find_one({"job": {"$gt": after}}, ["job"], sort=[("job", 1)])
        return document["job"] if document else None

    async def nth_run_id(self, job: str, states: States, number: int) -> int | None:
        run_ids: set[int] = set()
        async with self._execution.find({"job": job, "state": _any_of(states)}, ["grp"]).sort([("grp", -1)]) as cursor:
            async for document in cursor:
                run_ids.add(document["grp"])
                if len(run_ids) > number:
                    return document["grp"]
        return None

    async def oldest_keys(self, job: str, states: States | None, until: int, limit: int) -> list[ExecutionKey]:
        conditions: Document = {"job": job, "grp": {"$lte": until}}
        if states is not None:
            conditions["state"] = _any_of(states)
        return await self._find_keys(conditions, "grp", limit)

    async def keys_ended_before(self, job: str, states: States, before: TimeNs, limit: int) -> list[ExecutionKey]:
        return await self._find_keys({"job": job, "state": _any_of(states), "ended": {"$lt": before}}, "ended", limit)

    async def _find_keys(self, conditions: Document, order: str, limit: int) -> list[ExecutionKey]:
        cursor = self._execution.find(conditions, ["job", "grp", "attempt", "node"]).sort(order).limit(limit)
        documents = await cursor.to_list()
        return [
            ExecutionKey(document["job"], document["grp"], document["attempt"], document["node"])
            for document in documents
        ]

    async def first_end(self, job: str, states: States) -> TimeNs | None:
        conditions: Document = {"job": job, "state": _any_of(states), "ended": {"$ne": None}}
        document = await self._execution.find_one(conditions, ["ended"], sort=[("ended", 1)])
        return document["ended"] if document else None

    async def newest_run_over_size(self, job: str, size: int, limit: int) -> int | None:
        total = 0
        newest = None
        conditions = {"job": job, "$or": [{"size": {"$gt": 0}}, {"files": {"$gt": 0}}]}
        async with self._execution.find(conditions, ["grp", "size", "files"]).sort([("grp", -1)]) as cursor:
            async for document in cursor:
                total += min(document["size"], limit) + document.get("files", 0)
                newest = document["grp"] if newest is None else newest
                if total > size and document["grp"] != newest:
                    return document["grp"]
        return None

    async def unmerged_run_ids(self, job: str, above: int) -> list[int]:
        conditions = {"job": job, "state": _any_of(NOT_RUN_STATES), "grp": {"$gt": above}}
        return sorted({document["grp"] for document in await self._execution.find(conditions, ["grp"]).to_list()})


def is_acknowledged(error: WriteConcernError | BulkWriteError) -> bool:
    """Return whether, in spite of `error`, a quorum has acknowledged what was written."""
    return isinstance(error, BulkWriteError) and not error.details.get("writeConcernErrors")


def execution_document(execution: Execution) -> Document:
    document: Document = {
        "_id": _id(execution.key),
        "job": execution.job,
        "grp": execution.run_id,
        "attempt": execution.attempt,
        "node": execution.node,
        "state": execution.state.value,
        "ended": end_time(execution),
        "size": execution.output_size,
        "weight": precedence(execution.state),
        "record": _encode(execution),
    }
    if execution.reported:
        document[EXTERNAL_ID_FIELD] = execution.reported
    if execution.files_size:
        document["files"] = execution.files_size
    return document


def _id(key: ExecutionKey) -> str:
    return f"{key.job}\0{key.run_id}\0{key.attempt}\0{key.node}"


def _key_from_id(id: str) -> ExecutionKey:
    job, run_id, attempt, node = id.split("\0", 3)
    return ExecutionKey(job, int(run_id), int(attempt), node)


def _piece_id(key: ExecutionKey, start: int) -> str:
    return f"{_id(key)}\0{start}"


def _extent(document: Document) -> Extent:
    return Extent(document["start"], document["stop"] - document["start"])


def _overlap_filter(key: ExecutionKey, begin: int, end: int) -> Document:
    return {"run": _id(key), "start": {"$lt": end}, "stop": {"$gt": begin}}


def _any_of(states: States) -> Document:
    return {"$in": [state.value for state in states]}


def _page_filters(query: ExecutionQuery, after: PagePosition | None) -> Iterator[Document]:
    """Yield conditions that together list the executions after a position, in the query's order. See
    `page_statements` in `sql/statements.py`.

    Where an index has the state before the columns of the order, the conditions name the states. MongoDB then merges
    their ranges without sorting."""
    since, until = run_id_bounds(query)
    base: Document = {}
    if query.states is not None or query.job is None or query.node is not None:
        base["state"] = _any_of(ExecutionState if query.states is None else query.states)
    job: Document = {} if query.job is None else {"$eq": query.job}
    if query.jobs is not None:
        job["$in"] = list(query.jobs)
    base |= {name: value for name, value in (("job", job), ("node", query.node)) if value not in (None, {})}
    if after is not None and since <= after.run_id <= until:
        same = {"grp": after.run_id, "attempt": after.attempt}
        if query.job is None and query.node in (None, after.node):
            yield base | same | {"node": after.node, "job": job | {"$gt": after.job}}
        if query.node is None:
            yield base | same | {"node": {"$gt": after.node}}
        yield base | {"grp": after.run_id, "attempt": {"$lt": after.attempt}}
    if after is not None:
        until = min(until, after.run_id - 1)
    if since <= until:
        yield base | {"grp": {"$gte": since, "$lte": until}}
