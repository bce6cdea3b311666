"""Finished executions from another system, as users add them to a job's history."""

import base64
import hashlib
import re
from typing import Annotated, Any, Final

from pydantic import AfterValidator, Field

from dkronpy.core.model.runs.execution import Execution, ExecutionState, OutputChunk, Trigger, TriggerOrigin
from dkronpy.core.values.document import Document
from dkronpy.core.values.fields import (
    CHOICE,
    MapKey,
    SpecError,
    Text,
    Time,
    Value,
    ValueMap,
    parse_document,
)
from dkronpy.core.values.scalars import as_json

MAX_OUTPUT_PART_BYTES: Final = 1 << 20
MAX_JSON_DATA_BYTES: Final = 100_000
"""The limit for each of `trigger_data` and `return_data`."""
IMPORTABLE_STATES: Final = frozenset(state for state in ExecutionState if state.is_final and state.may_have_run)

_RunId = Annotated[int, Field(ge=1, lt=2**63)]
_ByteCount = Annotated[int, Field(ge=0, lt=2**50)]


def _check_data(value: Any) -> Any:
    if (size := len(as_json(value).encode())) > MAX_JSON_DATA_BYTES:
        raise ValueError(f"is too large: {size} bytes as JSON, but at most {MAX_JSON_DATA_BYTES} are kept")
    return value


def _check_digest(text: str) -> str:
    if text and not re.fullmatch("[0-9a-f]{64}", text):
        raise ValueError("must be a SHA-256 digest: 64 lower-case hexadecimal digits")
    return text


class ExecutionSpec(Document, frozen=True, gc=False, omit_defaults=True):
    """An execution to import, with the field names that Dkron and dkronpy use in their responses. `run_id` is the
    `group` as text, and takes precedence because some JSON libraries round large numbers.

    Without a `state`, the field `success` decides between `success` and `failed`, and an unfinished execution is
    `lost`. Output that is not UTF-8 is written in base64. Long output comes in several requests, each with the whole
    execution, its `output_offset`, and the size and the digest of the complete output."""

    group: _RunId = 0
    run_id: _RunId = 0
    attempt: Annotated[int, Field(ge=1, lt=10**9)] = 1
    node_name: Text = ""
    state: Annotated[ExecutionState | None, CHOICE] = None
    success: bool = False
    started_at: Time = None
    finished_at: Time = None
    exit_code: int | None = None
    error: Value = ""
    fire_time: Time = None
    """When the run was due. The default is `group`, read as a time."""
    external_id: Text = ""
    """The id that the run has in the other system."""
    trigger: Annotated[Trigger, CHOICE] = Trigger.SCHEDULE
    trigger_type: Text = ""
    trigger_description: Text = ""
    trigger_data: Annotated[dict[MapKey, Any] | None, AfterValidator(_check_data)] = None
    env: ValueMap = {}
    return_data: Annotated[Any, AfterValidator(_check_data)] = None
    output: str = ""
    output_base64: str = ""
    output_offset: _ByteCount = 0
    output_size: _ByteCount | None = None
    output_sha256: Annotated[str, AfterValidator(_check_digest)] = ""

    def check(self) -> None:
        if self.state is not None and self.state not in IMPORTABLE_STATES:
            states = ", ".join(sorted(IMPORTABLE_STATES))
            raise ValueError(f"state must be one of {states}: only executions that have ended can be written")
        if self.state is None and self.success and self.finished_at is None:
            raise ValueError("finished_at is missing: an execution that succeeded has ended")


def parse_execution(data: object, job: str) -> tuple[Execution, OutputChunk | None]:
    """Read an execution of `job` and its output from a decoded JSON object. Raises SpecError with every problem."""
    spec = parse_document(ExecutionSpec, data)
    group = spec.run_id or spec.group
    if not group:
        raise SpecError([("group", "is missing: write the time when the run was due, in ns since 1970")])
    output = _decode_output(spec)
    end = spec.output_offset + len(output)
    size = end if spec.output_size is None else spec.output_size
    if size < end:
        raise SpecError([("output_size", f"is {size}, but the output has at least {end} bytes")])
    state = spec.state
    if state is None and spec.finished_at is None:
        state = ExecutionState.LOST
    elif state is None:
        state = ExecutionState.SUCCESS if spec.success else ExecutionState.FAILED
    default_error = "it had not ended when it was imported" if state is ExecutionState.LOST else ""
    execution = Execution(
        job=job,
        run_id=group,
        attempt=spec.attempt,
        node=spec.node_name,
        state=state,
        trigger=spec.trigger,
        fire=spec.fire_time or group,
        decided=group,
        started=spec.started_at,
        finished=spec.finished_at,
        exit_code=spec.exit_code,
        error=spec.error or default_error,
        env=spec.env,
        origin=_build_origin(spec),
        output_size=size,
        output_sha256=hashlib.sha256(output).hexdigest() if len(output) == size else spec.output_sha256,
        return_data="" if spec.return_data is None else as_json(spec.return_data),
        reported=spec.external_id,
    )
    return execution, OutputChunk(*execution.key, spec.output_offset, output) if output else None


def _build_origin(spec: ExecutionSpec) -> TriggerOrigin | None:
    if not (spec.trigger_type or spec.trigger_description or spec.trigger_data):
        return None
    data = as_json(spec.trigger_data) if spec.trigger_data else ""
    return TriggerOrigin(type=spec.trigger_type, description=spec.trigger_description, data=data)


def _decode_output(spec: ExecutionSpec) -> bytes:
    if spec.output and spec.output_base64:
        raise SpecError([("output_base64", "can't be combined with output: keep one of them")])
    try:
        output = base64.b64decode(spec.output_base64, validate=True) if spec.output_base64 else spec.output.encode()
    except ValueError as error:
        field = "output_base64" if spec.output_base64 else "output"
        raise SpecError([(field, f"can't be read: {error}")]) from None
    if len(output) > MAX_OUTPUT_PART_BYTES:
        problem = f"is too long: at most {MAX_OUTPUT_PART_BYTES} bytes. Send it in parts, with output_offset"
        raise SpecError([("output", problem)])
    return output
