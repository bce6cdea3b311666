"""Writes alarms: faults of the cluster that a server has noticed. The leader turns them into notifications."""

from msgspec.structs import replace

from dkronpy.core.model.auth.audit import AuditAction, ObjectKind
from dkronpy.core.model.nodes.home import Home
from dkronpy.core.values.units import TimeNs
from dkronpy.features.alerts.kinds import ALARMS, SINGLE_NODE_JOBS
from dkronpy.features.alerts.model.notification import Alarm
from dkronpy.features.alerts.model.untagged import SingleNodeJobs
from dkronpy.storage.catalog.mirror import Mirror
from dkronpy.storage.catalog.writing import Writer
from dkronpy.storage.store.contract import Put


def open_alarms(mirror: Mirror) -> dict[str, Alarm]:
    """Return the faults that the cluster has now, the oldest first."""
    alarms = {name: alarm.value for name, alarm in mirror.table(ALARMS).items() if not alarm.value.ended}
    return dict(sorted(alarms.items(), key=lambda item: item[1].since))


class AlarmWriter(Writer):
    async def raise_alarm(self, name: str, alarm: Alarm) -> None:
        """Store an alarm, unless an open alarm with this name already exists."""
        await self._update(ALARMS, name, lambda old: alarm if old is None or old.ended else old)

    async def amend(self, name: str, **fields: str | TimeNs) -> None:
        """Change fields of an alarm that is open. Nobody is notified of a new text, or of a new responsible server."""
        await self._update(ALARMS, name, lambda old: old if old is None or old.ended else replace(old, **fields))

    async def end(self, name: str, text: str = "") -> None:
        """Record that the fault is over. A non-empty `text` of one sentence replaces the alarm's text and title."""
        fields = {"text": text, "title": text} if text else {}
        await self.amend(name, **fields, ended=self._now())

    async def record_single_node_jobs(self, created: TimeNs) -> None:
        """Record that the jobs created up to this time have been in a cluster of one node."""

        def make(old: SingleNodeJobs | None) -> SingleNodeJobs:
            return SingleNodeJobs(created) if old is None else SingleNodeJobs(max(old.alone, created), old.accepted)

        await self._update(SINGLE_NODE_JOBS, None, make)

    async def replace_home(self, expected: Home | None, new: Home) -> None:
        await self._update(self._keys.home, None, lambda old: new if old == expected else old)

    async def accept_untagged(self, created: TimeNs, *, by: str) -> None:
        """Record that the untagged jobs created up to this time may use every node, and need no alarm."""

        def make(old: SingleNodeJobs | None) -> SingleNodeJobs:
            return SingleNodeJobs(0, created) if old is None else SingleNodeJobs(old.alone, max(old.accepted, created))

        def audit(_old: SingleNodeJobs | None, _new: SingleNodeJobs) -> Put:
            # The detail quotes the command that does this: `dkron cluster untagged all`.
            return self._audit(by, AuditAction.CHANGED, ObjectKind.SETTINGS, detail="untagged: all")

        await self._update(SINGLE_NODE_JOBS, None, make, audit)
        await self._update(self._keys.home, None, lambda old: old and replace(old, since=max(old.since, created)))
