"""The schema of a history in SQLite. The other SQL databases have the same tables.

`execution` has a row for each attempt of a run on a node, and `grp` is the run's id. `output` has the output in pieces,
`day` the daily counters, `figures` each job's statistics, and `act` the audit log. `job.folded` is the run id up to
which a job's records of skipped and missed runs are merged."""

from typing import Final

# ---- The view `runs` in SQLite, for users' own queries.

_CONTINUATION_HEX: Final = bytes(range(0x80, 0xC0)).hex()
"""The continuation bytes of UTF-8. An output whose beginning was dropped may start with such bytes."""


def _time_sql(ns: str) -> str:
    return f"strftime('%Y-%m-%d %H:%M:%f', {ns} / 1e9, 'unixepoch')"


RUNS_VIEW_SQL: Final = f"""
CREATE VIEW runs AS SELECT
    job,
    grp || '-' || attempt || CASE node WHEN '' THEN '' ELSE '-' || node END AS id,
    grp AS run_id,
    attempt,
    node,
    state,
    coalesce(json_extract(doc, '$.origin.type'), json_extract(doc, '$.trigger'), 'schedule') AS trigger_type,
    {_time_sql("grp")} AS due,
    {_time_sql("json_extract(doc, '$.started')")} AS started,
    {_time_sql("json_extract(doc, '$.finished')")} AS finished,
    json_extract(doc, '$.exit_code') AS exit_code,
    CASE WHEN attempt = 1 AND json_extract(doc, '$.trigger') IS NULL
        THEN max(json_extract(doc, '$.started') - coalesce(json_extract(doc, '$.fire'), grp), 0) / 1e9 END AS delay,
    (json_extract(doc, '$.finished') - json_extract(doc, '$.started')) / 1e9 AS duration,
    coalesce(json_extract(doc, '$.reported'), '') AS external_id,
    (SELECT ltrim(group_concat(CAST(data AS TEXT), ''), CAST(x'{_CONTINUATION_HEX}' AS TEXT)) FROM output AS piece
        WHERE piece.job = e.job AND piece.grp = e.grp AND piece.attempt = e.attempt AND piece.node = e.node
        AND start >= (SELECT max(start) - 1000000 FROM output AS last
            WHERE last.job = e.job AND last.grp = e.grp AND last.attempt = e.attempt AND last.node = e.node)
    ) AS output
FROM (SELECT *, CAST(record AS TEXT) AS doc FROM execution) AS e;
"""


# ---- The index for searches by text in SQLite: see `sql/indexed_tables.py`.


def _invalidation_trigger(name: str, change: str) -> str:
    return f"""
    CREATE TRIGGER {name} AFTER {change} WHEN new.grp <= (SELECT max(upto) FROM output_words) BEGIN
        UPDATE output_words SET data = NULL
            WHERE upto = (SELECT min(upto) FROM output_words WHERE upto >= new.grp) AND data IS NOT NULL;
    END;
    """


# A trigger on `execution` would make recording a third slower, so `SqliteTables` itself invalidates the index for new
# executions.
TEXT_INDEX_SQL: Final = f"""
    CREATE TABLE output_words (upto INTEGER PRIMARY KEY, data BLOB);
    CREATE INDEX empty_words ON output_words (upto) WHERE data IS NULL;
    {_invalidation_trigger("late_output", "INSERT ON output")}
    {_invalidation_trigger("longer_output", "UPDATE OF data ON output")}
"""


# ---- The index for searches by exit code, start delay or trigger. It leaves out the usual runs, to save space.


def _field_sql(name: str) -> str:
    """A damaged record must not fail the statement that deletes it."""
    return f"CASE WHEN json_valid(CAST(record AS TEXT)) THEN json_extract(CAST(record AS TEXT), '$.{name}') END"


EXIT_CODE_SQL: Final = _field_sql("exit_code")
DELAY_SQL: Final = f"({_field_sql('started')} - coalesce({_field_sql('fire')}, grp))"
TRIGGER_SQL: Final = f"coalesce({_field_sql('origin.type')}, {_field_sql('trigger')})"
"""It is NULL for a fire of the schedule, because records omit defaults."""
MIN_INDEXED_DELAY_NS: Final = 1_000_000_000
IS_UNUSUAL_SQL: Final = f"({EXIT_CODE_SQL} <> 0 OR {DELAY_SQL} >= {MIN_INDEXED_DELAY_NS} OR {TRIGGER_SQL} NOTNULL)"


# ---- The tables of a history in SQLite.

APPLICATION_ID = 0x646B7268
"""The number in the file's header that distinguishes a history from the databases of other programs."""

MIGRATIONS = (
    # `record` holds the whole execution; the other columns only help to find it. Each index has the columns that one
    # kind of query filters by, then those that it sorts by, so a page reads only the entries that it returns. `job`
    # counts each job's run ids, those that ran and those that did not. `folded` is its merge limit (see `Tables`):
    # run ids up to it are not counted in `idle`.
    #
    # In the files of releases up to 0.4.0, `output` is WITHOUT ROWID, where a row beyond 1 kB takes a page of its own
    # and is read whole for each comparison. They also lack the index `unusual`, and can't shrink. `rebuild.py` converts
    # them. The version is the same, because the same statements work with both layouts.
    f"""
    CREATE TABLE execution (
        job TEXT NOT NULL,
        grp INTEGER NOT NULL,
        attempt INTEGER NOT NULL,
        node TEXT NOT NULL,
        state TEXT NOT NULL,
        ended INTEGER,
        record BLOB NOT NULL,
        PRIMARY KEY (job, grp DESC, attempt DESC, node)
    ) WITHOUT ROWID;
    CREATE INDEX by_job_state ON execution (job, state, grp DESC, attempt DESC, node);
    CREATE INDEX by_job_node ON execution (job, node, state, grp DESC, attempt DESC);
    CREATE INDEX by_state ON execution (state, grp DESC, attempt DESC, node, job);
    CREATE INDEX by_node ON execution (node, state, grp DESC, attempt DESC, job);
    CREATE INDEX unusual ON execution (grp DESC, attempt DESC, node, job, state, {EXIT_CODE_SQL}, {DELAY_SQL})
        WHERE {IS_UNUSUAL_SQL};
    CREATE INDEX by_end ON execution (ended) WHERE ended IS NOT NULL;
    CREATE TABLE output (
        job TEXT NOT NULL,
        grp INTEGER NOT NULL,
        attempt INTEGER NOT NULL,
        node TEXT NOT NULL,
        start INTEGER NOT NULL,
        data BLOB NOT NULL,
        PRIMARY KEY (job, grp, attempt, node, start)
    );
    CREATE TABLE job (
        job TEXT PRIMARY KEY,
        ran INTEGER NOT NULL,
        idle INTEGER NOT NULL,
        folded INTEGER NOT NULL
    ) WITHOUT ROWID;
    CREATE TABLE day (
        date TEXT PRIMARY KEY,
        success INTEGER NOT NULL,
        failed INTEGER NOT NULL
    ) WITHOUT ROWID;
    """,
    # Groups are no longer counted: retention finds the surplus from the newest end. Age limits differ by job, and for
    # failed runs. `size` is the size of the output. `job` is copied, because SQLite can only drop columns from 3.35 on.
    """
    DROP INDEX by_end;
    CREATE INDEX by_age ON execution (job, state, ended);
    ALTER TABLE execution ADD COLUMN size INTEGER NOT NULL DEFAULT 0;
    UPDATE execution SET size = coalesce(json_extract(CAST(record AS TEXT), '$.output_size'), 0);
    CREATE TABLE old_job AS SELECT job, folded FROM job WHERE folded >= 0;
    DROP TABLE job;
    CREATE TABLE job (
        job TEXT PRIMARY KEY,
        folded INTEGER NOT NULL
    ) WITHOUT ROWID;
    INSERT INTO job SELECT job, folded FROM old_job;
    DROP TABLE old_job;
    """,
    # The statistics of each job: its counters, and the distributions of its durations and delays.
    """
    CREATE TABLE figures (
        job TEXT PRIMARY KEY,
        record BLOB NOT NULL
    );
    """,
)
"""Script n updates the schema from version n to n + 1. The file's `user_version` is its version."""

UNVERSIONED_OBJECTS = {
    "external_run": """
    CREATE TABLE external_run (
        job TEXT NOT NULL,
        grp INTEGER NOT NULL,
        attempt INTEGER NOT NULL,
        node TEXT NOT NULL,
        id TEXT NOT NULL,
        PRIMARY KEY (job, grp, attempt, node),
        UNIQUE (id, job, grp, attempt, node)
    ) WITHOUT ROWID;
    """,
    "act": """
    CREATE TABLE act (
        id TEXT PRIMARY KEY,
        who TEXT NOT NULL,
        action TEXT NOT NULL,
        kind TEXT NOT NULL,
        name TEXT NOT NULL,
        origin TEXT NOT NULL,
        record BLOB NOT NULL
    ) WITHOUT ROWID;
    CREATE INDEX act_by_name ON act (name, id);
    CREATE INDEX act_by_who ON act (who, id);
    CREATE INDEX act_by_action ON act (action, id);
    """,
    "moved_archive": """
    CREATE TABLE moved_archive (
        job TEXT NOT NULL,
        grp INTEGER NOT NULL,
        attempt INTEGER NOT NULL,
        node TEXT NOT NULL,
        owner TEXT NOT NULL,
        PRIMARY KEY (job, grp, attempt, node)
    ) WITHOUT ROWID;
    CREATE INDEX by_owner ON moved_archive (owner, grp, attempt, node);
    """,
    "output_words": TEXT_INDEX_SQL,
    "runs": RUNS_VIEW_SQL,
}
"""Tables and views that older releases don't need. They are created whenever they are missing, without a new schema
version, so that older releases can still open the file."""
