"""Holds stored jobs, roles and settings against this release's validation, which they may never have passed."""

from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from enum import StrEnum
from typing import Any, NamedTuple

from dkronpy.api.auth.roles import parse_role
from dkronpy.api.base.known_names import ANY_NAMES
from dkronpy.api.cluster.routes import parse_settings
from dkronpy.api.jobs.dialects import Dialect
from dkronpy.api.jobs.validation import validate_job, validate_timing
from dkronpy.client.short_form import HEAD_FIELDS
from dkronpy.core.model.job import Job, parse_job
from dkronpy.core.options.executors import check_executor_config, find_executor, register_from_cluster
from dkronpy.core.options.hidden_options import find_marker_fields
from dkronpy.core.options.options import Problems
from dkronpy.core.options.pipelines import has_pipe
from dkronpy.core.options.processors import BUILT_IN_PROCESSORS
from dkronpy.core.options.strict import STRICT, find_shell_text, find_strict_text
from dkronpy.core.values.fields import SpecError
from dkronpy.executors import found
from dkronpy.features.replay.recording import StoredDocuments


class ViolationEffect(StrEnum):
    BROKEN = "broken"
    """It doesn't work as it is stored."""
    DISABLED = "disabled"
    """The job would be broken if it were enabled."""
    REFUSED = "refused"
    """It keeps working, but the field is refused when it is changed, and so is a new job that has it."""
    UNCHECKED_PIPE = "unchecked_pipe"
    """The job isn't strict, so only the last command of its pipe can fail a run."""


class RuleViolation(NamedTuple):
    """`kind` is `job`, `role` or `settings`. The `problem` says how to fix it."""

    kind: str
    name: str
    effect: ViolationEffect
    field: str
    problem: str

    def describe(self) -> str:
        return ": ".join(filter(None, (f"{self.kind} {self.name}".strip(), self.field, self.problem)))


def check_job(job: Job) -> list[RuleViolation]:
    """Return what keeps a job from firing, or fails each of its runs. The planner and the runner check the same."""
    problems = [*validate_timing(job)[1]]
    problems += () if job.steps else check_executor_config(job.executor, job.executor_config)
    effect = ViolationEffect.DISABLED if job.disabled else ViolationEffect.BROKEN
    return [RuleViolation("job", job.name, effect, *problem) for problem in problems]


def check_role(document: dict[str, Any]) -> list[RuleViolation]:
    errors = _errors_of(lambda: parse_role(document["name"], document))
    return [RuleViolation("role", document["name"], ViolationEffect.BROKEN, *error) for error in errors]


def check_settings(env: Mapping[str, str]) -> list[RuleViolation]:
    errors = _errors_of(lambda: parse_settings({"env": env}))
    return [RuleViolation("settings", "", ViolationEffect.BROKEN, *error) for error in errors]


def check_documents(stored: StoredDocuments, names: Sequence[str]) -> list[RuleViolation]:
    """Check the jobs with these names. Without names, check all of them, the roles and the settings."""
    found.installed()
    for executor in stored.executors:
        if find_executor(executor.name) is None:  # The others have this release's rules.
            register_from_cluster(executor.name, executor)
    jobs = (job for job in stored.jobs if not names or job["name"] in names)
    violations = [violation for job in jobs for violation in _check_job_document(job, stored.env)]
    if not names:
        violations += [violation for role in stored.roles for violation in check_role(role)]
        violations += check_settings(stored.env)
    return sorted(violations, key=lambda violation: (violation.effect, violation.kind, violation.name))


def _check_job_document(document: dict[str, Any], variables: Collection[str]) -> Iterator[RuleViolation]:
    settled = set(find_marker_fields(document))  # The API hides these values.
    settled.update(HEAD_FIELDS if document.get("first_step") else ())  # The upgrade moves them to the chain.
    with suppress(SpecError):  # The validation below reports the same errors.
        broken = [violation for violation in check_job(parse_job(document)) if violation.field not in settled]
        settled.update(violation.field for violation in broken)
        yield from broken
        yield from _find_unchecked_pipe(parse_job(document))
    # The packages of other processors need not be installed here.
    processors = {name: each for name, each in (document["processors"] or {}).items() if name in BUILT_IN_PROCESSORS}
    known = ANY_NAMES._replace(variables=variables)
    errors = _errors_of(lambda: validate_job(document | {"processors": processors}, Dialect.OFFLINE, known, now=0))
    yield from (
        RuleViolation("job", document["name"], ViolationEffect.REFUSED, *each)
        for each in errors
        if each[0] not in settled
    )


def _find_unchecked_pipe(job: Job) -> Iterator[RuleViolation]:
    text = find_shell_text(job.executor, job.executor_config)[1]
    if has_pipe(text) and not find_strict_text(job.executor, job.executor_config):
        fix = f"dkron job edit {job.name} --set executor_config.{STRICT}=true"
        yield RuleViolation("job", job.name, ViolationEffect.UNCHECKED_PIPE, "", fix)


def _errors_of(parse: Callable[[], object]) -> Problems:
    try:
        parse()
    except SpecError as error:
        return error.errors
    return []
