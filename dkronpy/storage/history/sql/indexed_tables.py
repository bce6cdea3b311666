"""Adds an index for text searches in job output to a history's SQL tables.

Runs are ordered by their id (`grp`), and divided into blocks. A block has the runs with ids above the previous block's
`upto` and up to its own `upto`. Its row in the table `output_words` holds each word of their outputs once. A search
skips the blocks that lack a word of the text, and scans the outputs of all other blocks and of runs newer than all
blocks.

When an output changes, a trigger invalidates its block by setting `data` to NULL. That works even if an older release
writes. The block is rebuilt later. Empty `data` marks a block whose outputs are too large to index.

FTS5 is three times slower to write if outputs contain ids, and `pg_trgm` can't hold bytes that aren't UTF-8."""

from bisect import bisect_left
from collections.abc import Collection
from typing import ClassVar, Final

from dkronpy.storage.history.output import join_pieces
from dkronpy.storage.history.rules import MAX_INT64, MIN_INT64, RAN_STATES
from dkronpy.storage.history.sql.statements import (
    Columns,
    Rows,
    Span,
    SqlConnection,
    extract_words,
    possible_spans,
    word_parts,
)
from dkronpy.storage.history.sql.tables import SqlTables, group_by_output
from dkronpy.storage.history.tables import IndexProgress
from dkronpy.storage.history.text import ESCAPE, Needle

MIN_BLOCK_RUNS: Final = 256
RUNS_PER_TRANSACTION: Final = 8 * MIN_BLOCK_RUNS
BLOCKS_PER_SEARCH: Final = 256
_MAX_WORD_BYTES_PER_RUN: Final = 1000
"""A block with more is not indexed, because searching its words would take as long as searching its outputs."""
_MAX_SEARCH_WORDS: Final = 3
"""Only this many words of a text are looked up. The longest words rule out the most blocks."""
_MAX_AVERAGE_PIECE_BYTES: Final = 4096
"""A block is not indexed if its stored pieces of output are larger than this on average."""
_BLOCK_COLUMNS: Final[Columns] = {"upto": int, "data": bytes}


class IndexedTables(SqlTables):
    """SQL tables with the text search index. `indexed` is false if the database did not allow creating the index."""

    words_contain: ClassVar[str]
    """The SQL condition that a block's words, in the column `data`, contain the bytes `:text`."""

    def __init__(self, sql: SqlConnection, *, indexed: bool = True) -> None:
        super().__init__(sql)
        self.indexed = indexed

    async def candidate_spans(self, text: Needle, since: int, until: int) -> tuple[list[Span], int | None]:
        if not self.indexed:
            return await super().candidate_spans(text, since, until)
        parts = word_parts(self._sql.searchable_part(text))[:_MAX_SEARCH_WORDS]
        condition = self._sql.contains_any_case if text.any_case else self.words_contain
        contains = " AND ".join(condition.replace(":text", f":part{n}") for n in range(len(parts)))
        has_colours = self.words_contain.replace(":text", ":escape")  # older releases have indexed them too
        rows = await self._sql.fetch(
            f"SELECT upto, CASE WHEN data IS NULL OR length(data) = 0 OR ({contains}) OR {has_colours} "
            "THEN 1 ELSE 0 END "
            "FROM output_words WHERE upto <= coalesce((SELECT min(upto) FROM output_words WHERE upto >= :until), "
            ":until) ORDER BY upto DESC LIMIT :limit",
            until=until,
            limit=BLOCKS_PER_SEARCH,
            escape=ESCAPE,
            **{f"part{n}": part for n, part in enumerate(parts)},
        )
        blocks = [(upto, bool(match)) for upto, match in rows]
        if len(blocks) < BLOCKS_PER_SEARCH or blocks[-1][0] < since:
            return possible_spans(blocks, since - 1, until), None
        last, _ = blocks.pop()
        return possible_spans(blocks, last, until), last

    async def update_text_index(self, progress: IndexProgress) -> tuple[IndexProgress, bool]:
        """Rebuild invalidated blocks first. Then build blocks for new runs, and merge blocks that have lost runs."""
        if not self.indexed:
            return progress, False
        invalidated = await self._find_block("min(upto)", "data IS NULL AND upto > :position", progress.rebuilt_until)
        if invalidated != MIN_INT64:
            above = await self._find_block("max(upto)", "upto < :position", invalidated)
            filled = await self._build_blocks(above, invalidated, await self._oldest_runs(above, invalidated))
            return progress._replace(rebuilt_until=filled), True
        newest = await self._find_block("max(upto)", "upto > :position", MIN_INT64)
        runs = await self._oldest_runs(newest, MAX_INT64)
        more = len(runs) == RUNS_PER_TRANSACTION
        if more:
            await self._build_blocks(newest, MAX_INT64, runs)
        return IndexProgress(checked_until=await self._merge_sparse_blocks(progress.checked_until)), more

    async def invalidate_blocks(self, run_ids: Collection[int]) -> None:
        """Invalidate the blocks that contain these run ids."""
        newest = await self._find_block("max(upto)", "upto > :position", MIN_INT64)
        late = {run_id for run_id in run_ids if run_id <= newest}
        for run_id in late:
            await self._sql.fetch(
                "UPDATE output_words SET data = NULL WHERE data IS NOT NULL "
                "AND upto = (SELECT min(upto) FROM output_words WHERE upto >= :grp)",
                grp=run_id,
            )

    async def _merge_sparse_blocks(self, position: int) -> int:
        """Merge the next blocks from `position` on if half of their runs were deleted. Return where to continue."""
        number = 2 * RUNS_PER_TRANSACTION // MIN_BLOCK_RUNS
        statement = "SELECT upto FROM output_words WHERE upto >= :position ORDER BY upto LIMIT :limit"
        rows = await self._sql.fetch(statement, position=position, limit=number + 1)
        if len(rows) <= number:
            return MIN_INT64
        above = rows[0][0]
        upto = rows[-1][0]
        statement = f"SELECT count(*) FROM ({self._runs_sql()}) AS runs"
        left = await self._sql.fetch(statement, above=above, upto=upto, limit=RUNS_PER_TRANSACTION)
        if left[0][0] < RUNS_PER_TRANSACTION:
            await self._build_blocks(above, upto, await self._oldest_runs(above, upto))
        return upto

    async def _find_block(self, column: str, condition: str, position: int) -> int:
        """Return the `upto` that the SQL selects, or `MIN_INT64`, which precedes all runs, if there is no block."""
        [(upto,)] = await self._sql.fetch(f"SELECT {column} FROM output_words WHERE {condition}", position=position)
        return MIN_INT64 if upto is None else upto

    async def _oldest_runs(self, above: int, upto: int, limit: int | None = None) -> Rows:
        """Return the id and the job of the oldest runs in (above, upto], by default `RUNS_PER_TRANSACTION` of them."""
        statement = f"{self._runs_sql()} ORDER BY grp LIMIT :limit"
        return await self._sql.fetch(statement, above=above, upto=upto, limit=limit or RUNS_PER_TRANSACTION)

    def _runs_sql(self) -> str:
        """Return the statement that lists the oldest runs of each state in (:above, :upto]."""
        runs = f"SELECT grp, job FROM execution{self._sql.hint('by_state')} WHERE grp > :above AND grp <= :upto"
        return " UNION ALL ".join(
            f"SELECT * FROM ({runs} AND state = '{state}' ORDER BY grp LIMIT :limit) AS s{n}"
            for n, state in enumerate(RAN_STATES)
        )

    async def _build_blocks(self, above: int, upto: int, runs: Rows) -> int:
        """Replace the blocks for `runs`, the oldest runs in (above, upto]. Return the last new block's `upto`."""
        if len(runs) == RUNS_PER_TRANSACTION:
            # The limit may have cut off rows with the last id. Leave that id out, or if it is the only id, read on.
            last = runs[-1][0]
            upto = max((run_id for run_id, _ in runs if run_id < last), default=last)
            if upto == last:
                runs = await self._oldest_runs(above, last, MAX_INT64)
            else:
                runs = [run for run in runs if run[0] <= upto]
        count = max(len(runs) // MIN_BLOCK_RUNS, 1)
        blocks = sorted({*(runs[len(runs) * n // count][0] for n in range(1, count)), upto})
        jobs = {job for _, job in runs}
        # Most outputs are one small piece. Others may be long, or in pieces that have to be joined.
        small = f"CASE WHEN start = 0 AND length(data) <= {_MAX_AVERAGE_PIECE_BYTES} THEN data END"
        texts: list[list[bytes | None]] = [[] for _ in blocks]
        for run_id, text in await self._select_pieces(f"output.grp, {small}", jobs, above, upto):
            texts[bisect_left(blocks, run_id)].append(text)
        block_rows: list[tuple[int, bytes]] = []
        for lower, end, block_texts in zip([above, *blocks], blocks, texts, strict=False):
            whole = [text for text in block_texts if text is not None]
            if len(whole) == len(block_texts):
                words = extract_words(whole)
            else:
                words = await self._extract_words_of_long_outputs(jobs, lower, end)
            block_rows.append((end, words if len(words) <= _MAX_WORD_BYTES_PER_RUN * (len(block_texts) + 1) else b""))
        await self._sql.fetch("DELETE FROM output_words WHERE upto > :above AND upto <= :upto", above=above, upto=upto)
        await self._sql.upsert("output_words", _BLOCK_COLUMNS, ("upto",), block_rows)
        return upto

    async def _extract_words_of_long_outputs(self, jobs: Collection[str], above: int, upto: int) -> bytes:
        """Return the words of outputs that are long or have several pieces, or nothing if they are too long."""
        sizes = await self._select_pieces("length(data)", jobs, above, upto)
        if sum(size for (size,) in sizes) > _MAX_AVERAGE_PIECE_BYTES * len(sizes):
            return b""
        columns = "output.job, output.grp, output.attempt, output.node, start, data"
        outputs = group_by_output(await self._select_pieces(columns, jobs, above, upto)).values()
        return extract_words(text for output in outputs for _, text in join_pieces(output, 0, MAX_INT64))

    async def _select_pieces(self, columns: str, jobs: Collection[str], above: int, upto: int) -> Rows:
        """Select `columns` from the pieces of the jobs' outputs in (above, upto]."""
        if not jobs:
            return []
        source, parameters = self._sql.inline_table({"job": str}, [(job,) for job in jobs])
        in_range = "output.job = wanted.job AND output.grp > :above AND output.grp <= :upto"
        in_range += " AND output.attempt >= 0"  # Files are not searched.
        statement = f"SELECT {columns} FROM {source} {self._sql.join} output ON {in_range}"
        return await self._sql.fetch(statement, **parameters, above=above, upto=upto)
