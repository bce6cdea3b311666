"""Variables in statements on real databases."""

import json

from dkronpy.executors import Context
from dkronpy.executors.sql.executor import Sql, SqlOptions
from tests.integration.executors.test_sql import url  # noqa: F401
from tests.support.hostile_values import hostile_values


async def query(url, statement, output, types=(), **variables):  # noqa: F811
    output.readouterr()
    options = SqlOptions(url=url, statement=statement, format="json")
    await Sql(options, Context("job", "1-1-node", "node", {}, variables=variables, types=dict(types))).run()
    return [json.loads(line) for line in output.readouterr().out.split(b"\n") if line[:1] == b"{"]


async def test_the_database_gets_exactly_the_value(url, capsysbinary):  # noqa: F811
    charset = " CHARSET utf8mb4" if url.startswith(("mysql", "mariadb")) else ""
    await query(url, f"CREATE TABLE note (id INTEGER, a TEXT, b TEXT){charset}", capsysbinary)
    values = hostile_values(40)
    for number, value in enumerate(values):
        statement = "INSERT INTO note /* it's 100% {{var: N}} */ VALUES ({{var: N}}, {{var: V}}, '{{var: V}}')"
        await query(url, statement, capsysbinary, N=str(number), V=value)
    rows = await query(url, "SELECT a, b FROM note ORDER BY id", capsysbinary)
    assert rows == [{"a": value, "b": value} for value in values]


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
