"""What an execution leaves for the jobs that follow it."""

import msgspec


class Archive(msgspec.Struct, frozen=True, gc=False, array_like=True, omit_defaults=True):
    """Names the files that an execution of a job has left, see `files.py`. `size` is that of their archive."""

    run_id: int
    attempt: int
    node: str
    size: int
    job: str = ""
    """The step that has left it, if a chain hands it on as its own."""


class NodeResult(msgspec.Struct, frozen=True, gc=False, array_like=True):
    """How the last attempt of a run on one node has ended."""

    node: str
    success: bool
    return_data: str = ""
    archive: Archive | None = None
    nothing_to_do: bool = False
