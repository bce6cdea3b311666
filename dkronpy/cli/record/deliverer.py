"""Sends recorded runs to their servers until the spool is empty."""

from __future__ import annotations

import fcntl
import logging
import os
import shlex
import shutil
import signal
import sys
import time
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

from dkronpy.cli.record.spool import LOCK
from dkronpy.client import DEFAULT_URL, Client, ClientError, Conflict, NotFound, Refused
from dkronpy.core.values.times import rfc3339
from dkronpy.core.values.units import SECOND
from dkronpy.runner.spool import read_output

log = logging.getLogger(__name__)

_EVERY: Final = 0.5
"""Seconds between two checks for new output."""
_GLANCE: Final = 2.0
"""Seconds between two checks for new runs while a server is away."""
_FIRST_WAIT, _LONGEST_WAIT = 1.0, 60.0
"""Seconds before the first retry, and the most before a later one."""
_TIMEOUT: Final = 10.0
_PIECE: Final = 256 << 10
_TURN: Final = 4
"""The most pieces of output to send before other runs get a turn."""
_PERMANENT: Final = (400, 409, 413, 422)
"""The statuses with which a server rejects a run for good."""
_SETTINGS: Final = ("schedule", "timezone", "grace")
_RECORDED_WITH: Final = "recorded_with"
"""The metadata key with the options of `dkron record` that a job has. Only jobs that it created have it."""
_MAX_AGE: Final = 30 * 86400 * SECOND
_MAX_RUNS: Final = 10_000
_MAX_OUTPUT: Final = 256 << 20
"""Bytes of output in the spool."""
_MAX_LOG: Final = 1 << 20
_STARTING: Final = 60
"""Seconds after which an empty file is damaged: its recorder was killed at once, or the machine lost power."""
_ACCESS: Final = ("token", "ca-file", "cert-file", "key-file")
"""What a client needs to reach a server."""
_REQUIRED: Final = {"job", "started", "host", "api", "token"}


@dataclass
class SpooledRun:
    """A run in the spool, and what its server has of it."""

    path: Path
    fields: dict[str, str]
    command: str
    running: bool
    announced: bool = False
    offset: int = 0
    failures: int = 0
    """How often the server could not take it."""

    @property
    def output(self) -> Path:
        return self.path.parents[1] / "output" / self.path.name

    @property
    def job(self) -> str:
        return self.fields["job"]

    @property
    def server(self) -> str:
        return self.fields["api"] or DEFAULT_URL

    def start(self) -> dict[str, Any]:
        """Return the report of its start."""
        return {
            "host": self.fields["host"],
            "started_at": rfc3339(int(self.fields["started"])),
            "command": self.command[:1000],
            "now": rfc3339(time.time_ns()),
        }

    def end(self) -> dict[str, Any]:
        """Return the report of its end."""
        if "ended" not in self.fields:
            last = max(int(self.fields["started"]), self.path.stat().st_mtime_ns)
            error = "dkron record was killed, or the machine stopped, so it is unknown how the command ended"
            return {**self.start(), "finished_at": rfc3339(last), "error": error, "output_size": self.offset}
        return {
            **self.start(),
            "finished_at": rfc3339(int(self.fields["finished"])),
            "exit_code": int(self.fields["exit_code"]),
            "error": self.fields["error"],
            "output_size": int(self.fields["size"]),
            "cpu_seconds": int(cpu) / SECOND if (cpu := self.fields.get("cpu")) else None,
            "max_memory": int(memory) if (memory := self.fields.get("max_memory")) else None,
        }

    def delete(self) -> None:
        """Delete it from the spool."""
        shutil.rmtree(self.output, ignore_errors=True)
        self.path.unlink(missing_ok=True)


@dataclass
class Server:
    """A server, and when to try it again."""

    client: Client
    access: dict[str, str]
    """The token, and the files for TLS."""
    newest: str = ""
    """The newest run for this server."""
    wait: float = 0.0
    next_try: float = 0.0

    def failed(self, error: ClientError) -> None:
        """Wait longer each time."""
        if not self.wait:
            log.warning("%s: %s. Trying again until it works", self.client.url, error)
        self.wait = min(self.wait * 2, _LONGEST_WAIT) or _FIRST_WAIT
        self.next_try = time.monotonic() + self.wait

    def worked(self) -> None:
        if self.wait:
            log.warning("%s works again", self.client.url)
        self.wait = self.next_try = 0.0


class Deliverer:
    """Sends the runs of one spool."""

    def __init__(self, spool: Path) -> None:
        self._spool = spool
        self._runs: dict[str, SpooledRun] = {}
        self._servers: dict[str, Server] = {}

    def deliver(self) -> bool:
        """Send all runs until the spool is empty. If SIGTERM arrives, make a last attempt and return False."""
        stopping = False
        while self._read():
            for run in sorted(self._runs.values(), key=lambda run: run.failures):
                server = self._servers[run.server]
                if stopping or server.next_try <= time.monotonic():
                    _try(run, server)
            self._prune()
            if stopping:
                return False
            stopping = self._wait()
        return True

    def _read(self) -> bool:
        """Read the spool. Returns whether it has any runs."""
        runs: dict[str, SpooledRun] = {}
        for path in sorted((self._spool / "runs").glob("*")):
            run = _read_run(path)
            if run is not None and self._connect(run):
                if (known := self._runs.get(path.name)) is not None:
                    run.announced, run.offset, run.failures = known.announced, known.offset, known.failures
                runs[path.name] = run
        self._runs = runs
        return bool(runs)

    def _connect(self, run: SpooledRun) -> bool:
        """Make a client for the run's server. The newest token and certificates count, because earlier ones may have
        been wrong."""
        server = self._servers.get(run.server)
        access = {name.replace("-", "_"): run.fields.get(name, "") for name in _ACCESS}
        if server is None or run.path.name > server.newest:
            if server is None or access != server.access:
                try:
                    server = Server(Client(run.server, timeout=_TIMEOUT, **access), access)
                except ValueError as error:
                    _drop(run, error)
                    return False
                self._servers[run.server] = server
            server.newest = run.path.name
            server.next_try = 0  # whoever has just recorded a run may be waiting to see it
        return True

    def _wait(self) -> bool:
        """Wait until there may be something to send, or another run. Returns whether SIGTERM has arrived."""
        end = time.monotonic() + self._pause()
        before = self._changed()
        while self._changed() == before:
            left = max(end - time.monotonic(), 0)
            if signal.sigtimedwait([signal.SIGTERM], min(left, _GLANCE)) is not None:
                return True
            if left <= _GLANCE:
                break
        return False

    def _changed(self) -> int:
        """Return when a run was last added or deleted (ns)."""
        runs = self._spool / "runs"
        return runs.stat().st_mtime_ns if runs.exists() else 0

    def _pause(self) -> float:
        """Return the seconds until there may be something to send."""
        now = time.monotonic()
        left = [run for run in self._runs.values() if run.path.exists()]
        waits = (max(self._servers[run.server].next_try - now, _EVERY if run.running else 0) for run in left)
        return min(waits, default=0)

    def _prune(self) -> None:
        """Keep the spool within its limits: drop the oldest output, then the oldest runs."""
        for output in (self._spool / "output").glob("*"):
            if not (self._spool / "runs" / output.name).exists():
                shutil.rmtree(output, ignore_errors=True)
        ended = [run for run in self._runs.values() if not run.running and run.path.exists()]
        size = 0
        for number, run in enumerate(reversed(ended)):
            if number >= _MAX_RUNS or int(run.fields["started"]) < time.time_ns() - _MAX_AGE:
                _drop(run, "the spool keeps 10,000 runs, for 30 days")
                continue
            own = sum(file.stat().st_size for file in run.output.glob("*"))
            size += own
            if own and size > _MAX_OUTPUT:
                log.error("dropped the output of %s, run %s: the spool keeps 256 MiB", run.job, run.path.name)
                shutil.rmtree(run.output, ignore_errors=True)


def _read_run(path: Path) -> SpooledRun | None:
    """Read a run. Returns None if its recorder is only creating it, or if the file is damaged."""
    try:
        with path.open("rb") as file:
            data = file.read()
            running = not data or not _lock(file.fileno(), fcntl.LOCK_SH)
            if not running:
                file.seek(0)
                data = file.read()
            elif not data and os.fstat(file.fileno()).st_mtime > time.time() - _STARTING:
                return None
    except FileNotFoundError:
        return None
    pairs = [part.partition("=")[::2] for part in data.decode(errors="replace").split("\0")]
    fields = {name: value for name, value in pairs if name != "word"}
    if not fields.keys() >= _REQUIRED or not fields["started"].isdecimal():
        log.error("deleted %s, which is damaged", path)
        path.unlink(missing_ok=True)
        return None
    return SpooledRun(path, fields, shlex.join(value for name, value in pairs if name == "word"), running)


def _try(run: SpooledRun, server: Server) -> None:
    """Send what is new of a run, and delete it once the server has everything."""
    try:
        if not run.announced:
            _prepare_job(server.client, run)
            server.client.put_record(run.job, run.path.name, run.start())
            run.announced = True
        for _ in range(_TURN if run.running else sys.maxsize):
            start, data = read_output(run.output, run.offset, _PIECE)
            if not data:
                break
            server.client.put_record_output(run.job, run.path.name, start, data)
            run.offset = start + len(data)
        if not run.running:
            server.client.put_record(run.job, run.path.name, run.end())
            run.delete()
        server.worked()
    except ClientError as error:
        if isinstance(error, Refused) and error.status in _PERMANENT:
            _drop(run, error)
        else:
            run.failures += 1
            server.failed(error)
    except OSError as error:
        _drop(run, error)


def _prepare_job(client: Client, run: SpooledRun) -> None:
    """Create the job if it doesn't exist. If `dkron record` created it with other options, change it."""
    settings = {name: run.fields[name] for name in _SETTINGS if run.fields.get(name)}
    options = shlex.join(word for name, value in settings.items() for word in (f"--{name}", value))
    if "schedule" in settings and "timezone" not in settings:
        settings["timezone"] = _machine_zone()
    try:
        job, etag = client.read_job(run.job)
    except NotFound:
        new = {"name": run.job, "executor": "external", "metadata": {_RECORDED_WITH: options}}
        if not _put_job(client, {**new, **settings}, options, create=True):
            _put_job(client, new, "", create=True)
        return
    metadata: dict[str, str] = job["metadata"] or {}
    if metadata.get(_RECORDED_WITH, options) != options:
        changed = {"schedule": "", "timezone": "", "grace": "60s", **settings}
        _put_job(client, {**job, **changed, "metadata": {**metadata, _RECORDED_WITH: options}}, options, etag=etag)


def _put_job(client: Client, job: dict[str, Any], options: str, *, etag: str = "", create: bool = False) -> bool:
    """Write the job. Returns False if the server rejects it because of the options, and logs that. Raises
    ClientError."""
    try:
        client.put_job(job, etag=etag, create=create)
    except Conflict:
        pass  # somebody else has just written it
    except Refused as error:
        if error.status != 400:
            raise
        if not options:  # the server is older than external jobs, and will be upgraded
            raise ClientError(f"job {job['name']} can't be created: {error}") from error
        problems = "; ".join(f"{field.field}: {field.message}" for field in error.errors)
        log.error("%s does not get the options %s: %s", job["name"], options, problems or error)
        return False
    return True


def _machine_zone() -> str:
    """Return the time zone by which cron runs jobs on this machine; UTC if it has no IANA name."""
    os.environ.pop("TZ", None)
    from dkronpy.core.schedule import ScheduleError, local_zone

    try:
        return local_zone()
    except ScheduleError as error:
        log.error("%s; jobs get UTC unless dkron record has --timezone", error)
        return "UTC"


def _drop(run: SpooledRun, reason: object) -> None:
    log.error("dropped a run of %s at %s: %s", run.job, rfc3339(int(run.fields["started"])), reason)
    run.delete()


def _lock(file: int, kind: int) -> bool:
    """Lock a file unless another process has locked it. Returns whether that worked."""
    try:
        fcntl.flock(file, kind | fcntl.LOCK_NB)
    except BlockingIOError:
        return False
    return True


def main(spool: Path) -> None:
    """Deliver what is in the spool. The recorder has locked it and made the log standard error."""
    if os.fstat(2).st_size > _MAX_LOG:
        os.ftruncate(2, 0)
    logging.basicConfig(format="%(asctime)s %(message)s")
    while Deliverer(spool).deliver():
        fcntl.flock(LOCK, fcntl.LOCK_UN)
        # A recorder that found the spool locked relies on this process.
        if not any((spool / "runs").glob("*")) or not _lock(LOCK, fcntl.LOCK_EX):
            return
