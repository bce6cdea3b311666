"""Adds channels, silences, alarms and notifications to the core's routes."""

from __future__ import annotations

from collections.abc import Collection, Iterable

from dkronpy.api.base.context import Context, Hooks, Question
from dkronpy.api.base.job_json import NEVER, ExtraFields
from dkronpy.api.base.shapes import ToldShape
from dkronpy.cluster.config import Settings
from dkronpy.core.model.job import Job, JobState
from dkronpy.features.alerts.api.explain_troubles import Troubles
from dkronpy.features.alerts.api.silences import SilenceCache
from dkronpy.features.alerts.kinds import CHANNELS, SILENCES
from dkronpy.features.alerts.messages.owners import lender
from dkronpy.features.alerts.state.recipients import selects
from dkronpy.features.alerts.store.alarms import open_alarms
from dkronpy.storage.catalog.mirror import Mirror


class AlertHooks(Hooks):
    def __init__(self, mirror: Mirror, active: SilenceCache) -> None:
        self._mirror = mirror
        self._channels = mirror.table(CHANNELS)
        self._active = active

    def job_fields(self) -> ExtraFields:
        silences = self._active.get()

        def fields_of(name: str, state: JobState) -> dict[str, object]:
            acknowledgement = silences.taker(name)
            taken_by = "" if acknowledgement is None else acknowledgement.by
            return {"silenced": silences.of(name, state) != "", "taken_by": taken_by}

        return ExtraFields(fields_of, silences.until or NEVER, SILENCES.name)

    def channels(self) -> Collection[str]:
        return self._channels

    def attracted(self, job: Job) -> Iterable[str]:
        """Leave out the rules that name jobs, because they are the choice of the channel's author and not of the
        job's."""
        if job.notify.to is None:
            for name, stored in self._channels.items():
                if any(not rule.jobs and selects(rule, job) for rule in stored.value.channel.rules):
                    yield name

    def lends_mail_server(self, settings: Settings) -> bool:
        return lender(self._channels, settings) != ""

    def alarms(self) -> Iterable[str]:
        return open_alarms(self._mirror)

    async def told(self, context: Context, question: Question) -> ToldShape | None:
        finder = Troubles(context, question.visibility, question.job)
        if question.run:
            failure = await finder.of_run(question.run)
        else:
            failure = await finder.newest(question.now) if question.at is None else finder.blocked(question.at)
        return None if failure is None else await finder.told(failure, question.edits, question.now, question.show)
