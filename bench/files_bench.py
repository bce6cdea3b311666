"""Moves a file from a run on one agent to its dependent on another, beside a bare aiohttp upload and download.

    python -m bench.files_bench [--megabytes 50] [--servers 1 3] [--rounds 5]

The move lasts from the first run's last command to the second run's first. It includes a checksum on each agent,
encryption, and a durable write to the history of a majority of the servers. The bare transfer has none of these.
"""

import argparse
import asyncio
import base64
import multiprocessing
import os
import tempfile
import time
from collections import Counter
from pathlib import Path
from statistics import median

import aiohttp
from aiohttp import web

from bench.cluster import limit_time, prepared
from bench.usage import processes, processor_seconds
from tests.support.agents.cluster import Cluster
from tests.support.processes import HOST, free_port
from tests.support.waiting import until

PIECE_BYTES = 1 << 20


async def save(content: aiohttp.StreamReader, path: Path) -> None:
    with path.open("wb") as file:
        async for data in content.iter_chunked(PIECE_BYTES):
            file.write(data)


def serve_bare(port: int, path: Path) -> None:
    async def put(request: web.Request) -> web.Response:
        await save(request.content, path)
        return web.Response()

    async def get(_: web.Request) -> web.FileResponse:
        return web.FileResponse(path)

    app = web.Application()
    app.add_routes([web.put("/", put), web.get("/", get)])
    web.run_app(app, host=HOST, port=port, access_log=None, print=None)


async def move_bare(port: int, source: Path) -> float:
    """Return the seconds for an upload and a download, or 0 if the server isn't listening yet."""
    async with aiohttp.ClientSession(f"http://{HOST}:{port}", raise_for_status=True) as session:
        start = time.monotonic()
        try:
            with source.open("rb") as file:
                await session.put("/", data=file)
        except aiohttp.ClientConnectorError:
            return 0
        async with session.get("/") as response:
            await save(response.content, source.with_name("downloaded"))
        return time.monotonic() - start


def create_chain(running: Cluster, source: Path) -> None:
    note = f"date +%s.%N >> {running.witness}"
    steps = [
        ("export", "a1", f'cp {source} "$RETURN_FILES_DIR/file"; {note}', {"schedule": "@manually"}),
        ("load", "a2", f'{note}; cmp {source} "$PARENT_FILES_DIR/file" && {note}', {"parent_job": "export"}),
    ]
    for name, node, command, fields in steps:
        job = {"name": name, "tags": {"node": node}, "executor": "shell"} | fields
        running.any().call("POST", "/v1/jobs", job | {"executor_config": {"shell": "true", "command": command}})


def move(running: Cluster) -> float:
    running.witness.write_text("")
    running.any().call("POST", "/v1/jobs/export/run")
    until(lambda: len(running.witness.read_text().split()) == 3, 120, "the same file has arrived")
    left, arrived, _ = map(float, running.witness.read_text().split())
    return arrived - left


def name_processes(running: Cluster) -> dict[int, str]:
    return {
        pid: node.name if pid == node.pid else f"{node.name} {name.rpartition('.')[2]}"
        for node in running.nodes
        for pid, name in processes(node.pid, node.data).items()
    }


def read_memory_mb(pid: int, field: str) -> int:
    return int(Path(f"/proc/{pid}/status").read_text().partition(f"{field}:")[2].split()[0]) >> 10


def measure(servers: int, rounds: int, port: int, source: Path) -> None:
    key = base64.b64encode(os.urandom(32)).decode()
    with prepared("own", servers=servers, agents=2, options=[f"--encrypt={key}"]) as (running, _):
        running.start()
        create_chain(running, source)
        memory = {pid: read_memory_mb(pid, "VmRSS") for pid in name_processes(running)}
        moves, bare, used = [], [], Counter()
        for _ in range(rounds):
            before = processor_seconds(name_processes(running))
            moves.append(move(running))
            used += processor_seconds(name_processes(running)) - before
            time.sleep(2)  # The followers may still be writing their copies.
            bare.append(until(lambda: asyncio.run(move_bare(port, source)), 60, "the bare server listens"))
        growth = max(read_memory_mb(pid, "VmHWM") - megabytes for pid, megabytes in memory.items())
    ratio = median(moves) / median(bare)
    print(f"{servers} servers: {median(moves):.2f} s, bare aiohttp {median(bare):.2f} s: {ratio:.1f} times (medians)")
    print(f"  no process grew by more than {growth} MB")
    print("  processor seconds:", ", ".join(f"{name} {total / rounds:.2f}" for name, total in used.most_common(8)))


def main() -> None:
    options = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    options.add_argument("--megabytes", type=int, default=50)
    options.add_argument("--servers", type=int, nargs="+", default=[1, 3])
    options.add_argument("--rounds", type=int, default=5)
    options.add_argument("--limit", type=int, default=600, help="seconds after which the program gives up")
    given = options.parse_args()
    limit_time(given.limit)
    with tempfile.TemporaryDirectory(prefix="dkron-bench-") as folder:
        (source := Path(folder, "source")).write_bytes(os.urandom(given.megabytes * 1_000_000))
        port = free_port()
        multiprocessing.Process(target=serve_bare, args=(port, Path(folder, "uploaded")), daemon=True).start()
        for servers in given.servers:
            measure(servers, given.rounds, port, source)


if __name__ == "__main__":
    main()
