"""The checks of `POST /v1/apply` that need no server. `dkron apply --check` runs them too, and must start quickly."""

from collections.abc import Callable, Sequence
from typing import Final

from dkronpy.api.base.schemas import JOB_FIELDS
from dkronpy.api.jobs.validation import MAX_ERRORS, find_warnings, name_in
from dkronpy.core.model.job import Job
from dkronpy.core.model.unknown_fields import find_unknown_fields, has_option
from dkronpy.core.options.options import Problems
from dkronpy.core.values.fields import SpecError, check_name
from dkronpy.core.values.scalars import scalar_text

_KNOWN_FIELDS: Final = frozenset((*JOB_FIELDS, "renamed_from"))


def check_job(data: object, old: Job | None, check: Callable[..., Job]) -> tuple[Job, Problems]:
    """Return the job that a decoded object describes, and warnings. Raises SpecError, also for unknown fields. An
    unknown option that the `old` job has, too, is only a warning, because earlier releases ignored it."""
    unknown = find_unknown_fields(Job, data, _KNOWN_FIELDS)
    tolerated = [(field, message) for field, message in unknown if old is not None and has_option(old, field)]
    errors = [found for found in unknown if found not in tolerated]
    fields = {field for field, _ in errors}
    try:
        job = check(data, old=old)
    except SpecError as error:
        raise SpecError(errors + [(field, what) for field, what in error.errors if field not in fields]) from None
    if errors:
        raise SpecError(errors)
    tolerated = [(field, message) for field, message in tolerated if field not in job.intended]
    return job, [*tolerated, *find_warnings(job)]


def strict_message(field: str, message: str) -> str:
    """Return a warning with the way to turn it off, unless it names its own."""
    return message if "intended: [" in message else f"{message}. To keep it as it is, write intended: [{field}]"


def find_former_names(documents: Sequence[object]) -> dict[str, str]:
    """Return `renamed_from` by the job's name, for the documents that have it. Raises SpecError."""
    new_names: dict[str, str] = {}
    errors: list[tuple[str, str]] = []
    for index, data in enumerate(documents):
        given: object = data.get("renamed_from") if isinstance(data, dict) else None
        if given is None:
            continue
        field = f"jobs.{index}.renamed_from"
        name = name_in(data) or ""
        try:
            former = check_name(scalar_text(given) or "")
        except ValueError:
            former = name
        if former == name:
            errors.append((field, "must be the name that the job had before"))
        elif new_names.setdefault(former, name) != name:
            errors.append((field, f"{new_names[former]} is renamed from {former}, too: keep it in one of them"))
    if errors:
        raise SpecError(errors[:MAX_ERRORS])
    return {name: former for former, name in new_names.items()}
