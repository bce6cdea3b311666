"""Reads the last line of an execution's output, or the line that says why it failed."""

from collections.abc import Container, Sequence
from typing import Final

from dkronpy.api.base.execution_reader import ExecutionReader
from dkronpy.api.base.schemas import decode_output
from dkronpy.api.base.visibility import Visibility
from dkronpy.core.model.runs.common_cause import EXAMINED_TAIL_BYTES, find_error_line
from dkronpy.core.model.runs.execution import Execution, ExecutionKey, ExecutionState
from dkronpy.util.plain_text import visible_lines

_LAST_LINE_TAIL_BYTES: Final = 2000


async def read_last_lines(
    reader: ExecutionReader, visibility: Visibility, executions: Sequence[Execution]
) -> dict[ExecutionKey, str]:
    """Return the line of each execution's output; "" if it has none, or the caller may not see it. This reads as far
    back as an alert does, so it is for a few executions."""
    hidden = visibility.with_hidden_output(one.job for one in executions)
    return await read_visible_last_lines(reader, executions, hidden, EXAMINED_TAIL_BYTES)


async def read_visible_last_lines(
    reader: ExecutionReader, executions: Sequence[Execution], hidden: Container[str], tail: int = _LAST_LINE_TAIL_BYTES
) -> dict[ExecutionKey, str]:
    outputs = await reader.outputs([each for each in executions if each.job not in hidden], tail)
    return {one.key: _line_of(one, decode_output(outputs[one.key])) if one.key in outputs else "" for one in executions}


def _line_of(execution: Execution, text: str) -> str:
    """Return the last line, or the line with the error of a failed run that wrote more afterwards."""
    line = last_line(text)
    if execution.state is not ExecutionState.FAILED or execution.check:
        return line
    error = last_line(find_error_line(text.encode(errors="replace")))
    return line if error in line else error


def last_line(text: str) -> str:
    return "".join(visible_lines(text)[-1:]).lstrip()
