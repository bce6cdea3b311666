"""Implements `dkron import boltdb|dkron|etcd|…`, which import jobs and executions from the original Dkron scheduler."""

import os
from argparse import ArgumentParser, Namespace
from collections.abc import Callable
from pathlib import Path
from typing import TYPE_CHECKING, Final

from dkronpy.console.context import CommandContext, ExitCode
from dkronpy.console.parser import CommandParser
from dkronpy.console.terminal import ProgressLine
from dkronpy.core.values.units import TimeNs
from dkronpy.features.migration.commands.import_jobs import IMPORT_HELP_DETAILS, import_jobs

if TYPE_CHECKING:
    from dkronpy.features.migration.importer.dump import DkronDump
    from dkronpy.features.migration.importer.imported_job import ImportedJob

_HELP_DETAILS: Final = f"""{IMPORT_HELP_DETAILS}

The other Dkron is only read and keeps running its jobs: use --shadow, stop it,
or run `dkron pause` here first."""
_SOURCES_HELP: Final = """\
URL is the API of a Dkron of any version. DIR is the data directory of a stopped
server of Dkron 2 to 4, or the folder raft in it. FILE is a backup: the JSON
response of GET /v1/jobs. If the URL requires a token, set DKRON_SOURCE_TOKENS
to URL=TOKEN."""
_STORE_LABELS: Final = {
    "etcd": "etcd 3 (its backend etcdv3)",
    "etcd2": "etcd 2, or etcd 3 with --enable-v2",
    "consul": "Consul",
    "zookeeper": "ZooKeeper",
    "redis": "Redis",
    "dynamodb": "DynamoDB",
}
_EXAMPLE_PORTS: Final = {"consul": 8500, "zookeeper": 2181, "redis": 6379, "dynamodb": 8000}


def add_commands(group: CommandParser) -> list[CommandParser]:
    boltdb = group.add_command("boltdb", import_boltdb, "import the database file of a Dkron 1.x")
    boltdb.details = _HELP_DETAILS
    boltdb.examples = ["dkron import boltdb /var/lib/dkron/dkron.db --dry-run"]
    boltdb.add_argument("file", metavar="FILE", type=Path)
    _add_keyspace(boltdb)
    server = group.add_command("dkron", import_dkron, "import from a running Dkron, its data directory or its backup")
    server.details = f"{_HELP_DETAILS}\n\n{_SOURCES_HELP}"
    server.examples = [
        "dkron import dkron http://old:8080 --dry-run",
        "dkron import dkron /var/lib/dkron",
        "dkron import dkron jobs.json --executions runs.json",
    ]
    server.add_argument("source", metavar="URL|DIR|FILE")
    server.add_argument(
        "--executions",
        metavar="FILE",
        type=Path,
        help='the executions that belong to a file of jobs: {"job": [execution, …]}',
    )
    return [boltdb, server, *(_add_store_command(group, kind, name) for kind, name in _STORE_LABELS.items())]


def _add_store_command(group: CommandParser, kind: str, name: str) -> CommandParser:
    command = group.add_command(kind, import_store, f"import the keys of a Dkron 1.x from {name}")
    command.details = f"{_HELP_DETAILS}\n\nSet DKRON_BACKEND_PASSWORD to the password, or to Consul's token."
    command.examples = [f"dkron import {kind} 10.0.0.9:{_EXAMPLE_PORTS.get(kind, 2379)} --dry-run"]
    command.set_defaults(kind=kind)
    endpoint = "HOST:PORT, or URL" if kind != "dynamodb" else "REGION, or URL"
    command.add_argument("machines", metavar="MACHINE", nargs="+", help=f"{endpoint}; several for etcd and ZooKeeper")
    command.add_argument("--username", default="", metavar="NAME", help="the store's user, if it has users")
    _add_keyspace(command)
    return command


def _add_keyspace(command: ArgumentParser) -> None:
    command.add_argument("--keyspace", default="dkron", help="the keyspace of that Dkron (default: %(default)s)")


def import_boltdb(context: CommandContext, arguments: Namespace) -> ExitCode:
    from dkronpy.features.migration.sources.dkron.readers import read_boltdb

    return _import_dump(context, arguments, lambda: read_boltdb(arguments.file, arguments.keyspace))


def import_store(context: CommandContext, arguments: Namespace) -> ExitCode:
    from dkronpy.features.migration.sources.dkron.stores import DkronStoreAccess, read_store

    password = os.environ.get("DKRON_BACKEND_PASSWORD", "")
    access = DkronStoreAccess(tuple(arguments.machines), arguments.username, password, arguments.keyspace)
    return _import_dump(context, arguments, lambda: read_store(arguments.kind, access))


def import_dkron(context: CommandContext, arguments: Namespace) -> ExitCode:
    from dkronpy.features.migration.sources.dkron.data.directory import read_data_dir
    from dkronpy.features.migration.sources.dkron.readers import read_json, read_server

    source: str = arguments.source

    def read() -> DkronDump:
        is_url = source.startswith(("http://", "https://"))
        if not is_url and not Path(source).is_dir():
            return read_json(Path(source), arguments.executions)
        if arguments.executions:
            raise ValueError("--executions needs a file of jobs: a server or data directory has its own executions")
        if is_url:
            with ProgressLine("reading the executions of job") as progress:
                return read_server(source, context.certificates, progress.update)
        return read_data_dir(Path(source)).dump

    return _import_dump(context, arguments, read)


def _import_dump(context: CommandContext, arguments: Namespace, read: Callable[[], DkronDump]) -> ExitCode:
    from dkronpy.features.migration.sources.dkron.importer import convert_dump
    from dkronpy.features.migration.sources.dkron.readers import NO_URL_HINT

    def read_jobs(now: TimeNs) -> list[ImportedJob]:
        dump = read()
        if arguments.shadow and not dump.url:
            context.note(f"dkron: the source is not a running Dkron, {NO_URL_HINT}")
        return convert_dump(dump, now=now)

    return import_jobs(context, arguments, read_jobs)
