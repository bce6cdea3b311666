"""The body of a request in which a host reports a run."""

import re
from typing import Annotated

from pydantic import AfterValidator, Field

from dkronpy.core.model.runs.execution import Usage
from dkronpy.core.values.document import Document
from dkronpy.core.values.fields import (
    Time,
    Value,
)
from dkronpy.core.values.units import SECOND


def is_run_id(text: str) -> bool:
    """Return whether the text is a valid id for an external run."""
    return re.fullmatch(r"[A-Za-z0-9-]{1,64}", text) is not None


def _validate_host(name: str) -> str:
    if not name.isprintable() or " " in name or "/" in name:
        raise ValueError("must be a host name, without spaces and slashes")
    return name


class ExternalRunSpec(Document, frozen=True, gc=False, omit_defaults=True):
    """A run that another scheduler started, as its host reports it. Times follow the host's clock."""

    host: Annotated[str, Field(min_length=1, max_length=255), AfterValidator(_validate_host)]
    started_at: Time = None
    finished_at: Time = None
    exit_code: Annotated[int | None, Field(ge=-(2**31), lt=2**32)] = None
    error: Value = ""
    output_size: Annotated[int, Field(ge=0, le=2**53)] = 0
    cpu_seconds: Annotated[float | None, Field(ge=0, le=10**9)] = None
    max_memory: Annotated[int | None, Field(ge=0, le=2**53)] = None
    command: Value = ""
    now: Time = None
    """The host's time when it sent the request. It shows by how much the host's clock is wrong."""

    def check(self) -> None:
        if self.exit_code is not None and self.finished_at is None:
            raise ValueError("exit_code needs finished_at: a run that has not ended has none")
        if self.max_memory is not None and self.cpu_seconds is None:
            raise ValueError("max_memory needs cpu_seconds")

    @property
    def usage(self) -> Usage | None:
        return None if self.cpu_seconds is None else Usage(round(self.cpu_seconds * SECOND), self.max_memory)
