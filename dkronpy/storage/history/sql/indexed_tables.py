"""A history's tables in SQL with an index for searches by text: the words in the outputs of consecutive runs.

A block is all runs whose group lies above that of the older block and not above its own `upto`. Its row in the table
`output_words` holds each word of their outputs once, so one look at a block replaces a look at each of its runs. A text
that the words rule out is in none of the outputs. The runs of other blocks are searched themselves, and so are runs
newer than all blocks.

Triggers empty a block's row when an output in it changes, whichever release writes. The row is filled again later."""

from __future__ import annotations

from bisect import bisect_left
from typing import TYPE_CHECKING, ClassVar, Final

from dkronpy.storage.history.output import joined
from dkronpy.storage.history.rules import HIGHEST, LOWEST, RAN
from dkronpy.storage.history.sql.statements import Columns, possible_spans, word_parts, words_of
from dkronpy.storage.history.sql.tables import SqlTables, by_output
from dkronpy.storage.history.tables import Indexed
from dkronpy.storage.history.text import Needle

if TYPE_CHECKING:
    from collections.abc import Collection

    from dkronpy.storage.history.sql.statements import Rows, Span, SqlConnection

BLOCK: Final = 256
"""The least number of runs in a new block."""
STEP: Final = 8 * BLOCK
"""Runs that one transaction indexes."""
AT_ONCE: Final = 256
"""Blocks that one search looks at."""
_MOST: Final = 1000
"""The most bytes of words for each run of a block: to look at more takes as long as to look at the runs."""
_CONDITIONS: Final = 3
"""Words of a text to look for: the longest ones rule out the most."""
_LARGE: Final = 4096
"""The average size (bytes) of pieces of output above which a block is not indexed."""
_ROW: Final[Columns] = {"upto": int, "data": bytes}


class IndexedTables(SqlTables):
    """`indexed` tells whether the database has the index."""

    in_words: ClassVar[str]
    """The condition that the column `data`, which is long, contains the bytes `:text`."""

    def __init__(self, sql: SqlConnection, *, indexed: bool = True) -> None:
        super().__init__(sql)
        self.indexed = indexed

    async def spans(self, text: Needle, since: int, until: int) -> tuple[list[Span], int | None]:
        if not self.indexed:
            return await super().spans(text, since, until)
        parts = word_parts(self._sql.searchable(text))[:_CONDITIONS]
        condition = self._sql.contains_any_case if text.any_case else self.in_words
        contains = " AND ".join(condition.replace(":text", f":part{n}") for n in range(len(parts)))
        rows = await self._sql.fetch(
            f"SELECT upto, CASE WHEN data IS NULL OR length(data) = 0 OR ({contains}) THEN 1 ELSE 0 END "
            "FROM output_words WHERE upto <= coalesce((SELECT min(upto) FROM output_words WHERE upto >= :until), "
            ":until) ORDER BY upto DESC LIMIT :limit",
            until=until,
            limit=AT_ONCE,
            **{f"part{n}": part for n, part in enumerate(parts)},
        )
        blocks = [(upto, bool(match)) for upto, match in rows]
        if len(blocks) < AT_ONCE or blocks[-1][0] < since:
            return possible_spans(blocks, since - 1, until), None
        last, _ = blocks.pop()
        return possible_spans(blocks, last, until), last

    async def index(self, done: Indexed) -> tuple[Indexed, bool]:
        """Fill emptied blocks first, then make blocks for new runs, and join old ones that have lost their runs."""
        if not self.indexed:
            return done, False
        emptied = await self._first("min(upto)", "data IS NULL AND upto > :place", done.filled)
        if emptied is not None:
            above = await self._first("max(upto)", "upto < :place", emptied)
            filled = await self._make(above, emptied, await self._oldest(above, emptied))
            return done._replace(filled=filled), True
        newest = await self._first("max(upto)", "upto > :place", LOWEST)
        runs = await self._oldest(newest, HIGHEST)
        more = len(runs) == STEP
        if more:
            await self._make(newest, HIGHEST, runs)
        return Indexed(swept=await self._sweep(done.swept)), more

    async def empty_blocks(self, groups: Collection[int]) -> None:
        """Empty the blocks that new executions belong to."""
        newest = await self._first("max(upto)", "upto > :place", LOWEST)
        late = {group for group in groups if newest is not None and group <= newest}
        for group in late:
            await self._sql.fetch(
                "UPDATE output_words SET data = NULL WHERE data IS NOT NULL "
                "AND upto = (SELECT min(upto) FROM output_words WHERE upto >= :grp)",
                grp=group,
            )

    async def _sweep(self, place: int) -> int:
        """Join the next blocks from `place` on if they have lost half of their runs. Return where to continue."""
        number = 2 * STEP // BLOCK
        rows = await self._sql.fetch(
            "SELECT upto FROM output_words WHERE upto >= :place ORDER BY upto LIMIT :limit",
            place=place,
            limit=number + 1,
        )
        if len(rows) <= number:
            return LOWEST
        above, upto = rows[0][0], rows[-1][0]
        left = await self._sql.fetch(
            f"SELECT count(*) FROM ({self._runs()}) AS runs", above=above, upto=upto, limit=STEP
        )
        if left[0][0] < STEP:
            await self._make(above, upto, await self._oldest(above, upto))
        return upto

    async def _first(self, column: str, condition: str, place: int) -> int | None:
        return (await self._sql.fetch(f"SELECT {column} FROM output_words WHERE {condition}", place=place))[0][0]

    async def _oldest(self, above: int | None, upto: int, limit: int | None = None) -> Rows:
        """Return the group and job of the oldest runs in (above, upto], `STEP` unless a limit is given."""
        return await self._sql.fetch(
            f"{self._runs()} ORDER BY grp LIMIT :limit", above=_bound(above), upto=upto, limit=limit or STEP
        )

    def _runs(self) -> str:
        """Return the statement that lists the oldest runs of each state in (:above, :upto]."""
        runs = f"SELECT grp, job FROM execution{self._sql.hint('by_state')} WHERE grp > :above AND grp <= :upto"
        return " UNION ALL ".join(
            f"SELECT * FROM ({runs} AND state = '{state}' ORDER BY grp LIMIT :limit) AS s{n}"
            for n, state in enumerate(RAN)
        )

    async def _make(self, above: int | None, upto: int, runs: Rows) -> int:
        """Replace the blocks in (above, upto] by new ones for `runs`, the oldest there. Return where they end."""
        if len(runs) == STEP:  # the last group may have more runs
            last = runs[-1][0]
            upto = max((group for group, _ in runs if group < last), default=last)
            runs = await self._oldest(above, last, HIGHEST) if upto == last else [r for r in runs if r[0] <= upto]
        count = max(len(runs) // BLOCK, 1)
        blocks = sorted({*(runs[len(runs) * n // count][0] for n in range(1, count)), upto})
        jobs = {job for _, job in runs}
        # Most outputs are one small piece. Others may be long, or in pieces that have to be joined.
        small = f"CASE WHEN start = 0 AND length(data) <= {_LARGE} THEN data END"
        texts: list[list[bytes | None]] = [[] for _ in blocks]
        for group, text in await self._outputs(f"output.grp, {small}", jobs, above, upto):
            texts[bisect_left(blocks, group)].append(text)
        made: list[tuple[int, bytes]] = []
        for lower, end, found in zip([above, *blocks], blocks, texts, strict=False):
            whole = [text for text in found if text is not None]
            words = words_of(whole) if len(whole) == len(found) else await self._words_of_long(jobs, lower, end)
            made.append((end, words if len(words) <= _MOST * (len(found) + 1) else b""))
        await self._sql.fetch(
            "DELETE FROM output_words WHERE upto > :above AND upto <= :upto", above=_bound(above), upto=upto
        )
        await self._sql.upsert("output_words", _ROW, ("upto",), made)
        return upto

    async def _words_of_long(self, jobs: Collection[str], above: int | None, upto: int) -> bytes:
        """Return the words in outputs of any length; nothing if they are too long."""
        sizes = await self._outputs("length(data)", jobs, above, upto)
        if sum(size for (size,) in sizes) > _LARGE * len(sizes):
            return b""
        columns = "output.job, output.grp, output.attempt, output.node, start, data"
        outputs = by_output(await self._outputs(columns, jobs, above, upto)).values()
        return words_of(text for output in outputs for _, text in joined(output, 0, HIGHEST))

    async def _outputs(self, columns: str, jobs: Collection[str], above: int | None, upto: int) -> Rows:
        """Select `columns` from the pieces of the jobs' outputs in (above, upto]."""
        if not jobs:
            return []
        source, parameters = self._sql.wanted({"job": str}, [(job,) for job in jobs])
        return await self._sql.fetch(
            f"SELECT {columns} FROM {source} {self._sql.join} output ON output.job = wanted.job "
            "AND output.grp > :above AND output.grp <= :upto",
            **parameters,
            above=_bound(above),
            upto=upto,
        )


def _bound(above: int | None) -> int:
    return LOWEST if above is None else above
