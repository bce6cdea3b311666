"""Conditions on results, and how rows are written."""

from datetime import UTC, date, datetime, timedelta
from decimal import Decimal

import pytest

from dkronpy.executors import Context, Failed, found
from dkronpy.executors.sql import executor
from dkronpy.executors.sql.executor import ROW_FORMATTERS, FailConditionCheck, Sql, SqlOptions, parse_condition

ROWS = [
    (1, "a", None, b"\x00\xff", Decimal("1.50")),
    (20, 'two\nlines, "x"', True, None, None),
]
COLUMNS = ["id", "name", "ok", "data", "price"]


@pytest.mark.parametrize(
    ("condition", "value", "met"),
    [
        ("n > 5", 6, True),
        ("n > 5", 5, False),
        (" n \n>  5 ", 6, True),
        ("n>=5", Decimal("5.0"), True),
        ("n = 5", "5", True),
        ("n <> 5", 5.0, False),
        ("count(*) < 1e3", 7, True),
        ("n = 5", None, False),
        ("n != 5", None, True),
        ("n <> null", 0, True),
        ("n > '900'", 1000, True),
        ("n = TRUE", 1, True),
        ("n = true", "true", True),
        ("n = in progress", "in progress", True),
        ("n > 'a'", "b", True),
        ("n > 2026-01-01T10:00", datetime(2026, 1, 1, 11, tzinfo=UTC), True),
        ("n > 2026-01-01T12:00+02:00", datetime(2026, 1, 1, 11, tzinfo=UTC), True),
        ("n = 2026-01-01", date(2026, 1, 1), True),
        ("n = null", None, True),
        ("n != NULL", None, False),
        ("n != NULL", 0, True),
        ("n == open", "open", True),
        ("n = '5'", 5, True),
        ("n = 'a b'", "a b", True),
        ("n = true", True, True),
        ("n < 2026-01-02", datetime(2026, 1, 1, tzinfo=UTC), True),
    ],
)
def test_conditions(condition, value, met):
    assert parse_condition(condition).is_met_by(value) is met


@pytest.mark.parametrize(
    ("condition", "value", "message"),
    [
        ("n > 5", "many", "'many'.* 5"),
        ("n < 100", None, "NULL.* 100.*coalesce"),
        ("n > '5,000'", 20000, "'20000'.* 5,000"),
        ("n = five", 5, "'5'.* five"),
        ("n < 'yesterday'", date(2026, 1, 1), "'2026-01-01'.* yesterday"),
        ("n > '2:00:00'", timedelta(hours=10), "'10:00:00'.* 2:00:00"),
    ],
)
def test_values_that_can_not_be_compared_fail_the_run(condition, value, message):
    with pytest.raises(Failed, match=f"fail_if: n is {message}"):
        parse_condition(condition).is_met_by(value)


def test_any_row_can_meet_a_condition():
    check = FailConditionCheck("ID > 5", COLUMNS)
    check.scan(ROWS)
    assert check.find_problem(2) == "fail_if: ID is 20"
    assert FailConditionCheck("id > 50", COLUMNS).find_problem(2) == ""


def test_the_number_of_rows():
    assert FailConditionCheck("rows > 0", COLUMNS).find_problem(2) == "fail_if: rows is 2"
    assert FailConditionCheck("rows = 0", COLUMNS).find_problem(2) == ""


def test_a_column_that_is_missing():
    with pytest.raises(Failed, match=r"column total.*id, name"):
        FailConditionCheck("total > 5", COLUMNS)


@pytest.mark.parametrize(
    ("option", "value", "message"),
    [
        ("fail_if", "rows", "'rows' is not a condition"),
        ("fail_if", "n => 5", "not a condition"),
        ("fail_if", "n > null", "is not a number"),
        ("fail_if", "rows > 5,000", "'5,000' is not a number: write one such as 5000"),
        ("fail_if", "rows > 5k", "is not a number"),
        ("fail_if", "rows > '5'", "is not a number"),
        ("fail_if", "n = 5,000", "in quotes"),
        ("fail_if", "n > other", "in quotes"),
        ("fail_if", "n > 1 and m < 2", "in quotes"),
        ("fail_if", "n = a or b", "in quotes"),
        ("fail_if", "n = 'a' or n = 'b'", "in quotes"),
        ("url", "oracle://me:pw@db/x", "'oracle'"),
        ("limit", "0", "must be at least 1"),
        ("format", "xml", "'xml'"),
    ],
)
def test_wrong_options(option, value, message):
    config = {"url": "sqlite:x", "statement": "SELECT 1", option: value}
    ((field, text),) = found.read("sql", Sql, config)[1]
    assert field == f"executor_config.{option}"
    assert message in text
    assert "pw" not in text


async def test_a_missing_driver(monkeypatch):
    monkeypatch.setitem(executor._DRIVER_PACKAGES, "postgresql", "no_such_module")
    options = SqlOptions(url="postgresql://db1/shop", statement="SELECT 1")
    with pytest.raises(Failed, match=r"pip install 'dkronpy\[postgresql\]'"):
        await Sql(options, Context("job", "1-1-node", "node", {})).run()


def written(format, rows=ROWS):
    return ROW_FORMATTERS[format](COLUMNS).write(rows)


def test_a_table():
    assert written("table") == (
        "id  name               ok  data    price\n"
        "--  ---------------  ----  ------  -----\n"
        " 1  a                NULL  0x00ff   1.50\n"
        '20  two\\nlines, "x"  true  NULL     NULL\n'
    )


def test_csv():
    assert written("csv") == 'id,name,ok,data,price\n1,a,,0x00ff,1.50\n20,"two\nlines, ""x""",true,,\n'


def test_csv_has_no_formulas_but_keeps_numbers():
    text = ROW_FORMATTERS["csv"](["=a", "b", "c", "d", "e"]).write([("=1+1", "x;@SUM(A1)", -5, "-1.5", "-1+A1")])
    assert text == "'=a,b,c,d,e\n'=1+1,x;'@SUM(A1),-5,-1.5,'-1+A1\n"


def test_json():
    assert written("json") == (
        '{"id":1,"name":"a","ok":null,"data":"0x00ff","price":1.50}\n'
        '{"id":20,"name":"two\\nlines, \\"x\\"","ok":true,"data":null,"price":null}\n'
    )


def test_json_has_no_nan():
    row = (float("nan"), Decimal("NaN"), Decimal("1E+3"), [1], datetime(2026, 1, 1, tzinfo=UTC))
    assert written("json", [row]) == ('{"id":null,"name":"NaN","ok":1E+3,"data":[1],"price":"2026-01-01T00:00:00Z"}\n')


def test_no_rows():
    assert written("csv", []) == "id,name,ok,data,price\n"
    assert written("json", []) == ""
    assert written("table", []).startswith("id  name  ok  data  price\n--")


@pytest.mark.parametrize(
    "condition", ["a LIKE ? || '%'", "a LIKE '%' || lower(?)", "? || '-x' = a", "a = b || ?", "a = ? || b", "a = ?||?"]
)
def test_mysql_refuses_pipes_that_join_texts(condition):
    statement = f"DELETE FROM t WHERE {condition}".replace("?", "{{var: A}}")
    SqlOptions(url="postgresql://db/a", statement=statement)
    with pytest.raises(ValueError, match="concat"):
        SqlOptions(url="mysql://db/a", statement=statement)


@pytest.mark.parametrize("condition", ["a = ? || b = 1", "a = ? || (b)", "a = ? || t.b IS NULL", "a = ? AND b = '||'"])
def test_mysql_takes_pipes_between_conditions(condition):
    options = SqlOptions(url="mysql://db/a", statement=f"DELETE FROM t WHERE {condition}".replace("?", "{{var: A}}"))
    assert options.split_statement().render() == f"DELETE FROM t WHERE {condition}"
