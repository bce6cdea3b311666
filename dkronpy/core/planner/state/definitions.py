"""The job definitions that the leader schedules by, and the edits that it has yet to adopt (switch to).

The cursor marks up to which fire the leader has decided. Before the leader adopts an edit, it must decide the job's
backlog: its past fires that have no outcome yet."""

from collections import deque
from collections.abc import Container, Iterator, Mapping, Sequence

import msgspec
from msgspec.structs import replace

from dkronpy.core.model.chain_index import ChainIndex
from dkronpy.core.model.job import Edit, Job
from dkronpy.core.model.job_state import EMPTY_STATE, JobState
from dkronpy.core.model.outage import Urgency
from dkronpy.core.model.records import Cursor, Sweep
from dkronpy.core.planner.admission.fair_queue import Rank
from dkronpy.core.planner.chains.graph import is_urgent
from dkronpy.core.planner.state.state_table import StateTable
from dkronpy.core.planner.timing.backlog import (
    BacklogSpan,
    DecidedFires,
    find_undecided_ranges,
    split_by_definition,
    sweep_ranges,
)
from dkronpy.core.planner.timing.clock_correction import MAX_CLOCK_SKEW_NS
from dkronpy.core.planner.timing.early_fires import early_fires
from dkronpy.core.planner.timing.fires import is_follow_up, next_fire, with_spread
from dkronpy.core.planner.timing.preparation import PreparedTimeline, compile_or_log
from dkronpy.core.planner.timing.timeline import FireTimeline
from dkronpy.core.schedule import Schedule
from dkronpy.core.schedule.base import END_OF_SCHEDULES_NS
from dkronpy.core.schedule.zones import default_zone
from dkronpy.core.values.units import SECOND, TimeNs

MAX_DEPENDENTS_WAIT_NS = 30 * SECOND
"""How long a new job waits for dependent jobs whose writer may have died. Its fires are caught up afterwards."""


class JobBacklog(msgspec.Struct):
    """A job with undecided past fires or unadopted edits. `adopted` is its definition before the `edits`."""

    adopted: Job | None
    edits: list[Edit]
    first_fire: TimeNs = 0
    """The oldest fire that downtime has left undecided, or 0."""


class JobDefinitions:
    """The jobs as the leader schedules them. `cursor` and `states` already include the commit that is under way."""

    def __init__(self, cursor: Cursor, states: Mapping[str, JobState], now: TimeNs) -> None:
        self.cursor = replace(cursor, restored=now) if cursor.restored > now else cursor  # Its clock was ahead.
        self.now = now
        """The time of the last plan. It stands still when the clock goes back a little."""
        self.zone = default_zone()
        """The zone of jobs that name none. If it changes, the schedules are out of date."""
        self.jobs: dict[str, Job] = {}
        """Adopted definitions."""
        self.shadows: set[str] = set()
        self.states = StateTable.of(states)
        self.dependents: dict[str, set[str]] = {}
        """Dependent jobs by parent, according to their `current` definitions."""
        self._urgent_dependents: set[str] = set()
        self.chains = ChainIndex()
        """The steps of chains, also by their `current` definitions."""
        self.timeline = FireTimeline()
        self.backlogs: dict[str, JobBacklog] = {}
        self.edited: dict[str, JobBacklog] = {}
        """Those of the `backlogs` that have edits."""
        self.pending_adoptions: set[str] = set()
        """The `edited` jobs that are not new. While there are any, the cursor must not move: an adoption knows which
        fires are decided because the adopted definition was scheduled up to the cursor."""
        self.newly_edited: dict[str, None] = {}
        """The jobs whose newest edits the planner has yet to look at."""
        self.upcoming_edits: dict[str, deque[Edit]] = {}
        """Edits that do not apply yet, by job: the server that wrote them has a clock that is ahead, a new job waits
        for its dependent jobs, or the job is `compiling`."""
        self.compiling: Container[str] = ()
        """The jobs whose new schedules or calendars another thread is still compiling."""

    def state(self, name: str) -> JobState:
        return self.states.get_or(name, EMPTY_STATE)

    def current(self, name: str) -> Job | None:
        """Return the definition that applies now, even if it still waits for its adoption."""
        return self.backlogs[name].edits[-1].job if self.has_unadopted_edit(name) else self.jobs.get(name)

    def is_finished_ephemeral(self, name: str) -> bool:
        """Return whether the job is ephemeral and has succeeded. While an edit waits, the name may already belong to a
        new job, so the answer is no until the adoption."""
        job = self.jobs.get(name)
        if job is None or not job.ephemeral or name in self.edited or name in self.upcoming_edits:
            return False
        return self.state(name).spent

    def _unfinished_job(self, name: str) -> Job | None:
        """Return the job unless it has expired, or is a finished ephemeral job."""
        job = None if self.is_finished_ephemeral(name) else self.current(name)
        return None if job is None or job.has_expired(self.now) else job

    def is_urgent(self, job: Job) -> bool:
        """Return whether the job is urgent, or is needed by an urgent job that its parents can still start."""
        if not self._urgent_dependents or not (job.chain_name or job.name in self.dependents):  # This saves a search.
            head = self.current(job.chain) if job.chain else None
            return job.notify.level is Urgency.URGENT or (head is not None and head.notify.level is Urgency.URGENT)
        return is_urgent(job, self._unfinished_job, self.dependents)

    def rank(self, job: Job) -> Rank:
        return Rank(not self.is_urgent(job), -job.priority)

    def has_unadopted_edit(self, name: str) -> bool:
        """Return whether an edit of the job applies now and waits for its adoption."""
        return name in self.edited

    def load_adopted(self, prepared: PreparedTimeline) -> Iterator[None]:
        """Schedule the `jobs`, which an earlier leader has adopted, and yield whenever other tasks may run."""
        yield from prepared.update(self.jobs, self.cursor)
        self.timeline = prepared.timeline
        for job in prepared.dependents_and_shadows.values():
            self._update_dependents(None, job)
            if job.shadow:
                self.shadows.add(job.name)
            yield
        for name in self.states.spent_among(self.jobs):
            self.timeline.remove(name)

    def adopt(self, job: Job) -> None:
        """Schedule the job by this definition from the cursor on."""
        self.jobs[job.name] = job
        (self.shadows.add if job.shadow else self.shadows.discard)(job.name)
        schedule = self.schedule(job)
        if schedule is None or (job.ephemeral and self.state(job.name).spent):
            self.timeline.remove(job.name)
            return
        self.timeline.put(job, schedule, max(self.cursor.decided_until(job.name), job.since))

    def forget(self, name: str) -> None:
        """Stop scheduling a deleted job."""
        self.jobs.pop(name, None)
        self.shadows.discard(name)
        self.timeline.remove(name)

    def schedule(self, job: Job) -> Schedule | None:
        """Return the compiled schedule, or None if the job has parents or this release can't read its schedule."""
        if (known := self.timeline.schedule(job)) is not None:
            return known
        schedule = compile_or_log(job)
        return None if schedule is None else with_spread(job, schedule)

    def edits_to_adopt(self, name: str) -> list[Edit]:
        """Return the edits to adopt next. These are all that apply, unless an adoption has already decided fires after
        an edit that it had not seen. That adoption then finishes with its original edits."""
        edits = self.backlogs[name].edits
        adoption = self.state(name).adopting
        if adoption is not None and any(adoption.since < edit.since <= adoption.decided for edit in edits):
            return [edit for edit in edits if edit.since <= adoption.since]
        return edits

    def backlog_spans(self, name: str, edits: Sequence[Edit]) -> list[BacklogSpan]:
        """Return the time spans of the job's undecided fires, oldest first, given the `edits` to adopt next."""
        adopted = self.backlogs[name].adopted
        spans = self._spans_before_creation(name, edits)
        if adopted is None and len(edits) == 1 and self.cursor.decided_until(name) <= edits[0].since:
            return spans  # This is a new job, the most common kind of edit.
        state = self.state(name)
        definitions = [(0 if adopted is None else adopted.since, adopted), *((edit.since, edit.job) for edit in edits)]
        parts = split_by_definition(find_undecided_ranges(name, self.cursor, state, edits), definitions)
        if not parts:
            return spans
        if state.spent:
            renewed_at = find_renewal(adopted, edits) or END_OF_SCHEDULES_NS
            parts = [part for part in parts if not part[0].ephemeral or part[0].since >= renewed_at]
        settled = self.decided_fires(name, edits)
        early = early_fires(state)
        parts = [*_split_at(self.cursor.restored, parts)]  # Fires on both sides of it can't share a record.
        for job, after, until in _split_at(early[-1], parts) if early else parts:
            schedule = self.schedule(job)
            fire = None if schedule is None else next_fire(job, schedule, after)
            if schedule is not None and fire is not None and fire <= until:
                already_decided = settled
                if job is adopted:
                    already_decided = DecidedFires(early=early) if early and after < early[-1] else None
                if already_decided is not None and not already_decided.has_any_in(after, until):
                    already_decided = None  # Only the fires of a span without exceptions can share a record.
                spans.append(BacklogSpan(job, schedule, after, until, already_decided))
        return sorted(spans, key=lambda span: span.until)

    def _spans_before_creation(self, name: str, edits: Sequence[Edit]) -> list[BacklogSpan]:
        """Return the spans of a new job's fires from before its creation. An `@after` schedule may start late, so its
        fire still counts within that grace period, whatever a deleted job of the same name ran."""
        spans: list[BacklogSpan] = []
        previous = self.backlogs[name].adopted
        adoption = self.state(name).adopting
        deleted_at = 0
        for edit in edits:
            job = edit.job
            since = edit.since
            schedule = self.schedule(job) if job is not None and previous is None else None
            if job is not None and schedule is not None and schedule.grace is not None:
                after = max(_decided_before(edit), since - schedule.grace - 1)
                fire = next_fire(job, schedule, after)
                if fire is not None and fire <= since and (adoption is None or adoption.decided < since):
                    already_decided = self.decided_fires(name, edits) if fire > deleted_at else None
                    spans.append(BacklogSpan(job, schedule, after, since, already_decided))
            previous = job
            if job is None:
                deleted_at = since
        return spans

    def decided_fires(self, name: str, edits: Sequence[Edit]) -> DecidedFires | None:
        """Return which fires after the first of these edits are decided already, or None if there are none. The adopted
        definition was scheduled up to the cursor, apart from the backlogs in `Cursor.sweeps`."""
        old = self.backlogs[name].adopted
        state = self.state(name)
        if not edits:
            return None
        since = edits[0].since
        until = self.cursor.decided_until(name)
        schedule = None if old is None or until <= since else self.schedule(old)
        early = early_fires(state)
        if schedule is None and not state.settled and not early:
            return None
        undecided = tuple(sweep_ranges(name, self.cursor, state))
        return DecidedFires(old, schedule, since, until, undecided, frozenset(state.settled), early)

    def _update_dependents(self, old: Job | None, new: Job | None) -> None:
        self.chains.note_edit(old, new)
        if old is not None:
            self._urgent_dependents.discard(old.name)
            for parent in old.parents:
                self.dependents[parent].discard(old.name)
                if not self.dependents[parent]:
                    del self.dependents[parent]
        if new is not None:
            for parent in new.parents:
                self.dependents.setdefault(parent, set()).add(new.name)
            if new.notify.level is Urgency.URGENT and (new.parents or new.chain):
                self._urgent_dependents.add(new.name)

    def add_edit(self, name: str, edit: Edit) -> None:
        """Add an edit, unless it is known. The edits of a job arrive in order."""
        backlog = self.backlogs.get(name)
        upcoming = self.upcoming_edits.get(name)
        known = upcoming or (backlog and backlog.edits)
        if edit.since > (known[-1].since if known else self.state(name).adopted):
            self.upcoming_edits.setdefault(name, deque()).append(edit)

    def next_edit_time(self, name: str) -> TimeNs:
        """Return when the job's first upcoming edit begins. Parents are written before their dependent jobs, so a new
        parent waits for those: a run that ended in between would start none of them, and leave no record of that. For
        the same reason, a dependent job doesn't wait while it is `compiling`."""
        edits = self.upcoming_edits[name]
        if self.state(name).adopting is not None:
            return edits[0].since
        if name in self.compiling and not (edits[-1].job is not None and edits[-1].job.parents):
            return END_OF_SCHEDULES_NS
        is_incomplete = len(self.dependents.get(name, ())) < edits[0].dependents
        return edits[0].since + (MAX_DEPENDENTS_WAIT_NS if is_incomplete and len(edits) == 1 else 0)

    def begin_edits(self, now: TimeNs) -> None:
        """Move the edits that apply now, or that an earlier leader has begun to adopt, to the job's backlog."""
        for name, edits in list(self.upcoming_edits.items()):
            adoption = self.state(name).adopting
            until = now if adoption is None else max(now, adoption.since)
            while edits and self.next_edit_time(name) <= until:
                self._update_dependents(self.current(name), edits[0].job)
                backlog = self.backlogs.get(name) or JobBacklog(self.jobs.get(name), [])
                backlog.edits.append(edits.popleft())
                self.set_backlog(name, backlog)
                self.newly_edited[name] = None
            if not edits:
                del self.upcoming_edits[name]

    def set_backlog(self, name: str, backlog: JobBacklog) -> None:
        """Note a backlog that has edits."""
        self.backlogs[name] = self.edited[name] = backlog
        if backlog.adopted is not None:
            self.pending_adoptions.add(name)
        self.timeline.remove(name)  # The adoption decides the old definition's remaining fires.

    def remove_backlog(self, name: str) -> None:
        del self.backlogs[name]
        self.edited.pop(name, None)
        self.pending_adoptions.discard(name)

    def has_future_edits(self, now: TimeNs) -> bool:
        """Return whether a server whose clock is ahead of the others' has written an edit."""
        return any(edits[-1].since > now + MAX_CLOCK_SKEW_NS for edits in self.upcoming_edits.values())

    def awaits_edit(self, name: str, at: TimeNs) -> bool:
        """Return whether a trigger for this time has to wait for the definition that applies then."""
        upcoming = self.upcoming_edits.get(name, ())
        return name in self.backlogs or any(edit.since <= at or name not in self.jobs for edit in upcoming)

    def create_sweep(self, horizon: TimeNs) -> Iterator[None]:
        """Move the fires before the horizon into a `Sweep`, and create the backlogs of the jobs that have such fires.

        This yields after each job, because a leader that is unresponsive for all of them would be replaced."""
        has_older_sweeps = bool(self.cursor.sweeps)
        overdue: list[Job] = []
        while (head := self.timeline.peek()) is not None and head[0] < horizon:
            job, schedule = self.timeline.definition(head[1])
            self.timeline.put(job, schedule, horizon - 1)
            overdue.append(job)
            yield
        if overdue:
            # The cursor (horizon, "") leaves the fires at the horizon itself to the timeline.
            sweep = Sweep(self.cursor.time, self.cursor.job, horizon - 1)
            self.cursor = replace(self.cursor, time=horizon, job="", sweeps=(*self.cursor.sweeps, sweep))
        for job in self.jobs.values() if has_older_sweeps else overdue:
            backlog = self.backlogs[job.name] = JobBacklog(job, [])
            if spans := self.backlog_spans(job.name, ()):
                backlog.first_fire = spans[0].first_fire
            else:
                del self.backlogs[job.name]
            yield


def find_renewal(adopted: Job | None, edits: Sequence[Edit]) -> TimeNs | None:
    """Return the time of the first edit after which an ephemeral job's success no longer counts."""
    previous = adopted
    for edit in edits:
        if edit.job is None or is_follow_up(previous, edit.job):
            return edit.since
        previous = edit.job
    return None


def _decided_before(edit: Edit) -> TimeNs:
    """Return the time up to which a job that is brought back from the trash or a backup has had its outcomes."""
    state = edit.restored or EMPTY_STATE
    return max(state.decided, state.last_success or 0, state.last_error or 0, state.last_missed or 0)


def _split_at(time: TimeNs, parts: Sequence[tuple[Job, TimeNs, TimeNs]]) -> Iterator[tuple[Job, TimeNs, TimeNs]]:
    """Split the part (job, after, until] that has this time within it."""
    for job, after, until in parts:
        yield from [(job, after, time), (job, time, until)] if after < time < until else [(job, after, until)]
