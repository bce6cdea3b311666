"""Measures what it costs to read a history of real size: searches, lists, backups, reports, downloads and exports.
The rows `commands` and `routes` measure every other command and route that only reads.

Figures are processor seconds of the command and of the server with its child processes, so a busy machine changes them
little. Scale 1 is 200 jobs with 20,000 runs of 2 kB in SQLite. The rows `search`, `outputs`, `disk` and `logs` have
their own data, which no scale changes. Each checkout writes its own histories, and runs with its own `.venv`."""

import argparse
import gzip
import http.client
import os
import re
import resource
import shutil
import sqlite3
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Generator, Iterator
from compression import zstd
from contextlib import ExitStack, closing, contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final, NamedTuple

import yaml

from bench import reading_data
from bench.agent import ROOT, Agent, agent, cpu_seconds, free_port, python_of
from bench.usage import processes, processor_seconds
from tests.support.waiting import until


class Row(NamedTuple):
    """A figure, and perhaps what its goal compares it with."""

    work: str
    value: float
    yardstick: str = ""
    yardstick_value: float = 0


def own_seconds(work: Callable[[], object]) -> float:
    """Return the processor time of a function and of the processes that it waits for."""

    def used() -> float:
        return time.process_time() + sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2])

    before = used()
    work()
    return used() - before


@dataclass
class Checkout:
    """The code that is measured, with its histories in `kept` and its other files in `folder`."""

    source: Path
    scale: int
    kept: Path
    folder: Path
    stack: ExitStack
    servers: dict[str, Agent] = field(default_factory=dict)

    def python(self, *words: object, url: str = "", exit_codes: tuple[int, ...] = (0,)) -> None:
        environment = os.environ | {"PYTHONPATH": str(self.source), "DKRON_API_URL": url}
        command = [python_of(self.source), *map(str, words)]
        ended = subprocess.run(
            command, cwd=self.folder, env=environment, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, check=False
        )
        if ended.returncode not in exit_codes:
            raise RuntimeError(f"{command} in {self.source}: {ended.stderr.decode()[-500:]}")

    def history(self, data: str) -> Path:
        scale = self.scale if data == "usual" else 1
        path = self.kept / f"{self.source.name}-{data}-{scale}.db"
        if not path.exists():
            self.python(reading_data.__file__, self.folder / path.name, data, scale)
            shutil.move(self.folder / path.name, path)
        return path

    def server(self, data: str = "usual") -> Agent:
        if data not in self.servers:
            (self.folder / data).mkdir(0o700)
            shutil.copy(self.history(data), self.folder / data / "history.db")
            server = self.stack.enter_context(agent("--node-name=n1", data=self.folder / data, source=self.source))
            for job in reading_data.jobs(data, self.scale):
                server.call("POST", "/v1/jobs", job)
            until(lambda: self.server_seconds(server, lambda: time.sleep(0.5)) < 0.02, 600, "the server is idle")
            self.servers[data] = server
        return self.servers[data]

    @staticmethod
    def server_seconds(server: Agent, work: Callable[[], object]) -> float:
        before = processor_seconds(processes(server.process.pid, server.data))
        work()
        return (processor_seconds(processes(server.process.pid, server.data)) - before).total()

    def costs(self, command: str, data: str = "usual", exit_codes: tuple[int, ...] = (0,)) -> tuple[float, float]:
        """Return the processor time of a `dkron` command, and that of the server."""
        server = self.server(data)
        own: list[float] = []

        def run() -> None:
            self.python("-m", "dkronpy", *command.split(), url=f"http://{server.address}", exit_codes=exit_codes)

        served = self.server_seconds(server, lambda: own.append(own_seconds(run)))
        return own[0], served

    def seconds(self, command: str, data: str = "usual") -> float:
        return sum(self.costs(command, data))


def _request(server: Agent, path: str) -> tuple[float, int]:
    """Return the server's processor time for a request, and the status."""
    with closing(http.client.HTTPConnection(server.address, timeout=600)) as connection:
        before = cpu_seconds(server.process.pid)
        connection.request("GET", path)
        response = connection.getresponse()
        response.read()
        return cpu_seconds(server.process.pid) - before, response.status


# ---- The rows that have goals.


def search(checkout: Checkout) -> Iterator[Row]:
    with tempfile.TemporaryDirectory(dir=checkout.folder) as folder, closing(sqlite3.connect(f"{folder}/bare")) as bare:
        outputs = ((reading_data.output(n, reading_data.LARGE_BYTES),) for n in range(reading_data.LARGE_RUNS))
        with bare:
            bare.execute("CREATE TABLE output (data BLOB)")
            bare.executemany("INSERT INTO output VALUES (?)", outputs)
        reading = own_seconds(lambda: sum(len(data) for (data,) in bare.execute("SELECT data FROM output")))
    # Each word is in each output, so an index can't rule any of them out.
    _, served = checkout.costs("execution list --job large --text fetched,stored", "large")
    yield Row("search in 1,000 outputs of 250 kB, server", served, "reading them", reading)


def outputs(checkout: Checkout) -> Iterator[Row]:
    small, large = (
        min(checkout.costs(f"execution list --job {job} --limit 1000", "large")[1] for _ in range(3))
        for job in ("small", "large")
    )
    yield Row("list of 1,000 runs with large outputs, server", large, "with small ones", small)
    server = checkout.server("large")
    path = "/v1/executions?limit=1000&output_size_limit=0&last_line=true&job="
    small, large = (min(_request(server, path + job)[0] for _ in range(3)) for job in ("small", "large"))
    yield Row("the same with last lines, as in the dashboard", large, "with small ones", small)


def disk(checkout: Checkout) -> Iterator[Row]:
    yield Row(
        "disk for a run with 1.2 kB, in kB", checkout.history("short").stat().st_size / reading_data.SHORT_RUNS / 1e3
    )


def lists(checkout: Checkout) -> Iterator[Row]:
    for command in ("execution list --limit 0", "execution stats --limit 0"):
        yield Row(command, checkout.seconds(command))


def filters(checkout: Checkout) -> Iterator[Row]:
    for command in ("execution list --exit-code 42", "execution list --late 5m"):
        yield Row(f"{command}, server", checkout.costs(command)[1])


def backup(checkout: Checkout) -> Iterator[Row]:
    path = checkout.folder / "backup"
    taking = checkout.seconds(f"backup {path} --data-dir {checkout.server().data}")
    packed = path.read_bytes()
    content = gzip.decompress(packed) if packed.startswith(b"\x1f\x8b") else zstd.decompress(packed)
    yield Row("backup", taking, "zstd of its content", own_seconds(lambda: zstd.compress(content)))
    sample = content[: len(content) // checkout.scale]
    yield Row("the same", taking, "gzip of its content", own_seconds(lambda: gzip.compress(sample, 6)) * checkout.scale)
    kept = reading_data.JOBS * checkout.scale * reading_data.RUNS_PER_JOB * 2000
    yield Row("backup, in MB", len(packed) / 1e6, "the output", kept / 1e6)
    yield Row("restore", checkout.seconds(f"restore {path} --data-dir restored"), "backup", taking)
    shutil.rmtree(checkout.folder / "restored")


def report(checkout: Checkout) -> Iterator[Row]:
    yield Row("report", checkout.seconds("report site"))
    yield Row("report, again", checkout.seconds("report site"))
    shutil.rmtree(checkout.folder / "site")


_BARE_DOWNLOAD: Final = """
import sys, uvloop
from aiohttp import web
async def send(request):
    response = web.StreamResponse()
    await response.prepare(request)
    with open(sys.argv[2], "rb") as file:
        for _ in range(int(sys.argv[3]) >> 18):
            await response.write(file.read(1 << 18) or bytes(1 << 18))
    return response
app = web.Application()
app.router.add_get("/big", send)
loop = uvloop.new_event_loop()
web.run_app(app, host="127.0.0.1", port=int(sys.argv[1]), loop=loop, print=lambda _: print(flush=True))
"""


def logs(checkout: Checkout) -> Iterator[Row]:
    port = free_port()
    command = [sys.executable, "-c", _BARE_DOWNLOAD, port, checkout.history("huge"), reading_data.HUGE_BYTES]
    fetch = "import http.client as h, sys; c = h.HTTPConnection(sys.argv[1]); c.request('GET', '/big')\n"
    fetch += "r = c.getresponse()\nwhile data := r.read1(1 << 18): sys.stdout.buffer.write(data)"
    with subprocess.Popen(list(map(str, command)), stdout=subprocess.PIPE) as server:
        try:
            assert server.stdout is not None
            server.stdout.readline()
            before = cpu_seconds(server.pid)
            bare = own_seconds(lambda: checkout.python("-c", fetch, f"127.0.0.1:{port}"))
            bare += cpu_seconds(server.pid) - before
        finally:
            server.kill()
    yield Row("job logs of 210 MB", checkout.seconds("job logs huge", "huge"), "a bare aiohttp download", bare)


def export(checkout: Checkout) -> Iterator[Row]:
    checkout.seconds("job export --dir jobs")
    listing, exporting, checking = (
        min(checkout.seconds(command) for _ in range(3)) for command in ("job list", "job export", "apply --check jobs")
    )
    yield Row("job export", exporting, "job list", listing)
    yield Row("apply --check", checking, "job list", listing)


# ---- Everything else that only reads.

_JOB: Final = reading_data.job_name(8)
_COMMANDS: Final = f"""
    job list; job list --format json; job list --format yaml; job show {_JOB}; job logs {_JOB}; job next {_JOB}
    job explain {_JOB}; job graph; job schema; execution list; execution list --status failed --limit 0
    execution list --node n3; execution list --text absent; execution list --trigger manual
    execution show {{execution}}; execution output {_JOB} {{execution}}; execution stats
    apply --dry-run all; apply all; whatif all; whatif --away n1
    schedule preview @daily; group list; calendar list; secret list; executor list; trigger list; backfill list
    link list; channel list; notification list; silence list; role list; token list; session list; whoami; status
    activity; members; cluster status; cluster untagged; node list; standby status; settings show; raft list-peers
    compare; check; check {_JOB}; exporter --dump --history sqlite:{{history}}; help --all; version
"""
_QUERIES: Final = f"""
    executions?limit=50&output_size_limit=0&last_line=true executions?status=failed&output_size_limit=0&last_line=true
    executions/{{execution}} folders?by=owner jobs?_start=0&_end=50&_sort=next jobs?search=shard period?since={{week}}
    period?since={{day}}&worst_first=true recent?job={_JOB} search?search=task stats?days=365
    schedule/heatmap?minutes=1440 timeline?by=node timeline?from={{day}} timeline?from={{week}}
    timeline/overlaps?from={{day}}
"""
"""Requests of the dashboard that cost more than their route does without parameters."""
_NOT_ONLY_READING: Final = ("/v1/events", "/v1/join-command", "/v1/sign-in/", "/v1/jobs/{job}/ping")


def _placeholders(server: Agent) -> dict[str, object]:
    (run,) = server.call("GET", f"/v1/jobs/{_JOB}/executions?limit=1")
    day, week = (time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(time.time() - days * 86_400)) for days in (1, 7))
    names = {"job": _JOB, "execution": run["id"], "run": run["group"], "node": "n1", "executor": "shell"}
    return names | {"day": day, "week": week, "history": server.data / "history.db"}


def commands(checkout: Checkout) -> Iterator[Row]:
    values = _placeholders(checkout.server())
    checkout.seconds("job export --dir all")
    for command in re.split(r"\s*[;\n]\s*", _COMMANDS.strip()):
        try:  # Checks and comparisons say with their exit code what they have found.
            yield Row(command, sum(checkout.costs(command.format_map(values), exit_codes=(0, 1, 3))))
        except RuntimeError as error:
            print(f"not measured: {error}", file=sys.stderr)


def routes(checkout: Checkout) -> Iterator[Row]:
    """Measure the first request of each route, which no cache helps."""
    server = checkout.server()
    values = _placeholders(server)
    described = yaml.load((checkout.source / "openapi.yaml").read_text(), yaml.CSafeLoader)["paths"]
    paths = [path for path in described if "get" in described[path] and not path.startswith(_NOT_ONLY_READING)]
    for path in dict.fromkeys([*paths, *(f"/v1/{query}" for query in _QUERIES.split())]):
        if values.keys() >= set(re.findall(r"{(\w+)}", path)):
            seconds, status = _request(server, path.format_map(values))
            yield Row(f"GET {path}" + (f" ({status})" if status >= 400 else ""), seconds)


ROWS: Final = {
    rows.__name__: rows
    for rows in (search, outputs, disk, lists, filters, backup, report, logs, export, commands, routes)
}


@contextmanager
def _checkout(source: Path, scale: int, kept: Path) -> Generator[Checkout]:
    with tempfile.TemporaryDirectory(prefix="dkron-bench-") as folder, ExitStack() as stack:
        checkout = Checkout(source.resolve(), scale, kept.resolve(), Path(folder), stack)
        checkout.python("-m", "compileall", "-q", checkout.source / "dkronpy")
        yield checkout


def _format(row: Row, other: Row | None) -> str:
    text = f"{row.work:58.58} {row.value:8.3f}"
    if other:
        text += f"  other {other.value:8.3f} = {other.value / max(row.value, 1e-6):5.1f} times this"
    if row.yardstick:
        text += f"  {row.value / row.yardstick_value:.2f} times {row.yardstick} ({row.yardstick_value:.3f})"
    return text


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m bench.reading_bench", description=__doc__)
    parser.add_argument("rows", nargs="*", choices=ROWS, metavar="ROW", help=f"default: all of {', '.join(ROWS)}")
    parser.add_argument("--scale", type=int, nargs="+", default=[1, 10], help="default: 1 10")
    parser.add_argument("--other", type=Path, metavar="CHECKOUT", help="also measure this checkout")
    parser.add_argument("--keep", type=Path, metavar="DIR", help="keep the filled histories here, and use them again")
    options = parser.parse_args()
    names = options.rows or list(ROWS)
    with tempfile.TemporaryDirectory(prefix="dkron-bench-") as temporary:
        kept = options.keep or Path(temporary)
        kept.mkdir(parents=True, exist_ok=True)
        # An installed package has bytecode. Without it, commands mostly measure the compiler.
        os.environ.pop("PYTHONDONTWRITEBYTECODE", None)
        os.environ["PYTHONPYCACHEPREFIX"] = str(kept.resolve() / "bytecode")
        for scale in options.scale:
            jobs = reading_data.JOBS * scale
            print(f"{jobs:,} jobs with {jobs * reading_data.RUNS_PER_JOB:,} runs", flush=True)
            with _checkout(ROOT, scale, kept) as this, _checkout(options.other or ROOT, scale, kept) as other:
                for name in names:
                    others = {row.work: row for row in ROWS[name](other)} if options.other else {}
                    for row in ROWS[name](this):
                        print(_format(row, others.get(row.work)), flush=True)
            names = [name for name in names if ROWS[name] not in (search, outputs, disk, logs)]


if __name__ == "__main__":
    main()
