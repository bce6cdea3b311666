"""Reads the last line of an execution's output, which often says best why it failed."""

from collections.abc import Container, Sequence
from typing import Final

from dkronpy.api.base.execution_reader import ExecutionReader
from dkronpy.api.base.schemas import decode_output
from dkronpy.api.base.visibility import Visibility
from dkronpy.core.model.nodes.messages import ExecutionKey
from dkronpy.core.model.runs.execution import Execution
from dkronpy.util.plain_text import visible_lines

_LAST_LINE_TAIL_BYTES: Final = 2000


async def read_last_lines(
    reader: ExecutionReader, visibility: Visibility, executions: Sequence[Execution]
) -> dict[ExecutionKey, str]:
    """Return the last line of each execution's output; "" if it has none, or the caller may not see it."""
    return await read_visible_last_lines(
        reader, executions, visibility.with_hidden_output(one.job for one in executions)
    )


async def read_visible_last_lines(
    reader: ExecutionReader, executions: Sequence[Execution], hidden: Container[str]
) -> dict[ExecutionKey, str]:
    outputs = await reader.outputs([each for each in executions if each.job not in hidden], _LAST_LINE_TAIL_BYTES)
    return {one.key: last_line(decode_output(outputs[one.key])) if one.key in outputs else "" for one in executions}


def last_line(text: str) -> str:
    return "".join(visible_lines(text)[-1:]).lstrip()
