"""Adds channels, silences, alarms and notifications to the core's routes."""

from collections.abc import Collection, Iterable

from dkronpy.api.base.context import ApiContext, ApiHooks, CallerScope, ExplainRequest
from dkronpy.api.base.job_json import NEVER, ExtraFields
from dkronpy.api.base.schemas import ToldSchema
from dkronpy.cluster.config import Settings
from dkronpy.core.model.job import Job
from dkronpy.core.model.job_state import JobState
from dkronpy.core.model.names import matches_any_pattern
from dkronpy.core.model.references import Reference, ReferenceKind
from dkronpy.features.alerts.api.failure_finder import FailureFinder
from dkronpy.features.alerts.kinds import CHANNELS, SILENCES
from dkronpy.features.alerts.messages.owners import find_mail_server_channel
from dkronpy.features.alerts.state.chains import list_stand_ins
from dkronpy.features.alerts.state.recipients import rule_matches
from dkronpy.features.alerts.store.alarms import open_alarms
from dkronpy.features.alerts.store.caches import ChannelCache, SilenceCache
from dkronpy.storage.catalog.mirror import Mirror


class AlertHooks(ApiHooks):
    def __init__(self, mirror: Mirror, channel_index: ChannelCache, active: SilenceCache) -> None:
        self._mirror = mirror
        self._channels = mirror.table(CHANNELS)
        self._active = active
        self._channel_index = channel_index

    def job_fields(self) -> ExtraFields:
        silences = self._active.get()

        def fields_of(name: str, state: JobState) -> dict[str, object]:
            job = self._mirror.definitions.get(name) or Job(name)
            acknowledgement = silences.acknowledgement(name, list_stand_ins(job, state.outage))
            taken_by = "" if acknowledgement is None else acknowledgement.by
            return {"silenced": silences.covering_id(job, state) != "", "taken_by": taken_by}

        return ExtraFields(fields_of, silences.until or NEVER, SILENCES.name)

    def resources(self, kind: ReferenceKind, settings: Settings) -> Collection[str]:
        if kind == "mail" and (channel := find_mail_server_channel(self._channels, settings)):
            return [channel]
        return self._channels if kind == "channel" else ()

    def implied_references(self, job: Job) -> Iterable[Reference]:
        """Yield the channels whose rules select the job, except by its name: their authors chose that, not its own."""
        if job.notify.to is None:
            for name, channel in self._channel_index.get().candidates(job).items():
                if any(not rule.jobs and rule_matches(rule, job) for rule in channel.rules):
                    yield Reference("channel", name)

    def rename_notices(self, scope: CallerScope, old: Job, new: Job) -> Iterable[str]:
        before = set(self._channel_index.get().recipients(old))
        after = set(self._channel_index.get().recipients(new))
        for name in sorted(before ^ after):
            channel = f"channel {name!r}" if scope.sees_channel(name) else "another team's channel"
            yield f"{channel} is {'now' if name in after else 'no longer'} notified about it, by the channels' rules"
        for id, silence in sorted(self._mirror.table(SILENCES).items()):
            covers = matches_any_pattern(new.name, silence.value.jobs)
            if covers != matches_any_pattern(old.name, silence.value.jobs) and old.name not in silence.value.jobs:
                yield f"silence {id} {'now' if covers else 'no longer'} covers it"

    def cluster_faults(self) -> Iterable[str]:
        return open_alarms(self._mirror)

    async def explain_failure(self, context: ApiContext, query: ExplainRequest) -> ToldSchema | None:
        finder = FailureFinder(context, query.visibility, query.job)
        if query.run:
            failure = await finder.find_for_run(query.run)
        else:
            failure = await finder.find_newest(query.now) if query.at is None else finder.find_blocked(query.at)
        return None if failure is None else await finder.explain(failure, query.edits, query.now, query.show)
