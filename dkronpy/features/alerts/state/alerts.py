"""What the leader keeps beside its board to tell people of trouble."""

from __future__ import annotations

from collections.abc import Mapping

from dkronpy.core.model.auth.roles import Role
from dkronpy.core.model.job import Job
from dkronpy.core.planner.board import Board
from dkronpy.core.planner.chains import is_urgent
from dkronpy.core.planner.teams import Teams
from dkronpy.features.alerts.model.channel import Channel
from dkronpy.features.alerts.model.notification import Alarm
from dkronpy.features.alerts.model.silence import Silence
from dkronpy.features.alerts.state.agenda import Agenda
from dkronpy.features.alerts.state.outbox import Outbox


class Alerts:
    """The agenda, the outbox and the teams that belong to one loaded board. `after` is how long (ns) the first failure
    waits for others."""

    def __init__(
        self,
        board: Board,
        outbox: Outbox,
        *,
        roles: Mapping[str, Role],
        alarms: Mapping[str, Alarm],
        silences: Mapping[str, Silence],
        after: int,
    ) -> None:
        self.board = board
        self.outbox = outbox
        # Leaders older than notifications drop that field of the cursor.
        notified = board.cursor.notified or max((one.made for one in outbox.notifications.values()), default=0)
        self.agenda = Agenda(alarms, silences, notified=notified, after=after)
        self.overdue_at = 0
        """When (ns) to look for overdue runs again."""
        self._roles = dict(roles)
        self._teams = Teams(self._roles.values())
        outbox.give_up_deleted(board.now)
        self.agenda.load(board.states, board.now)

    def set_channel(self, name: str, channel: Channel | None) -> None:
        """Note that a channel has changed, or is deleted."""
        self.outbox.set_channel(name, channel, self.board.now)
        self.agenda.channels_changed(self.board.now)

    def set_role(self, name: str, role: Role | None) -> None:
        """Note that a role has changed, or is deleted."""
        if role is None:
            self._roles.pop(name, None)
        else:
            self._roles[name] = role
        self._teams = Teams(self._roles.values())

    def team_of(self, name: str) -> str:
        return self._teams.of(name, self.board.known_job(name))

    def is_urgent(self, job: Job) -> bool:
        return is_urgent(job, self.board.current, self.board.dependents)
