"""The fields that a job has in a backup besides its definition, and that a restore sets again."""

from typing import Annotated, Any

import msgspec
from pydantic import Field

from dkronpy.core.model.job_state import JobState, JobStatus
from dkronpy.core.values.document import Document
from dkronpy.core.values.fields import (
    CHOICE,
    Text,
    Time,
    parse_document,
)

_Count = Annotated[int, Field(ge=0, le=2**53)]


class BackupCounters(Document, frozen=True, gc=False, omit_defaults=True):
    """A missing or zero time means never."""

    success_count: _Count = 0
    error_count: _Count = 0
    last_success: Time = None
    last_error: Time = None
    missed_count: _Count = 0
    last_missed: Time = None
    status: Annotated[JobStatus, CHOICE] = JobStatus.UNTRIGGERED

    @classmethod
    def expand_shorthand(cls, data: Any) -> Any:
        """Drop the statuses of Dkron that don't describe a finished run."""
        match data:
            case {"status": "running" | "untriggered"}:
                return {**data, "status": None}
            case _:
                return data


class BackupSet(Document, frozen=True, gc=False, omit_defaults=True):
    """The set of a job in a backup. See `Job`."""

    applied_set: Text = ""
    pruned: bool = False


def parse_counters(data: object) -> JobState:
    """Read the counters in a backup's job. Raises SpecError."""
    return JobState(**msgspec.structs.asdict(parse_document(BackupCounters, data)))
