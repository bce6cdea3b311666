"""Writes silences, which hold back notifications, and signs the links with which users acknowledge a job's failure."""

import secrets
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from typing import Final
from urllib.parse import quote

from msgspec.structs import replace
from pydantic import TypeAdapter, ValidationError

from dkronpy.core.model.auth.audit import MAX_DETAIL_CHARS, AuditAction, AuditEvent, ObjectKind
from dkronpy.core.model.auth.credentials import AcknowledgeLink
from dkronpy.core.model.job_state import JobState
from dkronpy.core.model.outage import OWNER_CHANNEL
from dkronpy.core.model.records import IdempotentRequest
from dkronpy.core.values.differences import FieldValues
from dkronpy.core.values.fields import SpecError
from dkronpy.core.values.times import format_rfc3339
from dkronpy.core.values.units import DAY, TimeNs
from dkronpy.features.alerts.kinds import CHANNELS, SILENCES, required_channels, required_jobs
from dkronpy.features.alerts.model.silence import AcknowledgeSpec, Silence, SilenceSpec
from dkronpy.features.alerts.state.silences import find_blackout_errors, is_over
from dkronpy.storage.catalog.job_names import state_of
from dkronpy.storage.catalog.keys import encode
from dkronpy.storage.catalog.mirror import Mirror
from dkronpy.storage.catalog.writers.links import LinkExpiredError, LinkNotFoundError, LinkWriter
from dkronpy.storage.catalog.writing import JobError, JobNotFoundError, NotBrokenError, Writer, guard_unchanged
from dkronpy.storage.store.contract import Delete, Guard, Operation, Put, Store

# ---- Which jobs are failing, and which are silenced.


def failing_since(state: JobState) -> TimeNs | None:
    """Return since when a job flaps or is broken; None if it does neither."""
    times = [state.flapping.since] if state.flapping is not None and state.is_flapping else []
    if state.outage is not None and not state.outage.ended:
        times.append(state.outage.since)
    return min(times, default=None)


def silences_of(mirror: Mirror, job: str) -> dict[str, Silence]:
    """Return the silences that name only this job, by id."""
    return {id: stored.value for id, stored in mirror.table(SILENCES).items() if stored.value.jobs == (job,)}


# ---- Creating and ending silences.

_CanSee = Callable[[str], bool]
MAX_TEAM_SILENCES: Final = 1000
MAX_JOB_SILENCES: Final = 20
MAX_TEAM_PATTERNS: Final = 2000
"""Patterns with `*` are limited, because each one is tested for every job that fails or is shown."""
LINK_VALID_DAYS: Final = 7
"""For at least how many days the link in a message works."""


class SilenceWriter(Writer):
    def __init__(self, store: Store, mirror: Mirror, now: Callable[[], TimeNs], links: LinkWriter) -> None:
        super().__init__(store, mirror, now)
        self._links = links

    def current(self) -> dict[str, Silence]:
        """Return the silences that are not over by id, the oldest first."""
        now = self._now()
        stored = self._mirror.table(SILENCES)
        ids = sorted(stored, key=lambda id: (stored[id].value.since, id))
        return {id: stored[id].value for id in ids if not is_over(stored[id].value, now)}

    async def create(
        self,
        spec: SilenceSpec,
        *,
        by: str,
        sees: _CanSee = lambda _: True,
        sees_channel: _CanSee = lambda _: True,
    ) -> tuple[str, Silence]:
        """Store a silence, and return it with its id. Jobs and channels that the author doesn't see look as if they
        didn't exist. Raises SpecError, and JobError if there are too many."""

        def make(now: TimeNs) -> Silence:
            silence = spec.to_silence(now, by, self._mirror.outages)
            if errors := [*self._name_errors(silence, sees, sees_channel), *_time_errors(silence, now)]:
                raise SpecError(errors)
            return silence

        return await self._add(make, by)

    async def acknowledge(self, job: str, spec: AcknowledgeSpec, *, by: str) -> tuple[str, Silence]:
        """Acknowledge a job's failure, replacing any earlier acknowledgement. Raises a JobError if the job does not
        exist or is not broken, or if there are too many silences."""

        def make(now: TimeNs) -> Silence:
            if job not in self._mirror.jobs:
                raise JobNotFoundError(job)
            names = (job, *self._mirror.jobs[job].value.steps)  # A step fails before its chain's run has ended.
            if all(failing_since(state_of(self._mirror, name)) is None for name in names):
                raise NotBrokenError("", f"job {job!r} is not failing: to suppress its next alert, silence it")
            taken = (old for old in silences_of(self._mirror, job).values() if old.taken and not is_over(old, now))
            return spec.to_silence(job, now, by, next((old.reason for old in taken), ""))

        return await self._add(make, by)

    async def delete(self, id: str, *, by: str) -> None:
        def audit(old: Silence | None, _: None) -> Put:
            assert old is not None, "only a change is audited"
            detail = _summarize(old)
            return self._audit(by, AuditAction.DELETED, ObjectKind.SILENCE, old.job, detail=detail, old={"id": id})

        await self._update(SILENCES, id, lambda _: None, audit)

    async def _add(self, make: Callable[[TimeNs], Silence], by: str) -> tuple[str, Silence]:
        """Store the silence that `make` returns for the current time. The commit checks and rewrites the key
        `dependency_marker`, so it conflicts with a concurrent deletion of the job or acknowledgement."""
        keys = self._keys
        mirror = self._mirror
        while True:
            guards = [await self._guard_dependencies()]
            silence = make(self._now())
            job = silence.job
            id = secrets.token_hex(4)
            of_job = silences_of(mirror, job) if job else {}
            replaced = [other for other, old in of_job.items() if old.taken and silence.taken]
            of_team = self._find_team_silences(silence)
            if (wildcards := _count_wildcards([silence])) and wildcards + _count_wildcards(of_team) > MAX_TEAM_PATTERNS:
                problem = f"the silences would have more than {MAX_TEAM_PATTERNS} patterns with *"
                raise JobError("", f"{problem}: end some, or use fewer patterns that cover more")
            if len(of_team) - len(replaced) >= MAX_TEAM_SILENCES:
                fix = "end some, or use patterns such as db-*"
                raise JobError("", f"there are {MAX_TEAM_SILENCES} silences already: {fix}")
            if len(of_job) - len(replaced) >= MAX_JOB_SILENCES:
                raise JobError("jobs", f"job {job!r} has {MAX_JOB_SILENCES} silences already: end some")
            guards.append(Guard(keys.of(SILENCES)(id), 0))
            # One of its jobs and one of its channels must still exist, or nothing would delete the silence with them.
            guards += [guard_unchanged(keys.job(name), mirror.jobs[name]) for name in required_jobs(silence)[:1]]
            if channels := required_channels(silence):
                guards.append(guard_unchanged(keys.of(CHANNELS)(channels[0]), mirror.get(CHANNELS, channels[0])))
            action = AuditAction.ACKNOWLEDGED if silence.taken else AuditAction.CREATED
            detail = _describe_authors(silence, by) + _summarize(silence)
            operations: list[Operation] = [
                Put(keys.of(SILENCES)(id), encode(silence)),
                *(Delete(keys.of(SILENCES)(other)) for other in replaced),
                Put(keys.dependency_marker, f"{silence.since} {job}".encode()),
                self._audit(by, action, ObjectKind.SILENCE, job, detail=detail, new=_audit_values(id, silence)),
            ]
            if await self._commit(guards, operations, IdempotentRequest(job, id)) is not None:
                return id, silence

    def _find_team_silences(self, silence: Silence) -> list[Silence]:
        """Return the stored silences of this silence's team, which is the team of its first job or pattern."""

        def team_of(one: Silence) -> str:
            name = next(iter(one.jobs), "")
            return self._mirror.teams.team_of(name, self._mirror.definitions.get(name))

        team = team_of(silence)
        return [stored.value for stored in self._mirror.table(SILENCES).values() if team_of(stored.value) == team]

    def _name_errors(self, silence: Silence, sees: _CanSee, sees_channel: _CanSee) -> Iterator[tuple[str, str]]:
        """Yield an error for each job and channel that doesn't exist."""
        for index, name in enumerate(silence.jobs):
            if "*" not in name and not (name in self._mirror.jobs and sees(name)):
                yield f"jobs.{index}", f"there is no job {name[:80]!r}: correct the name, or write a pattern with *"
        for index, name in enumerate(silence.channels):
            exists = name == OWNER_CHANNEL or (name in self._mirror.table(CHANNELS) and sees_channel(name))
            if "*" not in name and not exists:
                yield f"channels.{index}", f"there is no channel {name[:80]!r}: dkron channel list shows them"

    # ---- The links in messages. They are not stored: their signature covers all that they say.

    async def acknowledge_path(self, job: str, since: TimeNs, channel: str) -> str:
        """Return the path with which the readers of a channel can acknowledge the failure that began at `since`. The
        path stays the same all day. Raises StoreError."""
        stored = self._mirror.link_secret
        secret = await self._links.ensure_secret() if stored is None else stored.value
        link = AcknowledgeLink(job, since, self._now() // DAY + LINK_VALID_DAYS, channel)
        return f"/take/{quote(job, safe='')}/{quote(link.to_token(secret), safe='')}"

    def verify_link(self, job: str, token: str) -> AcknowledgeLink:
        """Return the link that a token stands for. Raises LinkNotFoundError or LinkExpiredError."""
        secret = self._mirror.link_secret
        link = None if secret is None else AcknowledgeLink.from_token(secret.value, job, token)
        if link is None:
            raise LinkNotFoundError
        if self._now() // DAY > link.last_day:
            raise LinkExpiredError("", "This link has expired. Use the one in the newest message.")
        since = failing_since(state_of(self._mirror, job)) if job in self._mirror.jobs else None
        if since is None:
            raise LinkExpiredError("", "This failure is over.")
        if since > link.since:
            raise LinkExpiredError("", "This link is for an earlier failure. Use the one in the newest message.")
        return link


def _count_wildcards(silences: Iterable[Silence]) -> int:
    return sum("*" in name for silence in silences for name in (*silence.jobs, *silence.nodes, *silence.channels))


def _time_errors(silence: Silence, now: TimeNs) -> Iterator[tuple[str, str]]:
    """Yield an error if a silence would never apply."""
    if errors := find_blackout_errors(silence.windows, "windows"):
        yield from errors
    elif silence.until is not None and silence.until <= now:
        yield "until", f"has passed: write a time after {format_rfc3339(now)[:19]}Z"
    elif is_over(silence, now):
        yield "windows", "none of them lies between now and the end of the silence: correct their times"


# ---- Silences in the audit log, which outlasts them.


def _audit_values(id: str, silence: Silence) -> FieldValues:
    """Return a silence as users write it, with its id and its author."""
    spec = SilenceSpec(
        silence.jobs,
        silence.nodes,
        silence.channels,
        until=silence.until,
        until_success=silence.until_success or None,
        windows=silence.windows,
        reason=silence.reason[:MAX_DETAIL_CHARS],
    )
    return {**spec.to_document(), "for": None, "id": id, "by": silence.by}


def rebuild_silences(events: Iterable[AuditEvent]) -> dict[str, Silence]:
    """Rebuild the silences, by id, from audit events that are sorted oldest first. A silence that was ended or replaced
    gets that time as its `until`. Releases up to 0.3.0 record no values, so their silences are missing."""
    silences: dict[str, Silence] = {}
    acknowledgements: dict[str, str] = {}
    reader = TypeAdapter(SilenceSpec)
    for event in events:
        values = {one.field: one.new or one.old for one in event.changes}
        id = values.pop("id", "")
        by = values.pop("by", "")
        taken = event.action == AuditAction.ACKNOWLEDGED
        ended = acknowledgements.get(event.name, "") if taken else id
        if (old := silences.get(ended)) is not None:
            silences[ended] = replace(old, until=min(old.until or event.at, event.at))
        if taken:
            acknowledgements[event.name] = id
        if values:
            with suppress(ValidationError, SpecError):  # the values were cut, or a later release wrote them
                silences[id] = replace(reader.validate_python(values).to_silence(event.at, by, ()), taken=taken)
    return silences


def _describe_authors(silence: Silence, by: str) -> str:
    """Return the beginning of an audit event's detail: the names in a silence that differ from the caller's."""
    author = silence.handed_over_by or silence.by
    return (f"as {author}, " if author != by else "") + (f"for {silence.by}, " if silence.handed_over_by else "")


def _summarize(silence: Silence) -> str:
    """Describe a silence for the audit log. A single job is left out, because the event's `name` has it."""
    named = {"jobs": () if silence.job else silence.jobs, "nodes": silence.nodes, "channels": silence.channels}
    parts = [f"{kind} {' '.join(names)}" for kind, names in named.items() if names]
    if silence.windows:
        parts.append("in maintenance windows")
    if silence.until is not None:
        parts.append(f"until {format_rfc3339(silence.until)[:19]}Z")
    elif silence.until_success:
        parts.append("until it works again")
    return ": ".join(filter(None, (", ".join(parts), silence.reason)))
