"""Bundles the leader's in-memory state for alerts. The functions in `features/alerts/routing` all work on it."""

from collections import deque
from collections.abc import Mapping

from dkronpy.core.model.alert_state import RecipientKey
from dkronpy.core.model.auth.roles import Role
from dkronpy.core.model.job import Job
from dkronpy.core.model.outage import NotifyEvent, Outage
from dkronpy.core.planner.definitions.teams import Teams
from dkronpy.core.planner.scheduler_state import SchedulerState
from dkronpy.core.values.units import DurationNs, TimeNs
from dkronpy.features.alerts.model.channel import Channel
from dkronpy.features.alerts.model.notification import Alarm
from dkronpy.features.alerts.model.silence import Silence
from dkronpy.features.alerts.state.chains import as_routed
from dkronpy.features.alerts.state.outbox import Outbox
from dkronpy.features.alerts.state.pending import PendingAlerts
from dkronpy.features.alerts.state.recipients import receiver_of


class AlertState:
    """The pending alerts, the notifications and the teams. It is rebuilt whenever the scheduler state is loaded.
    `after` is how long the first failure waits for others, so that they can share a message."""

    def __init__(
        self,
        scheduler: SchedulerState,
        outbox: Outbox,
        *,
        roles: Mapping[str, Role],
        alarms: Mapping[str, Alarm],
        silences: Mapping[str, Silence],
        after: DurationNs,
    ) -> None:
        self.scheduler = scheduler
        self.outbox = outbox
        # The cursor stores the id of the last notification batch. A leader of a release without notifications drops it.
        batched = (one.made for one in outbox.notifications.values() if not all(each.request for each in one.subjects))
        notified = scheduler.cursor.notified or max(batched, default=0)
        self.pending = PendingAlerts(alarms, silences, notified=notified, after=after)
        self.next_overdue_check: TimeNs = 0
        self.unchecked_jobs = deque[str]()
        """The jobs that the current check for overdue runs has yet to look at."""
        self.finished_jobs: dict[str, tuple[Job, Outage]] = {}
        """The ephemeral jobs that have deleted themselves before the end of their outage was reported."""
        self._roles = dict(roles)
        self._teams = Teams(self._roles.values())
        outbox.give_up_deleted(scheduler.now)
        self.pending.load(scheduler.states.notable(self.pending.awaiting_success), scheduler.now)

    def set_channel(self, name: str, channel: Channel | None) -> None:
        """Apply a changed channel. None means that the channel was deleted."""
        self.outbox.set_channel(name, channel, self.scheduler.now)
        self.pending.channels_changed(self.scheduler.now)

    def set_role(self, name: str, role: Role | None) -> None:
        """Apply a changed or deleted (None) access role. The roles define which team a job belongs to."""
        if role is None:
            self._roles.pop(name, None)
        else:
            self._roles[name] = role
        self._teams = Teams(self._roles.values())

    def team_of(self, name: str, job: Job | None) -> str:
        return self._teams.team_of(name, job)

    def receivers_of(self, job: Job) -> list[RecipientKey]:
        channels = self.outbox.channel_index.recipients(as_routed(job, self.scheduler.known_job))
        return [receiver_of(job, channel) for channel in channels]

    def failure_receivers(self, name: str) -> set[RecipientKey]:
        """Return those whom the messages about a job's failures reach."""
        job = self.scheduler.known_job(name)
        return {*self.receivers_of(job)} if job is not None and NotifyEvent.FAILURE in job.notify.on else set()
