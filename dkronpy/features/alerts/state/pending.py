"""Tracks which jobs, alarms and silences the leader must evaluate for notifications, and when.

The leader evaluates in batches, so that failures which happen close together share a message. A batch's id is a time:
the batch handles the outages whose `due` time is not later than its id."""

import heapq
from collections import defaultdict
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from typing import Final

from dkronpy.core.model.alert_state import RecipientKey
from dkronpy.core.model.job_state import JobState
from dkronpy.core.model.outage import Outage
from dkronpy.core.values.units import SECOND, DurationNs, TimeNs
from dkronpy.features.alerts.model.notification import (
    URGENT_ALARMS,
    Alarm,
    Notification,
    NotificationSubject,
    node_of_alarm,
)
from dkronpy.features.alerts.model.silence import Silence
from dkronpy.features.alerts.state.floods import BatchThrottle
from dkronpy.features.alerts.state.outbox import LastMessages
from dkronpy.features.alerts.state.silences import SilenceIndex, find_active_silence
from dkronpy.util.work import IncrementalWork

_FIRST_BATCH_DELAY_NS: Final = 10 * SECOND
"""How long a new leader lets the nodes connect before it judges which nodes are away."""
_SubjectsByTeam = dict[tuple[RecipientKey, str], list[NotificationSubject]]


@dataclass(slots=True)
class NotificationBatch:
    """The jobs and alarms that are evaluated together. The batch is complete when `Cursor.notified` stores its `id`."""

    id: TimeNs
    began: TimeNs
    jobs: list[str]
    """The jobs that remain to be evaluated, in reverse order."""
    last_messages: Mapping[str, LastMessages] = field(default_factory=dict[str, LastMessages])
    """The newest messages about each job when the batch began."""
    subjects: _SubjectsByTeam = field(default_factory=lambda: defaultdict(list))
    """What each receiver is told about each team. Teams get separate notifications."""
    completion: IncrementalWork[None] | None = None
    """The work that remains once all jobs are evaluated."""

    def add(self, receiver: RecipientKey, subject: NotificationSubject) -> None:
        self.subjects[receiver, subject.team].append(subject)


class PendingAlerts:
    """The work for coming batches. `after` is how long the first failure waits for others. `notified` is the id of the
    newest batch that has produced its notifications, although some may not be stored yet."""

    def __init__(
        self, alarms: Mapping[str, Alarm], silences: Mapping[str, Silence], *, notified: TimeNs, after: DurationNs
    ) -> None:
        self.alarms = dict(alarms)
        self.silences = dict(silences)
        self.last_batch_id = notified
        self.batch_delay = after
        self._throttle = BatchThrottle(after)
        self.batch: NotificationBatch | None = None
        self.jobs: dict[str, None] = {}
        """The jobs for the next batch, as an ordered set."""
        self._batch_deadline: TimeNs | None = None
        self.open_jobs: set[str] = set()
        """The jobs that are unhealthy, or that a receiver still believes to be unhealthy."""
        self.watched_jobs: set[str] = set()
        """The open jobs whose next failure needs another evaluation."""
        self.incident_owners: dict[str, str] = {}
        """The present names of renamed jobs, by the names of the incidents that they had open at the last `load`."""
        self.awaiting_success = {silence.job for silence in silences.values() if silence.until_success}
        """Jobs whose next success may end a silence."""
        self.silence_index = SilenceIndex(silences)
        self._evaluation_times: dict[str, TimeNs] = {}
        """The time of each job's next evaluation. The key "" stands for alarms."""
        self._heap: list[tuple[TimeNs, str]] = []
        """The same times as a heap. Entries that disagree with `_evaluation_times` are stale, and are skipped."""
        self.to_delete: list[tuple[str, str]] = []
        """Alarms and silences to delete once the batch is written, as (kind, id)."""

    def load(self, states: Mapping[str, JobState], now: TimeNs) -> None:
        """Queue the jobs that may need a notification, when this server becomes the leader."""
        for name, state in states.items():
            if self._is_open(state) or name in self.awaiting_success:
                self.jobs[name] = None
                if state.told is not None and (log := state.told.log_at(self.last_batch_id)).heard and log.opened_as:
                    self.incident_owners[log.opened_as] = name
        if self.jobs or self.alarms or self.silences:
            self.start_batch_by(now + min(self.batch_delay, _FIRST_BATCH_DELAY_NS))

    def _is_open(self, state: JobState) -> bool:
        log = state.told
        return (
            state.is_broken_or_flapping
            or (state.outage is not None and self.is_pending(state.outage))
            or (log is not None and (log.round > self.last_batch_id or len(log.after.heard) > 0))
            or (state.pace is not None and state.pace.noticed > (0 if log is None else log.after.trend))
        )

    # ---- inputs

    def due_time(self, now: TimeNs) -> TimeNs:
        """Return the `due` time for an event that happens now. It is later than the id of every batch so far."""
        return max(now + self.batch_delay, (self.last_batch_id if self.batch is None else self.batch.id) + 1)

    def is_pending(self, outage: Outage) -> bool:
        """Return whether the outage, or its end, still waits for a batch."""
        return max(outage.due, outage.recovery_due) > self.last_batch_id

    def add(self, jobs: Iterable[str], now: TimeNs) -> None:
        """Queue jobs for the next batch."""
        self.jobs.update(dict.fromkeys(jobs))
        if self.jobs:
            self.start_batch_by(now + self.batch_delay)

    def set_alarm(self, name: str, alarm: Alarm | None, now: TimeNs) -> None:
        """Apply a changed alarm. None means that the alarm was deleted."""
        if alarm is None:
            self.alarms.pop(name, None)
        else:
            self.alarms[name] = alarm
            due = min(alarm.since, now) + self.batch_delay
            self.start_batch_by(due if name in URGENT_ALARMS else max(due, self._throttle.not_before))

    def set_silence(self, id: str, silence: Silence | None, now: TimeNs) -> None:
        """Apply a new or deleted (None) silence, and have the affected jobs evaluated without delay."""
        if self.silences.get(id) == silence:
            return
        changed = self.silences.pop(id) if silence is None else self.silences.setdefault(id, silence)
        self.silence_index.update(changed.job, id, self.silences.get(id))
        is_awaited = any(one.until_success for one in self.silence_index.of_job(changed.job).values())
        (self.awaiting_success.add if is_awaited else self.awaiting_success.discard)(changed.job)
        self.jobs.update(dict.fromkeys((changed.job,) if changed.job else self.open_jobs))
        self.start_batch_by(now)

    def channels_changed(self, now: TimeNs) -> None:
        """Queue all open jobs and alarms, because they may have new receivers."""
        self.add(self.open_jobs, now)
        if self.alarms:
            self.start_batch_by(now + self.batch_delay)

    def start_batch_by(self, until: TimeNs) -> None:
        self._batch_deadline = until if self._batch_deadline is None else min(until, self._batch_deadline)

    # ---- batches

    @property
    def is_busy(self) -> bool:
        """Whether a batch is in progress, or records remain to be deleted."""
        return self.batch is not None or len(self.to_delete) > 0

    def schedule_evaluation(self, name: str, at: TimeNs | None) -> None:
        """Set or clear the time of a job's next evaluation. A flood may postpone it. The name "" stands for alarms."""
        if at is None:
            self._evaluation_times.pop(name, None)
        elif self._evaluation_times.get(name) != at:
            self._evaluation_times[name] = at
            heapq.heappush(self._heap, (at, name))

    @property
    def next_batch_time(self) -> TimeNs | None:
        while self._heap and self._evaluation_times.get(self._heap[0][1]) != self._heap[0][0]:
            heapq.heappop(self._heap)
        times = [max(self._heap[0][0], self._throttle.not_before)] if self._heap else []
        return min(times if self._batch_deadline is None else [*times, self._batch_deadline], default=None)

    def begin_batch(self, states: Mapping[str, JobState], now: TimeNs) -> NotificationBatch:
        """Begin a batch with everything that is pending or due."""
        self._throttle.record_batch(self.next_batch_time or now, now)
        while self._heap and self._heap[0][0] <= now:
            at, name = heapq.heappop(self._heap)
            if self._evaluation_times.get(name) == at:
                del self._evaluation_times[name]
                self.jobs[name] = None
        jobs = [name for name in reversed(self.jobs) if name]
        self.jobs.clear()
        self._batch_deadline = None
        outages = (states[name].outage for name in jobs if name in states)
        dues = (max(outage.due, outage.recovery_due) for outage in outages if outage is not None)
        self.batch = NotificationBatch(max(now, self.last_batch_id + 1, max(dues, default=0)), now, jobs)
        return self.batch

    # ---- silences

    def find_silence(self, subject: NotificationSubject, channel: str, now: TimeNs) -> Silence | None:
        """Return a silence that suppresses messages about a job or alarm now, preferably an acknowledgement."""
        if subject.request is not None:  # it is no failure, and its run would wait in vain
            return None
        if subject.outage.concerns_job:
            job = subject.name
            nodes = subject.outage.where
        else:
            node = node_of_alarm(subject.name)
            job = ""
            nodes = (node,) if node else ()
        candidates = self.silence_index.candidates(subject.name, subject.stand_ins)
        return find_active_silence(candidates.values(), job, nodes, channel, now, subject.stand_ins)

    def is_silenced(self, notification: Notification, now: TimeNs) -> bool:
        """Return whether all of a waiting notification is about failures that have been silenced since."""
        return not any(
            subject.is_ended_or_acknowledged or self.find_silence(subject, notification.channel, now) is None
            for subject in notification.subjects
        )
