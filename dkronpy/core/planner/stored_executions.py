"""The executions of a run as its record in the store has them.

Only the execution that has changed is prepared and encoded again."""

from collections.abc import Iterable
from typing import Final

import msgspec
from msgspec.structs import replace

from dkronpy.core.model.runs.execution import Execution, ExecutionKey

_encode: Final = msgspec.json.Encoder().encode


class StoredExecutions:
    """They lack the `env` and `origin` that the record has once for all, and if `is_brief` the details of results."""

    __slots__ = ("_is_brief", "encoded", "executions", "size")

    def __init__(self, executions: Iterable[tuple[ExecutionKey, Execution]], *, is_brief: bool = False) -> None:
        self._is_brief = is_brief
        self.executions: dict[ExecutionKey, Execution] = {}
        self.encoded: dict[ExecutionKey, msgspec.Raw] = {}
        self.size = 0
        for key, execution in executions:
            self.put(key, execution)

    def put(self, key: ExecutionKey, execution: Execution) -> None:
        if self._is_brief and execution.state.is_final:
            execution = execution.without_details
        if execution.env or execution.origin is not None:
            execution = replace(execution, env={}, origin=None)
        encoded = msgspec.Raw(_encode(execution))
        self.size += len(encoded) - len(self.encoded.get(key, b""))
        self.executions[key] = execution
        self.encoded[key] = encoded

    def remove(self, key: ExecutionKey) -> None:
        del self.executions[key]
        self.size -= len(self.encoded.pop(key))
