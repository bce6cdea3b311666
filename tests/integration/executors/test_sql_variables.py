"""Variables in statements on real databases."""

import json
import re
from datetime import UTC, datetime, timedelta

import pytest

from dkronpy.executors import Context, Failed
from dkronpy.executors.sql.executor import Sql, SqlOptions
from tests.integration.executors.test_sql import DATABASES, MYSQL, POSTGRESQL, SQLITE, cases, url  # noqa: F401
from tests.support.hostile_values import hostile_values


async def query(url, statement, output, types=(), secrets=(), **variables):  # noqa: F811
    output.readouterr()
    options = SqlOptions(url=url, statement=statement, format="json")
    context = Context("job", "1-1-node", "node", {}, variables=variables, types=dict(types), secrets=dict(secrets))
    await Sql(options, context).run()
    return [json.loads(line) for line in output.readouterr().out.split(b"\n") if line[:1] == b"{"]


async def test_the_database_gets_exactly_the_value(url, capsysbinary):  # noqa: F811
    charset = " CHARSET utf8mb4" if url.startswith(("mysql", "mariadb")) else ""
    await query(url, f"CREATE TABLE note (id INTEGER, a TEXT, b TEXT, c TEXT, d TEXT){charset}", capsysbinary)
    values = hostile_values(40)
    for number, value in enumerate(values):
        items = "{{var: N}}, {{var: V}}, '{{var: V}}', 'it''s {{var: V}}!', '{{secret: s}}'"
        statement = "INSERT INTO note /* it's 100% {{var: N}} */ VALUES (" + items + ")"
        await query(url, statement, capsysbinary, secrets={"s": value}, N=str(number), V=value)
    rows = await query(url, "SELECT a, b, c, d FROM note ORDER BY id", capsysbinary)
    assert rows == [{"a": value, "b": value, "c": f"it's {value}!", "d": value} for value in values]


async def test_a_variable_compares_as_what_stands_beside_it(url, capsysbinary):  # noqa: F811
    statement = (
        "SELECT name FROM person WHERE name = {{var: NAME}} OR id + 0 > {{var: ID}} AND current_date > {{var: DAY}} "
        "ORDER BY id"
    )
    rows = await query(url, statement, capsysbinary, NAME="Ada", ID="2", DAY="2020-01-31")
    assert rows == [{"name": "Ada"}, {"name": "Zoë"}]
    assert await query(url, statement, capsysbinary, NAME="0", ID="10", DAY="2020-01-31") == []


async def test_a_declared_type_is_the_type_in_the_database(url, capsysbinary):  # noqa: F811
    statement = "SELECT id FROM person WHERE NOT {{var: DRY}} AND id + 0 > {{var: X}} ORDER BY id LIMIT {{var: N}}"
    types = {"DRY": "boolean", "N": "integer", "X": "number"}
    assert await query(url, statement, capsysbinary, types, DRY="true", N="01", X=".5") == []
    assert await query(url, statement, capsysbinary, types, DRY="false", N="01", X="1.50") == [{"id": 2}]


VALUES = {
    "DAYS": ("100", "integer"),
    "FEW": ("30", "integer"),
    "HUGE": ("5000000000", "integer"),
    "MUCH": ("100.5", "number"),
    "LITTLE": ("30.5", "number"),
    "DAY": ("2020-01-31", "date"),
    "NOTHING": ("", "null"),
    "LIST": ("[1,2]", "json"),
    "WORD": ("d", "string"),
    "SIGN": ("_", "string"),
    "QUOTE": ('a","b":"c', "string"),
    "TEXT_DAYS": ("100", "string"),
    "TEXT_DAY": ("2020-01-31", ""),
    "MOMENT": ("2020-01-31T10:00:00Z", ""),
    "AGE": ("100 days", "string"),
    "PARENT_DATA_ID": ("2", "string"),
}


async def evaluate(url, statement, output):  # noqa: F811
    """Return the values in the rows of a statement in which `<NAME>` stands for a variable of `VALUES`."""
    statement = re.sub(r"<([A-Z_]+)>", r"{{var: \1}}", statement)
    types = {name: type for name, (_, type) in VALUES.items()}
    rows = await query(url, statement, output, types, **{name: text for name, (text, _) in VALUES.items()})
    return [value for row in rows for value in row.values()]


async def create_log(url, output):  # noqa: F811
    """Create a table with rows that are 1, 50 and 200 days old."""
    times = ((age, datetime.now(UTC) - timedelta(days=age)) for age in (1, 50, 200))
    rows = ", ".join(f"({age}, '{time:%F}', '{time:%F %T}')" for age, time in times)
    await query(url, "CREATE TABLE log (age INTEGER, day DATE, at TIMESTAMP NULL)", output)
    await query(url, f"INSERT INTO log VALUES {rows}", output)


SERVERS = (*POSTGRESQL, *MYSQL)
TRUE_CONDITIONS = (
    (SERVERS, "greatest(<DAYS>, <FEW>) = 100 AND greatest(<MUCH>, <LITTLE>) = 100.5"),
    (SQLITE, "max(<DAYS>, <FEW>) = 100 AND max(<MUCH>, <LITTLE>) = 100.5"),
    (DATABASES, "<DAYS> > <FEW> AND <HUGE> + 1 = 5000000001 AND <NOTHING> IS NULL AND <WORD> IS NOT NULL"),
    (DATABASES, "id + 0 < <PARENT_DATA_ID> AND NOT id + 1 < <PARENT_DATA_ID>"),
    (DATABASES, "date '<DAY>' = '2020-01-31' AND DATE <DAY> < current_date"),
    (DATABASES, "timestamp '<DAY> 10:00:00' = '2020-01-31 10:00:00' AND current_timestamp > '<DAY> 10:00:00'"),
    (DATABASES, "name LIKE '%<WORD>%' AND name NOT LIKE '%<SIGN>%' AND lower(name) NOT LIKE lower('A<SIGN>a')"),
    (DATABASES, "'a_b' LIKE '_<SIGN>_' AND 'a_%' LIKE 'a<SIGN>!%' ESCAPE '!' AND 'ab' NOT LIKE 'a<SIGN>' ESCAPE '!'"),
    (DATABASES, "(name LIKE '%<NOTHING>%') IS NULL AND 'a<NOTHING>' = 'a'"),
    (DATABASES, r"""replace('{"a": "<QUOTE>"}', '"', '') = replace('{a: a/,/b/:/c}', '/', substr('\\', 1, 1))"""),
    (SERVERS, "name LIKE concat('%', <WORD>, '%')"),
    ((*POSTGRESQL, *SQLITE), "name LIKE '%' || <WORD> || '%'"),
    (MYSQL, "id = <FEW> || id = 1"),
    (MYSQL, "<DAY> + INTERVAL 1 DAY = '2020-02-01'"),
    (POSTGRESQL, "<DAY> + interval '1 day' = '2020-02-01' AND <DAY> + 1 = '2020-02-01'"),
    (POSTGRESQL, "<TEXT_DAY> + interval '1 day' = date '2020-02-01' AND date_trunc('year', <DAY>) < now()"),
    (POSTGRESQL, "<MOMENT> - interval '1 day' < now()"),
    (POSTGRESQL, "current_date - <TEXT_DAYS> IS NOT NULL AND (current_date < current_date - <NOTHING>) IS NULL"),
    (POSTGRESQL, "name <> <DAYS> AND name <> <DAY> AND greatest(<DAYS>, <FEW>) = 100"),
    (POSTGRESQL, "<FEW>::interval = interval '30 seconds' AND <LIST> ->> 1 = '2'"),
)


@pytest.mark.parametrize(("url", "condition"), cases(*TRUE_CONDITIONS), indirect=["url"])
async def test_a_condition_holds(url, condition, capsysbinary):  # noqa: F811
    assert await evaluate(url, f"SELECT id FROM person WHERE id = 1 AND ({condition})", capsysbinary) == [1]


HUNDRED_DAYS_AGO = (
    "current_date - <DAYS>",
    "current_date - <TEXT_DAYS>",
    "current_timestamp - interval '<DAYS> days'",
    "current_timestamp - INTERVAL <DAYS> DAY",
    "current_timestamp - interval '<DAYS>' day",
)
ONLY_ON_SQLITE = ("date('now') - <DAYS>",)
ONLY_ON_POSTGRESQL = (
    "now() - interval '<AGE>'",
    "now() - <AGE>",
    "now() - <AGE>::interval",
    "now() - '<DAYS> days'::interval",
    "now() - '<DAYS> days'",
    "now() - <DAYS> * interval '1 day'",
    "now() - (<DAYS> || ' days')::interval",
    "now() - make_interval(days => <DAYS>)",
)


async def test_the_usual_ways_to_write_a_time_work_or_get_advice_that_does(url, capsysbinary):  # noqa: F811
    await create_log(url, capsysbinary)
    is_postgresql = url.startswith("postgres")
    for time in HUNDRED_DAYS_AGO + (ONLY_ON_POSTGRESQL if is_postgresql else ONLY_ON_SQLITE * url.startswith("sqlite")):
        if (refusal := refuse(url, f"SELECT {time}")) and not is_postgresql:
            time = refusal.partition("write the time as in ")[2]
        for column in ("day", "at"):
            assert await evaluate(url, f"SELECT age FROM log WHERE {column} < {time}", capsysbinary) == [200], time


@pytest.mark.parametrize("url", [*SQLITE, *MYSQL], indirect=True)
async def test_the_advice_for_an_interval_without_a_unit(url, capsysbinary):  # noqa: F811
    await create_log(url, capsysbinary)
    refusal = refuse(url, "SELECT current_timestamp - interval '<AGE>'")
    time = refusal.partition("make it a number of days, and write the time as in ")[2].replace("AGE", "DAYS")
    assert await evaluate(url, f"SELECT age FROM log WHERE at < {time}", capsysbinary) == [200]


@pytest.mark.parametrize("url", POSTGRESQL, indirect=True)
async def test_a_number_of_days_is_not_taken_for_seconds(url, capsysbinary):  # noqa: F811
    await create_log(url, capsysbinary)
    with pytest.raises(Failed, match="operator does not exist"):
        await evaluate(url, "DELETE FROM log WHERE at + <DAYS> < now()", capsysbinary)


def refuse(url, statement):  # noqa: F811
    """Return why a job with this statement is not saved, or ""."""
    try:
        SqlOptions(url=url, statement=re.sub(r"<([A-Z_]+)>", r"{{var: \1}}", statement))
    except ValueError as error:
        return str(error)
    return ""


DELETE = "DELETE FROM person WHERE"
BODY = f"BEGIN {DELETE} strpos(name, word) > 0; END"
PROCEDURE = f"CREATE PROCEDURE my_procedure(word text) LANGUAGE plpgsql AS $$ {BODY} $$"
ADVICE = (
    # The databases, the refused statement, the advice, and the statements that follow it.
    (
        MYSQL,
        f"{DELETE} name LIKE '%' || <WORD> || '%'",
        "write concat(A, B) for A || B",
        [f"{DELETE} name LIKE concat(concat('%', <WORD>), '%')"],
    ),
    (MYSQL, f"{DELETE} id = 1 || <NOTHING>", "OR if that is meant", [f"{DELETE} id = 1 OR <NOTHING>"]),
    (DATABASES, f'{DELETE} name = "A<WORD>a"', "'…' around a text", [f"{DELETE} name = 'A<WORD>a'"]),
    (DATABASES, f'{DELETE} "<WORD>" = 1', "write the name itself", [f"{DELETE} id = 1"]),
    (DATABASES, "DELETE FROM <WORD> WHERE id = 1", "write the name itself", [f"{DELETE} id = 1"]),
    (DATABASES, "DELETE FROM person_<DAY> WHERE id = 1", "write the name itself", [f"{DELETE} id = 1"]),
    (POSTGRESQL, f"{DELETE} name = E'\\x41<WORD>a'", "remove the prefix", [f"{DELETE} name = 'A<WORD>a'"]),
    (MYSQL, f"{DELETE} name = N'A<WORD>a'", "remove the prefix", [f"{DELETE} name = 'A<WORD>a'"]),
    (
        POSTGRESQL,
        DELETE + " id + 29 = ANY('{<TEXT_DAYS>, 30}')",
        "write ARRAY[{{var: TEXT_DAYS}}], with any other items",
        [f"{DELETE} id + 29 = ANY(ARRAY[<TEXT_DAYS>, 30])"],
    ),
    *(
        (POSTGRESQL, statement, "write CALL my_procedure({{var: WORD}})", [PROCEDURE, "CALL my_procedure(<WORD>)"])
        for statement in (
            f"DO $$ BEGIN {DELETE} strpos(name, <WORD>) > 0; END $$",
            f"DO 'BEGIN {DELETE} strpos(name, ''<WORD>'') > 0; END'",
        )
    ),
    (
        MYSQL,
        f"EXECUTE IMMEDIATE '{DELETE} instr(name, ''<WORD>'')'",
        "write CALL my_procedure({{var: WORD}})",
        [f"CREATE PROCEDURE my_procedure(word text) {DELETE} instr(name, word)", "CALL my_procedure(<WORD>)"],
    ),
)


@pytest.mark.parametrize(("url", "refused", "advice", "followed"), cases(*ADVICE), indirect=["url"])
async def test_following_the_advice_deletes_only_the_row_that_is_meant(url, refused, advice, followed, capsysbinary):  # noqa: F811
    assert advice in refuse(url, refused)
    for statement in followed:
        await evaluate(url, statement, capsysbinary)
    assert await evaluate(url, "SELECT id FROM person ORDER BY id", capsysbinary) == [2, 3]


@pytest.mark.parametrize("url", POSTGRESQL, indirect=True)
async def test_the_advice_for_a_statement_without_parameters(url, capsysbinary):  # noqa: F811
    assert "write CALL my_procedure({{var: WORD}})" in refuse(url, "COMMENT ON TABLE person IS '<WORD>'")
    body = "BEGIN EXECUTE format('COMMENT ON TABLE person IS %L', word); END"
    await evaluate(url, f"CREATE PROCEDURE my_procedure(word text) LANGUAGE plpgsql AS $$ {body} $$", capsysbinary)
    await evaluate(url, "CALL my_procedure(<WORD>)", capsysbinary)
    assert await evaluate(url, "SELECT obj_description('person'::regclass)", capsysbinary) == ["d"]


@pytest.mark.parametrize("url", POSTGRESQL, indirect=True)
async def test_a_secret_arrives_where_nothing_can_be_bound(url, capsysbinary):  # noqa: F811
    secrets = {"s": "it's a \\ {{var: X}}", "table": "person"}
    comment = "COMMENT ON TABLE {{secret: table}} IS '{{secret: s}}'"
    for statement in (comment, comment.replace("IS '", "IS E'"), f"DO $a$ BEGIN {comment}; END $a$"):
        await query(url, "COMMENT ON TABLE person IS NULL", capsysbinary)
        await query(url, statement, capsysbinary, secrets=secrets)
        assert await evaluate(url, "SELECT obj_description('person'::regclass)", capsysbinary) == [secrets["s"]]


async def test_a_text_with_digits_is_ordered_as_a_number(url, capsysbinary):  # noqa: F811
    for value, type in (("2.50", ""), ("003", ""), ("3", "string"), ("2.5", "string")):
        for condition in ("id + 0.5 <= <V>", "<V> > id + 0.0", "id + 0.5 BETWEEN <N> AND <V>"):
            statement = re.sub(r"<(\w)>", r"{{var: \1}}", f"SELECT id FROM person WHERE {condition} ORDER BY id")
            assert await query(url, statement, capsysbinary, {"V": type}, V=value, N="0.0") == [{"id": 1}, {"id": 2}]


async def test_a_list_is_the_items_of_in(url, capsysbinary):  # noqa: F811
    for condition, value, type, ids in (
        ("id NOT IN (<V>)", "[1,3]", "json", [2]),
        ("id in ( <V> )", "[1, 3]", "", [1, 3]),
        ("id IN (<N>, <V>) AND id > <N> - 2", "[1]", "json", [1, 2]),
        ("name IN ('<V>')", '["Ada","it\'s, ?"]', "json", [1]),
        ("name IN ('<V>')", "Ada,Zoë", "string", []),
        ("id IN (<V>)", "3", "", [3]),
    ):
        statement = re.sub(r"<(\w)>", r"{{var: \1}}", f"SELECT id FROM person WHERE {condition} ORDER BY id")
        rows = await query(url, statement, capsysbinary, {"V": type}, V=value, N="2")
        assert [row["id"] for row in rows] == ids, condition


async def test_what_is_no_list_of_values_deletes_nothing(url, capsysbinary):  # noqa: F811
    for value in ("1,3", "1 3", "1\n3", "", "[]", "[[1]]", "[1,null]", '{"a":1}'):
        with pytest.raises(Failed, match=r"IN \(…\).*: give it"):
            await query(url, DELETE + " id NOT IN ({{var: V}})", capsysbinary, {"V": "json" * ("{" in value)}, V=value)
    assert await evaluate(url, "SELECT id FROM person ORDER BY id", capsysbinary) == [1, 2, 3]


@pytest.mark.parametrize("url", [*SQLITE, *MYSQL], indirect=True)
async def test_the_advice_for_true_as_a_text(url, capsysbinary):  # noqa: F811
    await query(url, "CREATE TABLE flag (word TEXT, truth BOOLEAN)", capsysbinary)
    await query(
        url, "INSERT INTO flag VALUES ({{var: A}}, true), ({{var: B}}, false)", capsysbinary, A="true", B="false"
    )
    for value in ("true", "false"):
        with pytest.raises(Failed) as failure:
            await query(url, "DELETE FROM flag WHERE truth = {{var: V}}", capsysbinary, V=value)
        advice = re.search("write (.+) for a boolean, or (.+) for a text", str(failure.value))
        for condition in (f"truth = {advice[1]}", f"word = {advice[2]}"):
            assert await query(url, f"SELECT word FROM flag WHERE {condition}", capsysbinary, V=value) == [
                {"word": value}
            ]


async def test_json_has_each_of_the_columns_with_one_name(url, capsysbinary):  # noqa: F811
    statement = "SELECT a.id, b.id, 7 AS id_2 FROM person a JOIN person b ON b.id = 3 WHERE a.id = 1"
    assert await query(url, statement, capsysbinary) == [{"id": 1, "id_3": 3, "id_2": 7}]
