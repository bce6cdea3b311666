"""Jobs and runs in memory, to write messages about."""

from __future__ import annotations

from types import SimpleNamespace
from typing import Any

from dkronpy.catalog.mirror import Versioned
from dkronpy.catalog.secrets import Unusable
from dkronpy.config import Settings
from dkronpy.model.channel import Channel
from dkronpy.model.execution import Execution, OutputChunk, State
from dkronpy.model.fields import validated
from dkronpy.model.job import Edit, Job
from dkronpy.model.notification import Notification, Outage, Problem, Subject
from dkronpy.model.times import parse_rfc3339
from dkronpy.notify.messenger import Messenger
from tests.support.memory_history import MemoryHistory

SECOND = 1_000_000_000
MINUTE, HOUR, DAY = 60 * SECOND, 3600 * SECOND, 86400 * SECOND
NOW = parse_rfc3339("2026-12-20T01:32:00Z")
"""Half past two in Berlin, and two minutes more."""
DUE = NOW - 2 * MINUTE


class World:
    """What a messenger reads. `messenger` sends with the given settings."""

    def __init__(self, **settings: Any) -> None:
        self.settings = Settings(**{"mail_from": "dkron@example.com", **settings})
        self.mirror = SimpleNamespace(jobs={}, states={}, executions={}, calendars={})
        self.history = MemoryHistory()
        self.history._open = True
        self.edits: dict[str, list[Edit]] = {}
        self.channels: dict[str, Channel] = {}
        self.now = NOW
        self.messenger = Messenger(
            lambda: self.settings, self.mirror, self.history, self.edits_of, self._channel, lambda: self.now
        )

    async def edits_of(self, job: str) -> list[Edit]:
        return self.edits.get(job, [])

    def _channel(self, name: str) -> Channel:
        if name not in self.channels:
            raise Unusable(f"there is no channel {name!r}")
        return self.channels[name]

    def channel(self, name: str, **fields: Any) -> None:
        self.channels[name] = validated(Channel, fields)

    def job(self, name: str, **fields: Any) -> Job:
        """Add a job, or a new revision of it."""
        fields = {"schedule": "30 2 * * *", "timezone": "Europe/Berlin", **fields}
        by, since = fields.pop("by", "alice"), fields.pop("since", NOW - 30 * DAY)
        job = Job(name=name, since=since, created=since, **fields)
        self.mirror.jobs[name] = Versioned(job, 1)
        self.edits.setdefault(name, []).append(Edit(since, by, job))
        return job

    async def ran(self, job: str, group: int = DUE, output: bytes = b"", **fields: Any) -> Execution:
        """Store an execution, which failed with exit code 1 on db1 after a minute unless `fields` say otherwise."""
        ran = {
            "attempt": 1,
            "node": "db1",
            "state": State.FAILED,
            "fire": group,
            "decided": group,
            "started": group + 12 * SECOND,
            "finished": group + 72 * SECOND,
            "exit_code": 1,
        }
        execution = Execution(job, group, **{**ran, **fields})
        chunks = [OutputChunk(job, group, execution.attempt, execution.node, 0, output)] if output else []
        await self.history.write([execution], chunks)
        return execution


def failed(name: str, **fields: Any) -> Subject:
    """Return a subject: the run of half past two has failed, unless `fields` say otherwise."""
    outage = {"problem": Problem.FAILED, "since": DUE + 72 * SECOND, "due": NOW, "group": DUE, "last": DUE}
    return Subject(name, Outage(**{**outage, **fields}))


def notification(*subjects: Subject, **fields: Any) -> Notification:
    return Notification(**{"channel": "ops", "made": NOW, "subjects": subjects, **fields})
