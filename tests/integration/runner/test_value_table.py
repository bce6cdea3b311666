"""Every cell of the table of values, from the job's file through the planner and a real runner to a real receiver.

Each source in each place either arrives exactly, or is refused when the job is saved."""

import base64
import inspect
import itertools
import json
import random
import re
import sqlite3
from collections.abc import Callable, Sequence
from contextlib import closing
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import parse_qsl, unquote, urlsplit
from xml.etree import ElementTree as ET

import asyncmy
import asyncpg
import pytest

from dkronpy.core.model.runs.execution import ExecutionState
from dkronpy.core.options.option_places import find_places
from dkronpy.core.values.fields import SpecError
from dkronpy.core.values.places import TABLE, Place, Source
from dkronpy.storage.history.mysql.history import connect_options
from tests.support.executors import docker
from tests.support.executors.sshd import Sshd
from tests.support.hostile_values import hostile_values
from tests.support.outside.receiver import Receiver, receiver
from tests.support.servers import shared
from tests.support.storage.databases import MariaDb, Postgres, fresh
from tests.support.values import Given

SOURCES = {
    **dict.fromkeys(("parameter", "schedule", "run", "parent"), Source.INPUT),
    "cluster": Source.CLUSTER,
    "secret": Source.SECRET,
    "file": Source.FILE,
}
EVERY_SIGN = "".join(value for value in hostile_values(0) if "\r" not in value and "\n" not in value)
VALUES = [EVERY_SIGN, "Zk3/vQ+9p=", *random.Random(1).sample(hostile_values(60), 22), "a\r\nb", "", ".."]


@dataclass
class Bench:
    """What one test's jobs can reach. `output` is that of the latest run."""

    folder: Path
    site: Receiver
    output: str = ""


@dataclass(frozen=True)
class Probe:
    """`job` returns a job that has the placeholders in `place`, and `read` what has arrived for each of them."""

    place: Place
    job: Callable[[Bench, Sequence[str]], dict]
    read: Callable | None = None
    batch: int = 1
    """How many values one run takes. Starting a process is slow."""
    holds: Callable[[str, Source], bool] = lambda _value, _source: True
    """Whether the manual promises that the value arrives as one value."""
    values: Callable[[Bench], Sequence[str]] = lambda _: VALUES
    marks: Sequence = ()


# ---- Calls.


def call(url="/", body=None, type="", **headers):
    def job(bench, refs):
        def put(text):
            return text.replace("VALUE", refs[0])

        fields = {"url": put(url if "://" in url else f"{bench.site.url}{url}"), "method": "POST"}
        fields["url"] = fields["url"].replace("HOST", urlsplit(bench.site.url).netloc)
        fields["headers"] = {name: put(text) for name, text in headers.items()} | {"Content-Type": type or "text/plain"}
        return fields | ({"body": put(body)} if body else {})

    return job


def request(read):
    return lambda bench: [read(bench.site.requests.pop())]


def middle(items):
    """The value stands between two others, which it must leave alone."""
    first, value, last = items
    assert (first, last) == ("a", "z")
    return value


def values_of(query):
    return [value for _, value in parse_qsl(query, keep_blank_values=True)]


def password_of(received):
    """A login is sent as Latin-1 if it fits."""
    login = base64.b64decode(received.headers["Authorization"].split()[1]).removeprefix(b"app:")
    try:
        return login.decode()
    except UnicodeDecodeError:
        return login.decode("latin-1")


def reads_as_json(text):
    try:
        json.loads(text)
    except ValueError:
        return False
    return True


def is_trimmed(value, source):
    return source is Source.INPUT or value == value.strip()


def is_one_part(value, source):
    if source is Source.INPUT:
        return value not in ("", ".", "..")
    return value == value.strip() and not re.search(r"[/?%]|^\.{0,2}$", value)


def is_not_encoded(value, source):
    return is_trimmed(value, source) and (source is Source.INPUT or unquote(value) == value or "/" in value)


def fits_header(value, _source):
    return value == value.strip() and not re.search("[\r\n]", value)


def is_no_json(value, _source):
    return not reads_as_json(f"[{value}]") or not value.strip()


FORM = "application/x-www-form-urlencoded"
CALLS = {
    "host": Probe(
        Place.ADDRESS,
        call("http://VALUE/"),
        request(lambda got: got.headers["Host"]),
        values=lambda bench: [urlsplit(bench.site.url).netloc],
    ),
    "login": Probe(Place.URL_VALUE, call("http://app:VALUE@HOST/"), request(password_of), holds=is_trimmed),
    "query": Probe(
        Place.URL_VALUE,
        call("/?a=a&v=<VALUE>&z=z"),
        request(lambda got: middle(values_of(got.path.partition("?")[2]))[1:-1]),
        holds=is_trimmed,
    ),
    "path": Probe(
        Place.URL_PATH,
        call("/a/VALUE/z"),
        request(lambda got: unquote(middle(got.path[1:].split("/")))),
        holds=is_one_part,
    ),
    "header": Probe(Place.HEADER, call(Value="VALUE"), request(lambda got: got.headers["Value"]), holds=fits_header),
    "json_string": Probe(Place.JSON_STRING, call(body='["a", "VALUE", "z"]'), request(lambda got: middle(got.json))),
    "json_value": Probe(
        Place.JSON_VALUE,
        call(body='{"a": "a", "v": VALUE, "z": "z"}'),
        request(lambda got: middle(got.json.values())),
        holds=lambda value, _: not reads_as_json(value),
    ),
    "json_item": Probe(
        Place.JSON_ITEM, call(body='["a", VALUE, "z"]'), request(lambda got: middle(got.json)), holds=is_no_json
    ),
    "form": Probe(
        Place.FORM_VALUE, call(body="a=a&v=VALUE&z=z", type=FORM), request(lambda got: middle(values_of(got.text)))
    ),
    "xml": Probe(
        Place.XML, call(body="<a>VALUE</a>", type="text/xml"), request(lambda got: ET.fromstring(got.body).text or "")
    ),
    "xml_attribute": Probe(
        Place.XML, call(body="<a v='VALUE'/>", type="text/xml"), request(lambda got: ET.fromstring(got.body).get("v"))
    ),
    "cdata": Probe(
        Place.CDATA,
        call(body="<a><![CDATA[VALUE]]></a>", type="text/xml"),
        request(lambda got: ET.fromstring(got.body).text or ""),
        values=lambda _: [*VALUES, "a]]>b]]"],
    ),
    "plain": Probe(Place.TEXT, call(body="<VALUE>"), request(lambda got: got.text[1:-1])),
}


# ---- Commands. They print hex digits, because secrets are masked in the output.

OD = "od -An -v -tx1"


def print_variables(refs):
    words = " ".join(f'"$V{index}"' for index in range(len(refs)))
    return f"printf '%s\\0' {words} | {OD}"


def as_env(refs, text="VALUE"):
    return {f"V{index}": text.replace("VALUE", ref) for index, ref in enumerate(refs)}


def printed(bench):
    return bytes.fromhex(bench.output).decode().split("\0")[:-1]


URL = "postgres://app:VALUE@db1/app?a=a&password=VALUE&z=z"


def printed_passwords(bench):
    urls = [*map(urlsplit, printed(bench))]
    assert [(url.hostname, middle(values_of(url.query))) for url in urls] == [
        ("db1", unquote(u.password)) for u in urls
    ]
    return [unquote(url.password) for url in urls]


def shell(text):
    return lambda _, refs: {"command": print_variables(refs), "env": as_env(refs, text)}


def hosted(executor, **options):
    return {"executor": executor, "executor_config": options}


def over_ssh(**options):
    server = shared(Sshd)
    login = {"host": f"{server.user}@{server.address}", "key": str(server.key)}
    return hosted("ssh", **login | {"known_hosts": server.public(server.host_key)} | options)


def in_container(**options):
    return hosted("docker", image=docker.IMAGE, network="none", host=shared(docker.Docker).url, **options)


def container_words(text):
    def job(bench, refs):
        show = bench.folder / "show"
        show.write_text(f"#!/bin/sh\nprintf '%s\\0' \"$@\" | busybox {OD}\n")
        show.chmod(0o755)
        words = [text.replace("VALUE", ref) for ref in refs]
        return in_container(volumes=[f"{show}:/show"], command=["/show", *words])

    return job


def is_line(value, source):
    """A file is read as text, so its line breaks are those of Unix."""
    return source is not Source.FILE or "\r" not in value


SSH = [pytest.mark.needs("sshd")]
ALL = len(VALUES)
COMMANDS = {
    "env": Probe(Place.ENV, shell("VALUE"), printed, ALL, is_line),
    "env_url": Probe(
        Place.ENV_URL_VALUE,
        shell(URL),
        printed_passwords,
        ALL,
        lambda value, source: is_not_encoded(value, source) and is_line(value, source),
    ),
    "ssh_env": Probe(
        Place.TEXT, lambda _, refs: over_ssh(command=print_variables(refs), env=as_env(refs)), printed, ALL, marks=SSH
    ),
    "ssh_code": Probe(Place.SHELL_CODE, lambda _, refs: over_ssh(command=f"echo {refs[0]}"), marks=SSH),
    "docker_word": Probe(Place.TEXT, container_words("VALUE"), printed, ALL, marks=docker.needs_docker),
    "docker_url": Probe(
        Place.TEXT_URL_VALUE, container_words(URL), printed_passwords, ALL, is_not_encoded, marks=docker.needs_docker
    ),
    "docker_code": Probe(
        Place.SHELL_CODE,
        lambda _, refs: in_container(command=["sh", "-c", f"echo {refs[0]}"]),
        marks=docker.needs_docker,
    ),
    "docker_directory": Probe(
        Place.NAME,
        lambda _, refs: in_container(working_dir=f"/{'/'.join(refs)}", command=f"pwd | busybox {OD}", shell=True),
        lambda bench: bytes.fromhex(bench.output).decode().strip().split("/")[1:],
        ALL,
        values=lambda _: ["v1.10+a_b-c", "Zoë"],
        marks=docker.needs_docker,
    ),
}


# ---- Databases.


def insert_into(kind):
    """The table is read with the database's own driver, so nothing is masked."""
    table = fresh()

    async def query(bench, sql):
        if kind is Postgres:
            connection = await asyncpg.connect(url(bench))
            try:
                return await connection.fetch(sql)
            finally:
                await connection.close()
        if kind is MariaDb:
            return await query_mariadb(sql)
        with closing(sqlite3.connect(bench.folder / "db", autocommit=True)) as database:
            return database.execute(sql).fetchall()

    def url(bench):
        if kind is None:
            (bench.folder / "db").touch()
            return f"sqlite:{bench.folder}/db"
        return shared(kind).dsn("public" if kind is Postgres else "mysql")

    async def job(bench, refs):
        await query(bench, f"DROP TABLE IF EXISTS {table}")
        await query(bench, f"CREATE TABLE {table} (n INTEGER, v TEXT){' CHARSET utf8mb4' if kind is MariaDb else ''}")
        rows = ", ".join(f"({index}, '{ref}')" for index, ref in enumerate(refs))
        return hosted("sql", url=url(bench), statement=f"INSERT INTO {table} VALUES {rows}")

    async def read(bench):
        return [row[0] for row in await query(bench, f"SELECT v FROM {table} ORDER BY n")]

    return job, read


async def query_mariadb(sql, *arguments):
    connection = await asyncmy.connect(**connect_options(shared(MariaDb).dsn("mysql")) | {"autocommit": True})
    try:
        async with connection.cursor() as cursor:
            await cursor.execute(sql, arguments or None)
            return await cursor.fetchall()
    finally:
        connection.close()


PASSWORD = "Zk3/v?Q#9@p:+ %&="


async def log_in_to_mariadb(_, refs):
    await query_mariadb("CREATE USER IF NOT EXISTS app@'127.0.0.1' IDENTIFIED BY %s", PASSWORD)
    url = f"mysql://app:{refs[0]}@{shared(MariaDb).address}/information_schema"
    return hosted("sql", url=url, statement="SELECT current_user()")


DATABASES = {
    "sqlite": Probe(Place.SQL, *insert_into(None), ALL),
    "postgresql": Probe(Place.SQL, *insert_into(Postgres), ALL),
    "mariadb": Probe(Place.SQL, *insert_into(MariaDb), ALL),
    "mariadb-login": Probe(
        Place.TEXT_URL_VALUE,
        log_in_to_mariadb,
        lambda bench: [PASSWORD] if "app@" in bench.output else [],
        values=lambda _: [PASSWORD],
    ),
}
PROBES = CALLS | COMMANDS | DATABASES


# ---- The test.


async def settle(result):
    return await result if inspect.isawaitable(result) else result


def give(given, folder, source, value):
    """Add a value from that source, and return its placeholder."""
    name = f"N{next(_numbers)}"
    match source:
        case "run":
            given.description = value
            return "{{var: TRIGGER_DESCRIPTION}}"
        case "parent":
            given.returned = (given.returned or {}) | {name: value}
            return f"{{{{var: PARENT_DATA_{name}}}}}"
        case "secret":
            given.secrets[name.lower()] = value
            return f"{{{{secret: {name.lower()}}}}}"
        case "file":
            (folder / name).write_bytes(f"{value}\n".encode())
            return f"{{{{file: {folder / name}}}}}"
        case _:
            {"parameter": given.parameters, "schedule": given.schedule, "cluster": given.cluster}[source][name] = value
            return f"{{{{var: {name}}}}}"


_numbers = itertools.count()


async def save(probe, bench, source, values):
    given = Given(secrets={"key": "hunter22"})  # Some values name it.
    refs = [give(given, bench.folder, source, value) for value in values]
    job = given.save(await settle(probe.job(bench, refs)))
    found = {place for _, _, place in find_places(job.executor, job.executor_config)}
    assert found == {probe.place}, "the probe tests another place than it says"
    return given.dispatch(job)


async def run(agent, bench, dispatch):
    await agent.runner.start([dispatch])
    ended = await agent.end(dispatch.key, within=60)
    bench.output = agent.output(dispatch.key).decode()
    return ended.state is ExecutionState.SUCCESS


def test_no_cell_is_left_out():
    assert {probe.place for probe in PROBES.values()} == set(TABLE) == set(Place)
    assert all(set(row) == set(Source) == set(SOURCES.values()) for row in TABLE.values())


@pytest.mark.parametrize("probe", [pytest.param(probe, id=name, marks=probe.marks) for name, probe in PROBES.items()])
async def test_a_value_arrives_as_it_is_or_the_job_is_refused(agent, tmp_path, probe):
    with receiver() as site:
        bench = Bench(tmp_path, site)
        for source, column in SOURCES.items():
            if TABLE[probe.place][column].refusal:
                with pytest.raises(SpecError, match=r"executor_config\.\w+: \{\{"):
                    await save(probe, bench, source, ["a"])
                continue
            values = [value for value in probe.values(bench) if probe.holds(value, column)]
            assert values
            size = probe.batch
            if source == "run" and size > 1:  # A run has one description.
                values, size = values[:1], 1
            for batch in itertools.batched(values, size, strict=False):
                assert await run(agent, bench, await save(probe, bench, source, batch)), (source, batch, bench.output)
                assert await settle(probe.read(bench)) == [*batch], source


@pytest.mark.parametrize(
    ("probe", "value", "why"),
    [
        *((CALLS["path"], value, "change the path") for value in ("", ".", "..")),
        *((CALLS["header"], value, "no header can carry") for value in ("a\r\nX-Evil: 1", " a", "a\x01")),
        *((CALLS[name], "a\x01", "XML can't carry") for name in ("xml", "cdata")),
        pytest.param(COMMANDS["docker_directory"], "a/../b", "one word", marks=docker.needs_docker),
    ],
)
async def test_an_input_that_a_place_can_not_hold_fails_the_run(agent, tmp_path, probe, value, why):
    with receiver() as site:
        bench = Bench(tmp_path, site)
        assert not await run(agent, bench, await save(probe, bench, "parameter", [value]))
        assert why in bench.output
        assert not site.requests


@pytest.mark.parametrize("source", ["secret", "file"])
@pytest.mark.parametrize("stored", ["Zk3vQ9pL/c8d+Ef", "Zk3vQ9pL%2Fc8d%2BEf"])
async def test_a_password_in_a_url_is_encoded_once_and_masked(agent, tmp_path, source, stored):
    given = Given()
    env = {"PASSWORD": give(given, tmp_path, source, stored), "URL": "postgres://app:$PASSWORD@db1/app"}
    command = 'echo "$URL"; [ "$URL" = postgres://app:Zk3vQ9pL%2Fc8d%2BEf@db1/app ] && echo Zk3vQ9pL/c8d+Ef'
    bench = Bench(tmp_path, Receiver())
    assert await run(agent, bench, given.dispatch(given.save({"command": command, "env": env})))
    assert bench.output == "postgres://app:***@db1/app\n***\n"
