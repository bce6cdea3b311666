"""Indexes the stored channels and silences, because there may be thousands and each run or request needs a few."""

import math
from collections.abc import Callable, Iterable, Mapping, Sequence

from dkronpy.core.model.job import Job
from dkronpy.core.model.job_state import JobState
from dkronpy.core.values.units import TimeNs
from dkronpy.features.alerts.kinds import CHANNELS, SILENCES
from dkronpy.features.alerts.model.silence import Silence
from dkronpy.features.alerts.state.chains import list_stand_ins
from dkronpy.features.alerts.state.recipients import ChannelIndex
from dkronpy.features.alerts.state.silences import SilenceIndex, next_window, silent_until
from dkronpy.storage.catalog.mirror import Mirror
from dkronpy.storage.catalog.tables import RecordChange, Versioned


class ChannelCache:
    """Caches the index of the channels, until a channel changes."""

    def __init__(self, mirror: Mirror) -> None:
        self._stored = mirror.table(CHANNELS)
        self._index: ChannelIndex | None = None
        mirror.subscribe(self._on_change, CHANNELS)

    def get(self) -> ChannelIndex:
        if self._index is None:
            self._index = ChannelIndex({name: stored.value.channel for name, stored in self._stored.items()})
        return self._index

    def _on_change(self, _: Sequence[RecordChange]) -> None:
        self._index = None


class ActiveSilences:
    """The silences that apply at the time `now`."""

    def __init__(self, silences: Mapping[str, Versioned[Silence]], now: TimeNs) -> None:
        active: dict[str, Silence] = {}
        changes: list[TimeNs | None] = []
        for id, stored in sorted(silences.items()):
            silence = stored.value
            until = silent_until(silence, now)
            changes.append(next_window(silence, now) if until is None else until)
            if until is not None:
                active[id] = silence
        self._index = SilenceIndex(active)
        self.until = min(filter(None, changes), default=None)
        """When one of the silences begins or ends next."""

    def candidates(self, job: str, stand_ins: Sequence[str] = ()) -> Iterable[Silence]:
        """Return the silences that cover a job, at least on some nodes or for some channels."""
        return self._index.candidates(job, stand_ins).values()

    def covering_id(self, job: Job, state: JobState) -> str:
        """Return the id of a silence that covers a job for all channels, preferably an acknowledgement, or ""."""
        outage = None if state.outage is None or state.outage.ended else state.outage
        stand_ins = list_stand_ins(job, outage)
        if not (candidates := self._index.candidates(job.name, stand_ins)):  # true for most jobs
            return ""
        nodes = () if outage is None else outage.where
        return next((id for id, silence in candidates.items() if silence.covers(job.name, nodes, "", stand_ins)), "")

    def acknowledgement(self, job: str, stand_ins: Sequence[str] = ()) -> Silence | None:
        """Return the silence with which a user has acknowledged the job's failure."""
        names = (job, *stand_ins) if len(stand_ins) == 1 else (job,)
        return next((one for name in names for one in self._index.of_job(name).values() if one.taken), None)


class SilenceCache:
    """Caches the silences that apply now, until a silence changes, begins or ends."""

    def __init__(self, mirror: Mirror, now: Callable[[], TimeNs]) -> None:
        self._mirror = mirror
        self._now = now
        self._active: ActiveSilences | None = None
        self._computed_at = 0
        """The cache is not valid before this time, because a clock that was ahead may be set back."""
        mirror.subscribe(self._on_change, SILENCES, mirror.keys.zone)

    def get(self) -> ActiveSilences:
        now = self._now()
        if self._active is None or not self._computed_at <= now < (self._active.until or math.inf):
            self._active = ActiveSilences(self._mirror.table(SILENCES), now)
            self._computed_at = now
        return self._active

    def _on_change(self, _: Sequence[RecordChange]) -> None:
        self._active = None
