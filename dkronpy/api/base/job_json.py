"""Caches the JSON of jobs, and the text in which a search finds them, until their records or next fires change."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Callable, Iterable, Mapping, Sequence, Set
from dataclasses import dataclass
from typing import Final, NamedTuple, TypeVar

from dkronpy.api.base.access import Visibility
from dkronpy.api.base.responses import encode
from dkronpy.api.base.shapes import job_shape
from dkronpy.core.model.job import Job, JobState
from dkronpy.core.options.hidden_options import shown_options
from dkronpy.core.planner.timing.exclusions import Exclusions, early_fires
from dkronpy.core.planner.timing.fires import readable_schedule
from dkronpy.core.schedule import Schedule
from dkronpy.storage.catalog.chains import blockers, jobs_below
from dkronpy.storage.catalog.job_names import open_runs, state_of
from dkronpy.storage.catalog.mirror import Change, Mirror, Versioned

MAX_KEPT: Final = 20_000
"""How many jobs are cached."""
_LISTS: Final = 16
"""For how many sets of roles the array of all jobs is cached."""
_SLICE: Final = 500
"""How many jobs are handled before other tasks get a turn."""
_Item = TypeVar("_Item")
NEVER: Final = 1 << 63
"""A time (ns) that never comes."""


class ExtraFields(NamedTuple):
    """The fields that a feature sets in the JSON of jobs. They are cached `until` that time (ns), or until a record of
    the `kind` with that name changes."""

    of: Callable[[str, JobState], Mapping[str, object]]
    until: int
    kind: str


@dataclass(slots=True)
class _View:
    revision: int
    schedule: Schedule | None
    """None if the job has no schedule of its own, or if this version can't read it."""
    until: int = 0
    """The time (ns) from which `next` is out of date."""
    next: int | None = None
    body: bytes | None = None


class JobJson:
    """The jobs of the mirror as JSON. `now` returns ns since the epoch."""

    def __init__(self, mirror: Mirror, now: Callable[[], int]) -> None:
        self._mirror = mirror
        self._now = now
        self._views: dict[str, _View] = {}
        self._texts: dict[str, str] = {}
        self._names: list[str] | None = None
        self._lists: dict[Visibility | None, tuple[int, bytes]] = {}
        """The array of all jobs that callers see, and until when (ns) it is up to date. None: those who see all."""
        self.version = 0
        """Increases whenever the JSON of a job changes."""
        self.exclusions = self._read_calendars()
        self._sources: Sequence[Callable[[], ExtraFields | None]] = ()
        self._extras: list[ExtraFields] = []
        self._extra_kinds: set[str] = set()
        self._extras_until = 0
        mirror.subscribe(self._changed)

    def extend(self, sources: Sequence[Callable[[], ExtraFields | None]]) -> None:
        """Give all jobs the fields that these return."""
        self._sources, self._extras_until = sources, 0

    def _renew_extras(self) -> None:
        """Ask for the extra fields again, and drop the JSON of all jobs."""
        self._extras = [extra for source in self._sources if (extra := source()) is not None]
        self._extra_kinds = {extra.kind for extra in self._extras}
        self._extras_until = min((extra.until for extra in self._extras), default=NEVER)
        self._lists.clear()
        self.version += 1
        for view in self._views.values():
            view.body = None

    def body(self, stored: Versioned[Job], hidden: Set[str] = frozenset()) -> bytes:
        """Return the JSON of this revision of a job together with its current state. It leaves out the names of
        other jobs that are `hidden`."""
        now = self._now()
        if now >= self._extras_until:
            self._renew_extras()
        name = stored.value.name
        view = self._views.get(name)
        if view is None or view.revision != stored.revision:
            view = self._view(stored)
        if view.body is None or now >= view.until:
            state = state_of(self._mirror, name)
            self._advance(view, stored.value, state, now)
            view.body = self._encoded(view, stored.value, state)
        return self._encoded(view, stored.value, state_of(self._mirror, name), hidden) if hidden else view.body

    def _encoded(self, view: _View, job: Job, state: JobState, hidden: Set[str] = frozenset()) -> bytes:
        runs = list(open_runs(self._mirror, job.name))
        shape = job_shape(
            job,
            state,
            children=self._mirror.dependents.get(job.name, set()) - hidden,
            next=None if state.spent else view.next,
            running=len(runs),
            waiting=sum(run.waits for run in runs),
            blocked_by=blockers(self._mirror, job) - hidden,
        )
        for extra in self._extras:
            shape.update(extra.of(job.name, state))
        return encode(shape)

    def next(self, stored: Versioned[Job]) -> int | None:
        """Return the job's next fire (ns); None if it has none."""
        view = self._views.get(stored.value.name)
        if view is None or view.revision != stored.revision:
            view = self._view(stored)
        now = self._now()
        if now >= view.until:
            view.body = None
            self._advance(view, stored.value, state_of(self._mirror, stored.value.name), now)
        return view.next

    async def upcoming(self) -> list[tuple[int, str]]:
        """Return the next fire of each job that has one and is no shadow, as (time, job)."""
        jobs = (stored for stored in self.jobs() if not stored.value.shadow)
        return [(next, stored.value.name) async for stored in unhurried(jobs) if (next := self.next(stored))]

    def jobs(self, visibility: Visibility | None = None) -> list[Versioned[Job]]:
        """Return all jobs, or those that are visible, sorted by name."""
        if self._names is None:
            self._names = sorted(self._mirror.jobs)
        jobs = self._mirror.jobs if visibility is None else visibility.jobs
        return [jobs[name] for name in self._names if name in jobs]

    def text(self, job: Job) -> str:
        """Return what a search for words looks at, in lower case."""
        text = self._texts.get(job.name)
        if text is None:
            text = self._texts[job.name] = _searched(job)
        return text

    async def array(self, jobs: Iterable[Versioned[Job]], visibility: Visibility | None = None) -> bytes:
        """Return a JSON array of the jobs. With a `visibility`, it only names other jobs that are visible."""

        def body(stored: Versioned[Job]) -> bytes:
            return self.body(
                stored, frozenset() if visibility is None else visibility.hidden_relatives(stored.value.name)
            )

        return b"[" + b",".join([body(stored) async for stored in unhurried(jobs)]) + b"]"

    async def all(self, visibility: Visibility) -> bytes:
        """Return a JSON array of all jobs that are visible, sorted by name."""
        now = self._now()
        if now >= self._extras_until:
            self._renew_extras()
        limited = None if visibility.unlimited else visibility
        until, body = self._lists.get(limited, (0, b""))
        if now < until:
            return body
        version, jobs = self.version, self.jobs(visibility)
        body = await self.array(jobs, limited)
        views = [self._views.get(stored.value.name) for stored in jobs]
        if version == self.version and all(views):
            if len(self._lists) >= _LISTS:
                self._lists.clear()
            self._lists[limited] = min((view.until for view in views if view), default=NEVER), body
        return body

    def _view(self, stored: Versioned[Job]) -> _View:
        job = stored.value
        view = _View(stored.revision, readable_schedule(job))
        current = self._mirror.jobs.get(job.name)
        if current is not None and current.revision == stored.revision:
            if len(self._views) >= MAX_KEPT:
                self._views.clear()
            self._views[job.name] = view
        return view

    def _advance(self, view: _View, job: Job, state: JobState, now: int) -> None:
        """Compute the next fire if the known one has passed."""
        if now >= view.until:
            early = early_fires(state)
            view.next = None if view.schedule is None else self.exclusions.next_fire(job, view.schedule, now, early)
            view.until = NEVER if view.next is None else view.next

    def _changed(self, changes: Sequence[Change]) -> None:
        for change in changes:
            match change.kind:
                case "edits" | "activity":  # as frequent as jobs
                    continue
                case "states" | "runs":
                    self._stale(change.name)
                case "jobs":
                    self._views.pop(change.name, None)
                    self._texts.pop(change.name, None)
                    for job in (change.old, change.new):
                        for parent in () if job is None else job.parents:
                            self._stale(parent)
                    if change.old is None or change.new is None:
                        self._names = None
                case "calendars":
                    self.exclusions = self._read_calendars()
                    self._views.clear()
                case "executors":  # their descriptions say which options are hidden
                    self._views.clear()
                    self._texts.clear()
                case "timezone":
                    self._views.clear()
                    self._extras_until = 0
                case "cursor" if change.old and change.new and change.new.time < change.old.time:
                    self._views.clear()  # the clock was ahead and has been corrected
                    self._extras_until = 0
                case kind if kind in self._extra_kinds:
                    self._extras_until = 0
                case _:
                    continue
            if change.name in self._mirror.dependents:
                for name in jobs_below(self._mirror, change):
                    self._stale(name)
            self._lists.clear()
            self.version += 1

    def _read_calendars(self) -> Exclusions:
        return Exclusions({name: stored.value for name, stored in self._mirror.calendars.items()})

    def _stale(self, name: str) -> None:
        view = self._views.get(name)
        if view is not None:
            view.body = None


def _searched(job: Job) -> str:
    config = shown_options(job, job).get("executor_config", job.executor_config)
    parts = [job.name, job.displayname, job.owner, config.get("command", ""), config.get("url", "")]
    for table in (job.tags, job.metadata):
        parts += [f"{key}={value}" for key, value in table.items()]
    return "\n".join(parts).lower()


async def unhurried(items: Iterable[_Item], at_once: int = _SLICE) -> AsyncIterator[_Item]:
    """Yield the items, and let other tasks run after each `at_once` of them."""
    for index, item in enumerate(items, 1):
        yield item
        if index % at_once == 0:
            await asyncio.sleep(0)
