"""Reads the line that stands for an execution's output: the last one, or the one that says why it failed."""

from collections.abc import Container, Sequence
from typing import Final

from dkronpy.api.base.execution_reader import ExecutionReader
from dkronpy.api.base.schemas import decode_output
from dkronpy.api.base.visibility import Visibility
from dkronpy.core.model.runs.common_cause import (
    EXAMINED_TAIL_BYTES,
    SEARCHED_TAIL_BYTES,
    find_error_line,
    find_reported_error,
)
from dkronpy.core.model.runs.execution import Execution, ExecutionKey, ExecutionState
from dkronpy.util.plain_text import visible_lines
from dkronpy.util.time_slices import cooperatively

_LAST_LINE_TAIL_BYTES: Final = 2000
_MAX_SEARCHED_BYTES: Final = 4_000_000
"""The failures of one list share this much for the search for an error further back."""


async def read_last_lines(
    reader: ExecutionReader, visibility: Visibility, executions: Sequence[Execution]
) -> dict[ExecutionKey, str]:
    """Return the line of each execution's output; "" if it has none, or the caller may not see it."""
    hidden = visibility.with_hidden_output(one.job for one in executions)
    return await read_visible_last_lines(reader, executions, hidden, EXAMINED_TAIL_BYTES)


async def read_visible_last_lines(
    reader: ExecutionReader, executions: Sequence[Execution], hidden: Container[str], tail: int = _LAST_LINE_TAIL_BYTES
) -> dict[ExecutionKey, str]:
    outputs = await reader.outputs([each for each in executions if each.job not in hidden], tail)
    texts = {key: decode_output(output) for key, output in outputs.items()}
    unexplained = [
        one
        for one in executions
        if _has_failed(one) and one.key in texts and outputs[one.key].start > 0
        if not find_reported_error(outputs[one.key].data)
    ]
    if unexplained:
        share = min(SEARCHED_TAIL_BYTES, max(tail, _MAX_SEARCHED_BYTES // len(unexplained)))
        texts |= {key: decode_output(output) for key, output in (await reader.outputs(unexplained, share)).items()}
    return {one.key: _line_of(one, texts.get(one.key, "")) async for one in cooperatively(executions)}


def _has_failed(execution: Execution) -> bool:
    return execution.state is ExecutionState.FAILED and not execution.check


def _line_of(execution: Execution, text: str) -> str:
    """Return the last line, or the line with the error of a failed run that wrote more afterwards."""
    line = last_line(text[-EXAMINED_TAIL_BYTES:])
    if not _has_failed(execution):
        return line
    error = last_line(find_error_line(text.encode(errors="replace")))
    return line if error in line else error


def last_line(text: str) -> str:
    return "".join(visible_lines(text)[-1:]).lstrip()
