"""What channels, silences, alarms and notifications add to the core's routes."""

from __future__ import annotations

from collections.abc import Collection, Iterable

from dkronpy.api.context import Context, Hooks, Question
from dkronpy.api.explain_troubles import Troubles
from dkronpy.api.job_json import NEVER, ExtraFields
from dkronpy.api.shapes import ToldShape
from dkronpy.api.silences import SilenceCache
from dkronpy.catalog.alarms import open_alarms
from dkronpy.catalog.alert_kinds import CHANNELS, SILENCES
from dkronpy.catalog.mirror import Mirror
from dkronpy.config import Settings
from dkronpy.model.job import Job, JobState
from dkronpy.notify.owners import lender
from dkronpy.planning.oncall.recipients import selects


class AlertHooks(Hooks):
    def __init__(self, mirror: Mirror, active: SilenceCache) -> None:
        self._mirror = mirror
        self._channels = mirror.table(CHANNELS)
        self._active = active

    def job_fields(self) -> ExtraFields:
        silences = self._active.get()

        def of(name: str, state: JobState) -> dict[str, object]:
            taker = silences.taker(name)
            return {"silenced": silences.of(name, state) != "", "taken_by": "" if taker is None else taker.by}

        return ExtraFields(of, silences.until or NEVER, SILENCES.name)

    def channels(self) -> Collection[str]:
        return self._channels

    def attracted(self, job: Job) -> Iterable[str]:
        """A rule that names jobs does not count: it is the choice of whoever wrote the channel."""
        if job.notify.to is None:
            for name, stored in self._channels.items():
                if any(not rule.jobs and selects(rule, job) for rule in stored.value.channel.rules):
                    yield name

    def lends_mail_server(self, settings: Settings) -> bool:
        return lender(self._channels, settings) != ""

    def alarms(self) -> Iterable[str]:
        return open_alarms(self._mirror)

    async def told(self, context: Context, question: Question) -> ToldShape | None:
        troubles = Troubles(context, question.visibility, question.job)
        if question.run:
            trouble = await troubles.of_run(question.run)
        else:
            trouble = await troubles.newest(question.now) if question.at is None else troubles.blocked(question.at)
        return None if trouble is None else await troubles.told(trouble, question.edits, question.now, question.show)
