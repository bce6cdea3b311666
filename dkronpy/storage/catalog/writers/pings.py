"""Stores ping URLs: secret URLs that an external job calls to report its start or end."""

import logging
import secrets
from collections.abc import Callable, Sequence

from msgspec.structs import replace

from dkronpy.core.model.auth.audit import AuditAction, ObjectKind
from dkronpy.core.model.runs.common_cause import find_common_cause
from dkronpy.core.model.runs.external_runs import PingKey, RunPing
from dkronpy.core.values.units import TimeNs
from dkronpy.storage.catalog.keys import encode
from dkronpy.storage.catalog.mirror import Mirror
from dkronpy.storage.catalog.tables import RecordChange
from dkronpy.storage.catalog.writers.external_runs import ExternalRunWriter
from dkronpy.storage.catalog.writing import JobError, Now, Writer, guard_unchanged
from dkronpy.storage.history.contract import HistoryError
from dkronpy.storage.store.contract import Operation, Put, Store

log = logging.getLogger(__name__)


class PingNotFoundError(JobError):
    def __init__(self) -> None:
        super().__init__("", "there is no such ping URL: it is mistyped, or was renewed")


class PingWriter(Writer):
    def __init__(self, store: Store, mirror: Mirror, now: Now, runs: ExternalRunWriter) -> None:
        super().__init__(store, mirror, now)
        self._runs = runs
        self._jobs: dict[str, str] = {}
        """The job name for each ping key."""
        mirror.subscribe(self._on_changes, mirror.keys.ping)

    def _on_changes(self, changes: Sequence[RecordChange]) -> None:
        for change in changes:
            if change.old is not None and self._jobs.get(change.old.key) == change.name:  # A rename moves the key.
                del self._jobs[change.old.key]
            if change.new is not None:
                self._jobs[change.new.key] = change.name

    async def ensure_key(self, name: str, *, by: str, renew: bool = False) -> str:
        """Return the key in a job's ping URL, or with `renew` a new key. Raises JobNotFoundError, NotExternalError."""
        job = self._runs.require_external_job(name)

        def make(old: PingKey | None) -> PingKey:
            if old is not None and old.since >= job.created and not renew:
                return old
            return PingKey(secrets.token_hex(16), max(self._now(), job.created), by)

        def audit(old: PingKey | None, _: PingKey) -> Put:
            return self._audit(by, AuditAction.CREATED if old is None else AuditAction.CHANGED, ObjectKind.PING, name)

        _, record = await self._update(self._keys.ping, name, make, audit)
        return record.key

    async def ping(self, key: str, run: str, make: Callable[[TimeNs], RunPing], output: bytes) -> None:
        """Store the ping that `make(now)` returns. `run` distinguishes overlapping runs. If it is empty, the ping
        belongs to the job's newest run or begins a new run. `output` is the end of the request's body. Raises
        PingNotFoundError or NotExternalError."""
        while True:
            name = self._jobs.get(key, "")
            ping_key = self._mirror.pings.get(name)
            if ping_key is None or ping_key.value.key != key or name not in self._mirror.jobs:
                raise PingNotFoundError
            job = self._runs.require_external_job(name)
            if ping_key.value.since < job.created:
                # The key belongs to a deleted job with the same name.
                raise PingNotFoundError
            ping = make(self._now())
            id = f"ping-{run}" if run else ping_key.value.last
            last = self._mirror.host_reports.get((name, id))
            guards = [guard_unchanged(self._keys.ping(name), ping_key)]
            operations = list[Operation]()
            if not run and (ping.start or ping.end) and ping.begins_new_run(None if last is None else last.value):
                if last is not None and last.value.finished is None:
                    error = "the next run started before this one had reported its end"
                    guards.append(guard_unchanged(self._keys.host_report(name, id), last))
                    lost = replace(last.value, lost=error)
                    operations.append(Put(self._keys.host_report(name, id), encode(lost)))
                id = f"ping-{secrets.token_hex(8)}"
                last = None
                operations.append(Put(self._keys.ping(name), encode(replace(ping_key.value, last=id))))
            report = ping.apply_to(None if last is None else last.value)
            if report is None:
                if await self._confirm_unchanged(self._keys.ping(name), ping_key):
                    return
                continue
            if last is None:
                report = await self._runs.complete_first_report(job, id, report)
            if report.failed:  # a ping's host is only an address, which several machines may share
                cause = find_common_cause(output or await self._runs.read_output_tail(name, report), node="")
                report = replace(report, cause=cause)
            report_key = self._keys.host_report(name, id)
            guards.append(guard_unchanged(report_key, last))
            if await self._commit(guards, [*operations, Put(report_key, encode(report))]) is not None:
                break
        if output:
            try:
                await self._runs.put_output(name, id, report.output_size - len(output), output)
            except HistoryError as error:
                log.warning("the output of a ping is lost: %s", error, extra={"job": name})
