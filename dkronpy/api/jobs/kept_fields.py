"""The fields that a write keeps if it doesn't name them, because losing them by accident would start unwanted runs."""

from collections.abc import Iterator, Mapping
from typing import Any, Final

from dkronpy.core.model.job import Job

_MEMBERSHIP: Final = ("chain", "first_step", "on")
_SAFEGUARDS: Final = ("approval", "rollout")
KEPT_FIELDS: Final = (*_SAFEGUARDS, *_MEMBERSHIP)


def with_kept_fields(data: dict[str, Any], old: Job | None) -> dict[str, Any]:
    """Return a job's JSON object with the `old` job's `KEPT_FIELDS`, unless it names them."""
    if old is None or not (old.approval or old.rollout or old.chain):
        return data
    shown = old.to_document()
    kept = KEPT_FIELDS if data.get("chain", old.chain) == old.chain else _SAFEGUARDS
    return {field: shown[field] for field in kept} | data


def list_cleared_fields(patch: Mapping[str, Any]) -> Iterator[tuple[str, None]]:
    """A merge patch removes a field that it sets to null. These must not look omitted afterwards."""
    fields = _MEMBERSHIP if patch.get("chain", True) in ("", None) else ()
    return ((field, None) for field in KEPT_FIELDS if patch.get(field, None if field in fields else True) is None)
