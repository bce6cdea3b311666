"""Finds cron's records: in this machine's journal and syslog files, or in a copy of them."""

from __future__ import annotations

import gzip
import re
import socket
import time
import zlib
from collections import defaultdict
from collections.abc import Iterator, Sequence
from contextlib import closing
from functools import partial
from pathlib import Path
from typing import Final, NamedTuple

from dkronpy.core.schedule.zones import Zone
from dkronpy.core.values.units import SECOND
from dkronpy.features.migration.sources.cron.log_lines import (
    TELLING,
    CronEvent,
    Stamp,
    Told,
    journal_events,
    stamp_of,
    syslog_events,
)
from dkronpy.features.migration.sources.journal import JournalError, journal_start, parse_journal, read_journal

_FILES: Final = ("var/log/cron", "var/log/cron.log", "var/log/syslog", "var/log/messages")
_ROTATED: Final = re.compile(r"(?:[.-][\d-]+)?(?:\.gz)?")
_SENDERS: Final = ("CRON", "CROND", "cron", "crond", "/USR/SBIN/CRON", "/usr/sbin/cron")
_BLOCK: Final = 1 << 18
_SEARCH: Final = 64 << 20
"""How many bytes to search for a sign that a log records cron."""
_TIME_LIMIT: Final = 5
"""For how many seconds to read a log. What is older stays unknown."""
_LIVELY: Final = 3700 * SECOND
"""The usual crontabs of a system start something every hour."""
NOT_LOGGED: Final = (
    "check that cron and the syslog service run, and that cron logs its jobs (no -L 0; for BusyBox, -l 8 at most)"
)


class CronLogError(Exception):
    """cron's records can't be read. The message says what helps."""


class CronLog(NamedTuple):
    """The events of one machine in (since, until], in ns, and possibly older ones. `name` says where they are from."""

    name: str
    since: int
    until: int
    events: Sequence[CronEvent]

    @property
    def newest(self) -> int:
        """When cron last started something; 0 if never."""
        return next((event.time for event in reversed(self.events) if event.told is Told.START), 0)


# ---- This machine's records.


def machine_log(root: Path, zone: Zone, since: int, now: int) -> CronLog:
    """Return the log that knows most about the time after `since`. Raises CronLogError if none records cron."""
    logs: list[CronLog] = []
    problems: list[str] = []
    sources = [partial(_file_log, root / name, zone) for name in _FILES]
    for source in [_journal_log, *sources] if (root / "run/systemd/journal").is_dir() else sources:
        try:
            log = source(since, now)
        except CronLogError as error:
            problems.append(str(error))
            continue
        if log is not None and log.newest > now - _LIVELY and log.since <= since:
            return log
        logs += [] if log is None else [log]
    if newest := max((log.newest for log in logs), default=0):
        return min((log for log in logs if log.newest > newest - 60 * SECOND), key=lambda log: log.since)
    if problems:
        raise CronLogError("; ".join(problems))
    if logs:
        raise CronLogError(f"no run of cron is in {' or '.join(log.name for log in logs)} yet: {NOT_LOGGED}")
    names = ", ".join(f"/{name}" for name in _FILES)
    raise CronLogError(f"there is no journal, and none of {names}: start a syslog service, or use dkron compare --log")


def _journal_log(since: int, now: int) -> CronLog:
    events: list[CronEvent] = []
    deadline, started = time.monotonic() + _TIME_LIMIT, False
    try:
        begin = journal_start()
        with closing(read_journal(["--reverse", *(f"--identifier={name}" for name in _SENDERS)], 0)) as entries:
            for count, entry in enumerate(entries):
                if (entry.time <= since and (started or count > 1000)) or time.monotonic() > deadline:
                    begin = entry.time
                    break
                for event in journal_events([entry]):
                    events.append(event)
                    started |= event.told is Told.START
    except JournalError as error:
        raise CronLogError(str(error)) from error
    return CronLog("the journal", begin, now, sorted(events, key=lambda event: event.time))


def _file_log(path: Path, zone: Zone, since: int, now: int) -> CronLog | None:
    """Read a log and its rotated files backwards, as far as necessary. None if there is no such log."""
    try:
        files = _generations(path)
        if not files:
            return None
        log = _read_back(files, zone, since, now)
        if [file.inode for file in _generations(path)] != [file.inode for file in files]:  # rotated meanwhile
            log = _read_back(_generations(path), zone, since, now)
    except PermissionError as error:
        fix = "add the agent's user to the file's group (adm on Debian), and restart the agent"
        raise CronLogError(f"the agent may not read {error.filename}: {fix}") from error
    except (OSError, EOFError, zlib.error) as error:
        raise CronLogError(f"cannot read {path} or its rotated files: {error}") from error
    return log._replace(name=str(path), events=_own(log.events))


class _Generation(NamedTuple):
    written: int
    path: Path
    inode: int
    size: int


def _generations(path: Path) -> list[_Generation]:
    """Return a log's files, newest first. While one is compressed, it is there twice."""
    paths = {file for file in path.parent.glob(f"{path.name}*") if _ROTATED.fullmatch(file.name, len(path.name))}
    whole = (file for file in paths if file.is_file() and not (file.suffix == ".gz" and file.with_suffix("") in paths))
    files = [_Generation((stat := file.stat()).st_mtime_ns, file, stat.st_ino, stat.st_size) for file in whole]
    return sorted(files, key=lambda file: (file.path != path, -file.written, file.path))


def _read_back(files: Sequence[_Generation], zone: Zone, since: int, now: int) -> CronLog:
    parts: list[list[str]] = []
    begin, searched, enough = now, 0, False
    deadline = time.monotonic() + _TIME_LIMIT
    for file in files:
        if not any(parts) and begin <= since and file.path.suffix == ".gz" and searched + 20 * file.size > _SEARCH:
            break
        for block in _blocks(file.path):
            parts.append(_telling_lines(block))
            searched += len(block)
            if stamp := _first_stamp(block, zone, now):
                begin = stamp.late
                enough = stamp.early == stamp.late <= since  # only the order of lines tells a repeated hour apart
            if (enough if any(parts) else searched > _SEARCH) or time.monotonic() > deadline:
                return CronLog("", begin, now, _joined(parts, zone, now))
    return CronLog("", begin - 1, now, _joined(parts, zone, now))


def _joined(parts: Sequence[Sequence[str]], zone: Zone, now: int) -> list[CronEvent]:
    return syslog_events((line for part in reversed(parts) for line in part), zone, now)


def _blocks(path: Path) -> Iterator[bytes]:
    """Yield the complete lines of a file in blocks, the last block first."""
    if path.suffix == ".gz":
        yield _condensed(path)
        return
    with path.open("rb") as file:
        end, rest, last = file.seek(0, 2), b"", True
        while end:
            start = max(end - _BLOCK, 0)
            file.seek(start)
            data = file.read(end - start) + rest
            if last:
                data, last = data[: data.rfind(b"\n") + 1], b"\n" not in data
            rest, _, block = data.partition(b"\n") if start else (b"", b"", data)
            rest, end = rest[:_BLOCK] + b"\n", start
            yield block


def _condensed(path: Path) -> bytes:
    """Return the first lines of a compressed file, and those about runs."""
    with gzip.open(path) as file:
        parts = [file.read(4096) + file.readline()]
        while block := file.read(_BLOCK) + file.readline():
            parts += [f"{line}\n".encode() for line in _telling_lines(block)]
    return b"".join(parts)


def _telling_lines(block: bytes) -> list[str]:
    starts = dict.fromkeys(block.rfind(b"\n", 0, match.start()) + 1 for match in TELLING.finditer(block))
    lines = (block[start : end if (end := block.find(b"\n", start)) >= 0 else None] for start in starts)
    return [
        line.lstrip(b"\0").decode(errors="replace") for line in lines if b"cron" in line.lower() or b".scope" in line
    ]


def _first_stamp(block: bytes, zone: Zone, now: int) -> Stamp | None:
    lines = block[:4096].decode(errors="replace").split("\n")
    return next(filter(None, (stamp_of(line, zone, now) for line in lines)), None)


def _own(events: Sequence[CronEvent]) -> Sequence[CronEvent]:
    """Leave out the events of other machines that log to this one."""
    hosts = {"", "localhost", short_name(socket.gethostname())}
    if len({event.host for event in events}) == 1:
        return events
    return [event for event in events if short_name(event.host) in hosts]


def short_name(host: str) -> str:
    """Return a machine's name without its domain."""
    return host.partition(".")[0].lower()


# ---- A copy of the records of one or many machines.


def copied_logs(data: bytes, zone: Zone, now: int) -> dict[str, CronLog]:
    """Return the log of each machine in a file. Raises ValueError if it has no run of cron."""
    if re.match(rb"\s*(?:-- .*\n)?\x1e?\{", data):
        entries = [*parse_journal(data.split(b"\n"))]
        events = sorted(journal_events(entries), key=lambda event: event.time)
        times = [entry.time for entry in entries]
    else:
        events = syslog_events(_telling_lines(data), zone, now)
        last = b"\n".join(reversed(data[-4096:].split(b"\n")[1:]))
        times = [stamp.late for stamp in (_first_stamp(data, zone, now),) if stamp]
        times += [stamp.early for stamp in (_first_stamp(last, zone, now),) if stamp]
    hosts: defaultdict[str, list[CronEvent]] = defaultdict(list)
    for event in events:
        hosts[event.host].append(event)
    if not any(event.told is Told.START for event in events):
        raise ValueError(
            "it has no run of cron: give a syslog file, such as /var/log/syslog or /var/log/cron, or the output of"
            " `journalctl -o json -t CRON -t CROND`"
        )
    logs: dict[str, CronLog] = {}
    for host, own in hosts.items():
        known = [own[0].time, own[-1].time, *(times if len(hosts) == 1 else ())]
        logs[host] = CronLog("the file", min(known) - 1, max(known), own)
    return logs
