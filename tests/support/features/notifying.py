"""Jobs and runs in memory, to write messages about."""

from typing import Any

from msgspec.structs import replace

from dkronpy.agent.features import FEATURE_KINDS
from dkronpy.cluster.config import Settings
from dkronpy.core.model.job import Edit, Job
from dkronpy.core.model.job_state import JobState
from dkronpy.core.model.nodes.member import Member, MemberStatus
from dkronpy.core.model.outage import Flapping, Outage, OutageKind
from dkronpy.core.model.runs.execution import Execution, ExecutionState, OutputChunk
from dkronpy.core.values.fields import parse_document
from dkronpy.core.values.times import parse_rfc3339
from dkronpy.features.alerts.kinds import CHANNELS, SILENCES
from dkronpy.features.alerts.messages.facts import MessageFacts
from dkronpy.features.alerts.messages.gathering import FactGatherer
from dkronpy.features.alerts.messages.message import AlertMessage, as_text
from dkronpy.features.alerts.messages.messenger import Messenger
from dkronpy.features.alerts.messages.writing import write_message
from dkronpy.features.alerts.model.channel import Channel, ChannelRecord
from dkronpy.features.alerts.model.notification import Notification, NotificationSubject
from dkronpy.features.alerts.model.silence import Silence
from dkronpy.features.alerts.store.caches import SilenceCache
from dkronpy.storage.catalog.keys import Keys, encode
from dkronpy.storage.catalog.mirror import Mirror
from dkronpy.storage.catalog.tables import Versioned
from dkronpy.storage.catalog.writers.secrets import UnusableRecordError
from dkronpy.storage.store.contract import StoreEvent
from tests.support.agents.host import health_checks
from tests.support.storage.memory_history import MemoryHistory
from tests.support.storage.memory_store import MemoryStore

SECOND = 1_000_000_000
MINUTE, HOUR, DAY = 60 * SECOND, 3600 * SECOND, 86400 * SECOND
NOW = parse_rfc3339("2026-12-20T01:32:00Z")
"""Half past two in Berlin, and two minutes more."""
DUE = NOW - 2 * MINUTE
URL = "https://cron.example.com"


class World:
    """What a messenger reads. `messenger` sends with the given settings."""

    def __init__(self, **settings: Any) -> None:
        self.settings = Settings(**{"mail_from": "dkron@example.com", **settings})
        self.mirror = Mirror(MemoryStore(), Keys("dkron", FEATURE_KINDS))
        self.members: dict[str, Member] = {}
        self.history = MemoryHistory()
        self.history._open = True
        self.edits: dict[str, list[Edit]] = {}
        self.channels: dict[str, Channel] = {}
        self.closed_ports = {}
        self.now = NOW
        self.silences = SilenceCache(self.mirror, lambda: self.now)
        self._gatherer = FactGatherer(
            self.mirror,
            self.history,
            self.silences,
            members=lambda: [*self.members.values()],
            edits=lambda job: self.edits_of(job),
            acknowledge_path=lambda job, since, channel: self.take_path(job, since, channel),
            checks=health_checks(),
            closed_ports=self.closed_ports,
        )
        self.messenger = Messenger(
            lambda: self.settings, self._gatherer, self.mirror.table(CHANNELS), self._channel, lambda: self.now
        )

    async def facts(self, about: Notification, url: str = "", *, separate: bool = False) -> MessageFacts:
        return await self._gatherer.gather(about, self.now, url, separate=separate)

    async def take_path(self, job: str, since: int, channel: str) -> str:
        return f"/take/{job}.{since}.{channel}"

    def state(self, subject: NotificationSubject, flapping: Flapping | None = None, **changes: Any) -> None:
        """Let the job's state have the subject's outage, with changes."""
        state = JobState(outage=replace(subject.outage, **changes), flapping=flapping)
        self.mirror.states[subject.name] = Versioned(state, 1)
        (self.mirror.outages.discard if state.outage.ended else self.mirror.outages.add)(subject.name)

    async def message(self, *subjects: NotificationSubject, url: str = URL, **fields: Any) -> AlertMessage:
        return write_message(await self.facts(notification(*subjects, **fields), url))

    async def title(self, *subjects: NotificationSubject, **fields: Any) -> str:
        return (await self.message(*subjects, **fields)).title

    async def text(self, *subjects: NotificationSubject, **fields: Any) -> str:
        return as_text(await self.message(*subjects, **fields))

    def node(self, name: str, *, alive: bool, **tags: str) -> None:
        self.members[name] = Member(name, "127.0.0.1", 8946, tags, MemberStatus.ALIVE if alive else MemberStatus.FAILED)

    async def edits_of(self, job: str) -> list[Edit]:
        return self.edits.get(job, [])

    def _channel(self, name: str) -> Channel:
        if name not in self.channels:
            raise UnusableRecordError(f"there is no channel {name!r}")
        return self.channels[name]

    def channel(self, name: str, **fields: Any) -> None:
        self.channels[name] = parse_document(Channel, fields)
        self.mirror.table(CHANNELS)[name] = Versioned(ChannelRecord(self.channels[name]), 1)

    def silence(self, silence: Silence) -> None:
        key = self.mirror.keys.of(SILENCES)(str(len(self.mirror.table(SILENCES))))
        self.mirror._apply([StoreEvent(key, encode(silence), 1)])

    def job(self, name: str, **fields: Any) -> Job:
        """Add a job, or a new revision of it."""
        fields = {"schedule": "30 2 * * *", "timezone": "Europe/Berlin", **fields}
        by, since = fields.pop("by", "alice"), fields.pop("since", NOW - 30 * DAY)
        job = Job(name=name, since=since, created=since, **fields)
        self.mirror.jobs[name] = Versioned(job, 1)
        self.mirror.definitions[name] = job
        for parent in job.parents:
            self.mirror.dependents.setdefault(parent, set()).add(name)
        self.edits.setdefault(name, []).append(Edit(since, by, job))
        return job

    async def ran(self, job: str, group: int = DUE, output: bytes = b"", **fields: Any) -> Execution:
        """Store an execution, which failed with exit code 1 on db1 after a minute unless `fields` say otherwise."""
        ran = {
            "attempt": 1,
            "node": "db1",
            "state": ExecutionState.FAILED,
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


def failed(name: str, **fields: Any) -> NotificationSubject:
    """Return a subject: the run of half past two has failed, unless `fields` of it or its outage say otherwise."""
    told = {name: fields.pop(name) for name in NotificationSubject.__struct_fields__ if name in fields}
    outage = {"problem": OutageKind.FAILED, "since": DUE + 72 * SECOND, "due": NOW, "run_id": DUE, "last": DUE}
    return NotificationSubject(name, Outage(**{**outage, **fields}), **told)


def notification(*subjects: NotificationSubject, **fields: Any) -> Notification:
    return Notification(**{"channel": "ops", "made": NOW, "subjects": subjects, **fields})
