"""A DynamoDB table, and the requests that the store sends to it."""

from __future__ import annotations

import asyncio
import time
from contextlib import contextmanager, suppress
from typing import TYPE_CHECKING, Any, Final

from botocore.exceptions import BotoCoreError

from dkronpy.storage.store.connections import Failure
from dkronpy.storage.store.contract import Compacted, Entry, StoreError, Unavailable
from dkronpy.storage.store.dynamodb.batch import (
    FORMAT,
    HEAD,
    RING,
    head_item,
    item_key,
    logged,
    number,
    revision_of,
    slot,
)
from dkronpy.storage.store.dynamodb.client import Client, Failed

if TYPE_CHECKING:
    from collections.abc import AsyncGenerator, Generator, Sequence

    from dkronpy.storage.store.contract import Event, StoreAccess
    from dkronpy.storage.store.dynamodb.batch import Attempt, Item
    from dkronpy.storage.store.dynamodb.client import Place

CREATION: Final = 60.0
"""Seconds that DynamoDB may take to create a table."""

_DELAYS: Final = (0.02, 0.1, 0.4, 0.0)
"""Seconds to wait after each try of a read."""
_ITEMS: Final = 250
"""The most items that one request reads. Decoding more would block the event loop."""
_SLOTS: Final = 64
"""The most transactions of the log that one request reads."""
_UNSEEN: Final = 0.01
"""Seconds between reads of an item that a transaction is just writing."""


class Table:
    """A connection to a table. The timeout limits each request, and each read with its retries."""

    def __init__(self, place: Place, access: StoreAccess) -> None:
        self.place = place
        self._seconds = access.timeout
        self._patience = access.patience
        self._client = Client(place, access)

    async def open(self) -> None:
        """Connect, and create the table if it is missing. Raises Unavailable."""
        try:
            await self._client.open()
            await self._prepare_patiently()
        except (Failed, BotoCoreError, OSError, ValueError) as error:
            await self.close()
            raise Unavailable(f"DynamoDB can't be used at {self.place}: {error}") from error
        except BaseException:
            await self.close()
            raise

    async def close(self) -> None:
        """Wait for the requests under way, then close the connections."""
        await self._client.close()

    async def newest(self, *, at_least: int = 0) -> int:
        """Return the newest revision. Wait until it reaches `at_least`, a revision that was already read. Raises
        Unavailable."""
        while True:
            answer = await self._read("get_item", Key=HEAD, ConsistentRead=True)
            if "Item" not in answer:
                raise Unavailable(f"the table {self.place} has lost its head: restart all servers")
            if (newest := revision_of(answer["Item"])) >= at_least:
                return newest
            await asyncio.sleep(_UNSEEN)

    async def get(self, key: str) -> Entry | None:
        """Return the key's newest value. Raises Unavailable."""
        answer = await self._read("get_item", Key=item_key(key), ConsistentRead=True)
        return _entry(answer["Item"]) if "Item" in answer else None

    async def entries(self, first: bytes, last: bytes, limit: int) -> list[Entry]:
        """Return up to `limit` entries in order, each in its state at some time during the call. Raises Unavailable."""
        items = await self._query("keys", first, last, limit)
        return [_entry(item) for item in items]

    async def changes(self, first: int, last: int) -> AsyncGenerator[tuple[Sequence[tuple[Event, ...]], int], None]:
        """Yield the commits of the transactions from `first` to `last`, both included, in order. Each portion comes
        with the number of its last transaction. Raises Unavailable, and Compacted if the log no longer has them."""
        patience = time.monotonic() + self._seconds
        while first <= last:
            if last - first >= RING:
                raise Compacted(f"transactions before {last - RING + 1} are no longer kept")
            commits, read = await self._log(first, last)
            if read >= first:
                yield commits, read
                first, patience = read + 1, time.monotonic() + self._seconds
            elif time.monotonic() < patience:  # a transaction's items do not appear all at once
                await asyncio.sleep(_UNSEEN)
            else:
                raise Unavailable(f"the table {self.place} has lost transaction {first}: restart all servers")

    async def _log(self, first: int, last: int) -> tuple[list[tuple[Event, ...]], int]:
        """Return the commits of the first of these transactions, as many as one request reads, and the number of the
        last one found."""
        last = min(last, first + _SLOTS - 1, first // RING * RING + RING - 1)  # a query can't cross the end of the ring
        keys = [slot(transaction)["k"]["B"] for transaction in (first, last)]
        items = {item["k"]["B"]: item for item in await self._query("log", keys[0], keys[1], last - first + 1)}
        commits: list[tuple[Event, ...]] = []
        for transaction in range(first, last + 1):
            item = items.get(slot(transaction)["k"]["B"])
            holds = number(revision_of(item))
            if holds > transaction:
                raise Compacted(f"transaction {transaction} is no longer kept")
            if item is None or holds < transaction:
                return commits, transaction - 1
            commits += logged(item)
        return commits, last

    async def transact(self, attempt: Attempt) -> None:
        """Send a transaction. Raises Failed."""
        await self._client.call(
            "transact_write_items",
            TransactItems=attempt.items(self.place.table),
            ClientRequestToken=attempt.token,
        )

    async def wrote(self, attempt: Attempt) -> bool | None:
        """Return whether DynamoDB carried out a transaction, once the head has moved past the revision that it
        expected. None: unknown, perhaps only for now. Raises Unavailable."""
        answer = await self._read("get_item", Key=slot(attempt.number), ConsistentRead=True)
        item = answer.get("Item")
        if item is None or number(revision_of(item)) != attempt.number:
            return None
        return item["i"]["S"] == attempt.token

    async def _query(self, partition: str, first: bytes, last: bytes, limit: int) -> list[Item]:
        items: list[Item] = []
        following: Item = {}
        while len(items) < limit:
            answer = await self._read(
                "query",
                KeyConditionExpression="p = :p AND k BETWEEN :a AND :z",
                ExpressionAttributeValues={":p": {"S": partition}, ":a": {"B": first}, ":z": {"B": last}},
                ConsistentRead=True,
                Limit=min(limit - len(items), _ITEMS),
                **following,
            )
            items += answer["Items"]
            if "LastEvaluatedKey" not in answer:
                break
            following = {"ExclusiveStartKey": answer["LastEvaluatedKey"]}
        return items

    async def _read(self, method: str, **arguments: Any) -> Any:
        """Send a read, repeatedly if that may help. Raises Unavailable."""
        why = f"no answer within {self._seconds:g} s"
        with suppress(TimeoutError):
            async with asyncio.timeout(self._seconds):
                for delay in _DELAYS:
                    try:
                        return await self._client.call(method, TableName=self.place.table, **arguments)
                    except Failed as failed:
                        why = str(failed)
                        if failed.failure is Failure.REJECTED:
                            break
                        await asyncio.sleep(delay)
        raise Unavailable(f"DynamoDB did not answer a read of {self.place}: {why}")

    async def _prepare_patiently(self) -> None:
        """Start again if DynamoDB was too slow to answer. Raises Failed, StoreError."""
        deadline = time.monotonic() + self._patience
        while True:
            try:
                return await self._prepare()
            except Failed as failed:
                if failed.failure is not Failure.UNKNOWN or time.monotonic() > deadline:
                    raise
            await asyncio.sleep(0.2)

    async def _prepare(self) -> None:
        """Create the table and its head if they are missing, and check that they are dkronpy's. Raises Failed,
        StoreError."""
        deadline = time.monotonic() + CREATION
        created = False
        while True:
            try:
                answer = await self._client.call("get_item", TableName=self.place.table, Key=HEAD, ConsistentRead=True)
            except Failed as failed:
                if failed.code == "ValidationException":
                    raise StoreError(
                        f"the table {self.place} belongs to another program: name another one, and dkronpy creates it"
                    ) from failed
                if failed.code != "ResourceNotFoundException" or time.monotonic() > deadline:
                    raise
                if created:
                    await asyncio.sleep(0.2)
                else:
                    await self._create()
                    created = True
            else:
                if "Item" in answer:
                    break
                await self._begin()
        if (found := int(answer["Item"]["f"]["N"])) != FORMAT:
            raise StoreError(f"the table {self.place} was made by another version of dkronpy: its format is {found}")

    async def _create(self) -> None:
        with _ignoring("ResourceInUseException"):  # another server is creating it
            await self._client.call(
                "create_table",
                TableName=self.place.table,
                KeySchema=[{"AttributeName": "p", "KeyType": "HASH"}, {"AttributeName": "k", "KeyType": "RANGE"}],
                AttributeDefinitions=[
                    {"AttributeName": "p", "AttributeType": "S"},
                    {"AttributeName": "k", "AttributeType": "B"},
                ],
                BillingMode="PAY_PER_REQUEST",
            )

    async def _begin(self) -> None:
        """Write the head in a transaction, which fails now if the service does not support transactions."""
        put = {"TableName": self.place.table, "Item": head_item(0), "ConditionExpression": "attribute_not_exists(r)"}
        with _ignoring("TransactionCanceledException"):  # another server was first
            await self._client.call("transact_write_items", TransactItems=[{"Put": put}])


@contextmanager
def _ignoring(code: str) -> Generator[None]:
    try:
        yield
    except Failed as failed:
        if failed.code != code:
            raise


def _entry(item: Item) -> Entry:
    return Entry(item["k"]["B"][1:].decode(), item["v"]["B"], revision_of(item))
