"""Puts together the runs in the store, whose changed executions may be records of their own."""

from collections.abc import Iterator, Mapping
from typing import TYPE_CHECKING

from msgspec.structs import replace

from dkronpy.core.model.records import RunPart, RunRecord
from dkronpy.core.model.runs.execution import ExecutionKey

if TYPE_CHECKING:
    from dkronpy.storage.catalog.tables import Versioned


class RunRecords(Mapping[tuple[str, int], "Versioned[RunRecord]"]):
    """The runs by job name and run id, each with its parts. The revision is that of the run's own record."""

    def __init__(self, stored: Mapping[tuple[str, int], Versioned[RunRecord]]) -> None:
        self._stored = stored
        self._parts: dict[tuple[str, int], dict[ExecutionKey, RunPart]] = {}

    def __getitem__(self, id: tuple[str, int]) -> Versioned[RunRecord]:
        return self.with_parts(id, self._stored[id])

    def __contains__(self, id: object) -> bool:
        return id in self._stored

    def __iter__(self) -> Iterator[tuple[str, int]]:
        return iter(self._stored)

    def __len__(self) -> int:
        return len(self._stored)

    def with_parts(self, id: tuple[str, int], stored: Versioned[RunRecord]) -> Versioned[RunRecord]:
        if not stored.value.stamp:
            return stored
        return replace(stored, value=stored.value.with_parts(self._parts.get(id, {}).values()))

    def set_part(self, key: ExecutionKey, part: RunPart | None) -> None:
        parts = self._parts.setdefault(key.run_key, {})
        if part is None:
            parts.pop(key, None)
        else:
            parts[key] = part
        if not parts:
            del self._parts[key.run_key]
