"""Holds the states of a million jobs in little memory. A state takes a fifth of its memory when it is encoded, so the
mirror encodes most states, and the leader refers to the mirror's records instead of keeping copies."""

import functools
from collections.abc import Iterable, Iterator, Mapping, MutableMapping
from types import GenericAlias
from typing import Final, Protocol

import msgspec

from dkronpy.core.model.job import Job
from dkronpy.core.model.job_state import JobState, JobStatus
from dkronpy.util.buffers import trimmed

_encode: Final = msgspec.msgpack.Encoder().encode
_FIELD_TYPES: Final = GenericAlias(tuple, tuple(field.type for field in msgspec.structs.fields(JobState)))
_decode_fields: Final = msgspec.msgpack.Decoder(_FIELD_TYPES).decode
_GOOD_STATUSES: Final = (JobStatus.SUCCESS, JobStatus.UNTRIGGERED)

type DigestPosition = tuple[int, int]
"""How far the history's digests include a job's run durations, as (`RunStatistics.origin`, observation number)."""


class StoredState(Protocol):
    """A job's state as the mirror holds it."""

    @property
    def value(self) -> JobState: ...


class EncodedState(msgspec.Struct, frozen=True, gc=False):
    """The values of a state's fields, and the store's revision of it."""

    data: bytes
    revision: int

    @classmethod
    def of(cls, state: JobState, revision: int) -> EncodedState:
        """Raises OverflowError if a counter has more than 64 bits."""
        return cls(trimmed(_encode(msgspec.structs.astuple(state))), revision)

    @property
    def value(self) -> JobState:
        return _decode(self.data)


@functools.lru_cache(1024)
def _decode(data: bytes) -> JobState:
    return JobState(*_decode_fields(data))


def is_notable(state: JobState) -> bool:
    """Return whether a state holds more than the record of a job that works. Code that searches the states of all jobs
    only looks at these."""
    has_trend = state.pace is not None and state.pace.noticed
    has_alerts = state.status not in _GOOD_STATUSES or state.outage or state.flapping or state.told or has_trend
    return bool(has_alerts or state.purge or state.spent or state.early or state.leftovers or state.shadow_until)


class StateTable(MutableMapping[str, JobState]):
    """The leader's states, by job. It begins as a copy of `stored`, in which the states in `notable` are the notable
    ones. Later changes of `stored` don't change it."""

    def __init__(self, stored: Mapping[str, StoredState], notable: Mapping[str, JobState]) -> None:
        self._stored = stored
        self._entries: dict[str, StoredState | JobState] = {**stored, **notable}
        self._notable = dict(notable)

    @classmethod
    def of(cls, states: Mapping[str, JobState]) -> StateTable:
        return states if isinstance(states, StateTable) else cls({}, states)

    def notable(self, others: Iterable[str] = ()) -> dict[str, JobState]:
        """Return the states that are or may be notable, and those of the `others`."""
        return self._notable | {name: self[name] for name in others if name in self._entries}

    def spent_among(self, jobs: Mapping[str, Job]) -> list[str]:
        """Return the ephemeral jobs whose states are `spent`. Most notable states may belong to deleted jobs."""
        return [name for name in self._notable if name in jobs and jobs[name].ephemeral and self[name].spent]

    def share(self, name: str, state: JobState) -> None:
        """Drop the table's own copy of a job's state if it equals `state`, which the mirror has just stored."""
        if self._entries.get(name) == state and (stored := self._stored.get(name)) and stored.value == state:
            self._entries[name] = stored
            if is_notable(state):
                self._notable[name] = state
            else:
                self._notable.pop(name, None)

    def get_or(self, name: str, default: JobState) -> JobState:
        """Like `get`, but several times faster."""
        entry = self._entries.get(name, default)
        return entry if isinstance(entry, JobState) else entry.value

    def __copy__(self) -> StateTable:
        copy = StateTable({}, {})
        copy._entries = self._entries.copy()
        copy._notable = self._notable.copy()
        return copy

    def __getitem__(self, name: str) -> JobState:
        entry = self._entries[name]
        return entry if isinstance(entry, JobState) else entry.value

    def __setitem__(self, name: str, state: JobState) -> None:
        self._entries[name] = self._notable[name] = state

    def __delitem__(self, name: str) -> None:
        del self._entries[name]
        self._notable.pop(name, None)

    def __contains__(self, name: object) -> bool:
        return name in self._entries

    def __iter__(self) -> Iterator[str]:
        return iter(self._entries)

    def __len__(self) -> int:
        return len(self._entries)
