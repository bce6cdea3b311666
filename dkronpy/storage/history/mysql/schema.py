"""The schema of a history in MySQL or MariaDB."""

from __future__ import annotations

from typing import Final

# ---- The tables of a history in MySQL or MariaDB.

MIGRATIONS: Final = (
    # The tables of SQLite's newest schema (`sqlite/schema.py`). Texts are stored as UTF-8 and compared byte by byte.
    # MySQL can't roll back CREATE TABLE, so each statement can be repeated.
    (
        """CREATE TABLE IF NOT EXISTS execution (
            job VARBINARY(256) NOT NULL,
            grp BIGINT NOT NULL,
            attempt BIGINT NOT NULL,
            node VARBINARY(512) NOT NULL,
            state VARBINARY(32) NOT NULL,
            ended BIGINT,
            size BIGINT NOT NULL,
            record MEDIUMBLOB NOT NULL,
            PRIMARY KEY (job, grp DESC, attempt DESC, node),
            INDEX by_job_state (job, state, grp DESC, attempt DESC, node),
            INDEX by_job_node (job, node, state, grp DESC, attempt DESC),
            INDEX by_state (state, grp DESC, attempt DESC, node, job),
            INDEX by_node (node, state, grp DESC, attempt DESC, job),
            INDEX by_age (job, state, ended)
        ) ENGINE = InnoDB ROW_FORMAT = DYNAMIC""",
        """CREATE TABLE IF NOT EXISTS output (
            job VARBINARY(256) NOT NULL,
            grp BIGINT NOT NULL,
            attempt BIGINT NOT NULL,
            node VARBINARY(512) NOT NULL,
            start BIGINT NOT NULL,
            data MEDIUMBLOB NOT NULL,
            PRIMARY KEY (job, grp, attempt, node, start)
        ) ENGINE = InnoDB ROW_FORMAT = DYNAMIC""",
        """CREATE TABLE IF NOT EXISTS job (
            job VARBINARY(256) PRIMARY KEY, folded BIGINT NOT NULL
        ) ENGINE = InnoDB""",
        """CREATE TABLE IF NOT EXISTS day (
            date VARBINARY(10) PRIMARY KEY, success BIGINT NOT NULL, failed BIGINT NOT NULL
        ) ENGINE = InnoDB""",
        """CREATE TABLE IF NOT EXISTS figures (
            job VARBINARY(256) PRIMARY KEY, record MEDIUMBLOB NOT NULL
        ) ENGINE = InnoDB""",
    ),
)
"""Statements n update the schema from version n to n + 1. The table `dkron_history` holds the version."""

EXTERNAL_RUN: Final = """
    CREATE TABLE external_run (
        job VARBINARY(256) NOT NULL,
        grp BIGINT NOT NULL,
        attempt BIGINT NOT NULL,
        node VARBINARY(512) NOT NULL,
        id VARBINARY(512) NOT NULL,
        PRIMARY KEY (job, grp, attempt, node),
        INDEX by_id (id)
    ) ENGINE = InnoDB ROW_FORMAT = DYNAMIC
"""
"""Created where it is missing, like the view `runs`: see `ADDED` in `sqlite/schema.py`."""

ACT: Final = """
    CREATE TABLE act (
        id VARBINARY(64) PRIMARY KEY,
        who VARBINARY(1024) NOT NULL,
        action VARBINARY(32) NOT NULL,
        kind VARBINARY(32) NOT NULL,
        name VARBINARY(1024) NOT NULL,
        origin VARBINARY(1024) NOT NULL,
        record MEDIUMBLOB NOT NULL,
        INDEX by_name (name, id),
        INDEX by_who (who, id),
        INDEX by_action (action, id)
    ) ENGINE = InnoDB ROW_FORMAT = DYNAMIC
"""
"""Created where it is missing."""

VERSION_KEY: Final = "ALTER TABLE dkron_history ADD PRIMARY KEY (version)"
"""For tables that version 0.1.0 created."""

VERSION_KEY_HELD: Final = """
    SELECT 1 FROM information_schema.statistics
    WHERE table_schema = database() AND table_name = 'dkron_history' AND index_name = 'PRIMARY'
"""


# ---- The view `runs` in MySQL and MariaDB, for people's own queries.


def _text(column: str) -> str:
    """Return a column as text. The tables hold bytes."""
    return f"convert({column} USING utf8mb4)"


def _time(ns: str) -> str:
    """Return a time in UTC, whatever the zone of the session."""
    return f"TIMESTAMP '1970-01-01 00:00:00' + INTERVAL ({ns}) DIV 1000 MICROSECOND"


def _field(path: str) -> str:
    return f"json_unquote(json_extract({_text('e.record')}, '$.{path}'))"


def _number(path: str) -> str:
    return f"cast({_field(path)} AS SIGNED)"


def _same(piece: str) -> str:
    return " AND ".join(f"{piece}.{column} = e.{column}" for column in ("job", "grp", "attempt", "node"))


RUNS: Final = f"""
CREATE VIEW runs AS SELECT
    {_text("e.job")} AS job,
    concat(e.grp, '-', e.attempt, if(e.node = '', '', '-'), {_text("e.node")}) AS id,
    e.grp AS run_id,
    e.attempt AS attempt,
    {_text("e.node")} AS node,
    {_text("e.state")} AS state,
    e.job AS job_key,
    e.state AS state_key,
    coalesce({_field("origin.type")}, {_field("trigger")}, 'schedule') AS trigger_type,
    {_time("e.grp")} AS due,
    {_time(_number("started"))} AS started,
    {_time(_number("finished"))} AS finished,
    {_number("exit_code")} AS exit_code,
    if(e.attempt = 1 AND {_field("trigger")} IS NULL,
        greatest({_number("started")} - coalesce({_number("fire")}, e.grp), 0) / 1e9, NULL) AS delay,
    ({_number("finished")} - {_number("started")}) / 1e9 AS duration,
    coalesce({_field("reported")}, '') AS external_id,
    coalesce({_text("concat(coalesce(one.data, ''), last.data)")},
        {_text("convert(concat(coalesce(one.data, ''), last.data) USING latin1)")}) AS output
FROM execution AS e
LEFT JOIN output AS last ON {_same("last")}
    AND last.start = (SELECT max(p.start) FROM output AS p WHERE {_same("p")})
LEFT JOIN output AS one ON {_same("one")}
    AND one.start = (SELECT max(p.start) FROM output AS p WHERE {_same("p")} AND p.start < last.start)
"""
"""MySQL only reads the rows that it needs if the columns of a view have no subqueries. So `output` has the last two
pieces: at least 16 kB. `job_key` and `state_key` are indexed, because they are the tables' own columns."""
