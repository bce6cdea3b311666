"""Says which variables a job can know, and checks how its options refer to them."""

import re
from collections.abc import Container, Iterator, Mapping
from typing import Final

import msgspec

from dkronpy.core.model.job import Job
from dkronpy.core.model.runs.files import PARENT_FILES_VARIABLE
from dkronpy.core.model.runs.variables import AUTOMATIC_VARIABLES, FAILED_STEP_VARIABLE, HARMLESS_VARIABLES
from dkronpy.core.options import executors
from dkronpy.core.options.hosted_values import fill_option, is_read_by_shell
from dkronpy.core.options.http import HttpConfig, fill_request
from dkronpy.core.options.options import FieldProblem
from dkronpy.core.values.environment import NODE_VARIABLES, parse_environment
from dkronpy.core.values.filling import Values
from dkronpy.core.values.placeholders import (
    OPTIONS_WITH_SECRETS,
    find_file_paths,
    find_secret_names,
    find_variable_names,
    placeholder,
)

_VARIABLE_OBJECT_PATTERN: Final = re.compile(r'\{"var":"(\w+)"\}')
_UNSPACED_PATTERN: Final = re.compile(r'\{\{\s*+(var|file):([^\s{}"]{1,80}+)\s*+\}\}')
_SHELL_REFERENCE_PATTERN: Final = re.compile(r"\$(?:\{([A-Za-z_]\w*)\}|([A-Za-z_]\w*))", re.ASCII)


def is_run_variable(job: Job, name: str) -> bool:
    """Whether the runs of a job bring a variable of this name along. The cluster's variables come in addition."""
    return (
        name in AUTOMATIC_VARIABLES
        or name in HARMLESS_VARIABLES
        or any(parameter.name == name for parameter in job.parameters)
        or any(name in entry.env for entry in job.schedules)
        or (job.is_later_step and name == FAILED_STEP_VARIABLE)
        or (bool(job.parents) and name.startswith("PARENT_") and name != PARENT_FILES_VARIABLE)
    )


def with_env_placeholders(job: Job, old: Job | None, cluster: Container[str]) -> Job:
    """Return a `shell` job with `{{var: PATH}}` for `$PATH` in its `env`, for all names that will have a value there.
    `$NAME` itself stays plain text, because stored jobs rely on that. So do the values that `old` has."""
    text = job.executor_config.get("env", "")
    if job.executor != "shell" or "$" not in text or "executor_config.env" in job.intended:
        return job
    kept = _read_env(old) if old else {}
    env: dict[str, str] = {}
    for name, value in (given := _read_env(job)).items():

        def convert(match: re.Match[str], own: str = name) -> str:
            used = match[1] or match[2]
            is_known = used in (own, *NODE_VARIABLES) or used in env or used in cluster or is_run_variable(job, used)
            return placeholder("var", used) if is_known else match[0]

        env[name] = value if kept.get(name) == value else _SHELL_REFERENCE_PATTERN.sub(convert, value)
    if env == given:
        return job
    return msgspec.structs.replace(
        job, executor_config=job.executor_config | {"env": msgspec.json.encode(env).decode()}
    )


def with_body_placeholders(job: Job, old: Job | None, cluster: Container[str]) -> Job:
    """Return a job with a placeholder for each `{var: NAME}` in a body that was written as an object, if the job knows
    that name. Other such objects are the receiver's business."""

    def convert(match: re.Match[str]) -> str:
        return placeholder("var", match[1]) if match[1] in cluster or is_run_variable(job, match[1]) else match[0]

    bodies = {
        option: _VARIABLE_OBJECT_PATTERN.sub(convert, text)
        for option, text in job.executor_config.items()
        if option in ("body", "message", "message.body") and f"executor_config.{option}" not in job.intended
        if old is None or old.executor_config.get(option) != text
    }
    return msgspec.structs.replace(job, executor_config=job.executor_config | bodies)


def _read_env(job: Job) -> dict[str, str]:
    try:
        return parse_environment(job.executor_config.get("env") or "{}")
    except ValueError:  # The check of the options reports it.
        return {}


def find_variable_errors(job: Job, cluster: Container[str]) -> Iterator[FieldProblem]:
    """Yield an error for each `{{var: NAME}}` that would have no value, or whose value could not stand in its place."""
    for index, entry in enumerate(job.schedules):
        yield from _find_nested(f"schedules.{index}.env", *entry.env.values())
    for index, parameter in enumerate(job.parameters):
        yield from _find_nested(f"parameters.{index}.default", parameter.default or "")
    secret_defaults = {each.name for each in job.parameters if find_secret_names(each.default or "")}
    secret_defaults.update(name for each in job.schedules for name, text in each.env.items() if find_secret_names(text))
    for option, name in _list_uses(job):
        field, shown = f"executor_config.{option}", placeholder("var", name[:80])
        if name in secret_defaults:
            yield field, f"{shown} would be the name of a secret, not its value: write that secret's placeholder here"
    if not job.is_later_step:  # It also gets the variables of its first step's schedules: see `graph_checks.py`.
        yield from find_unknown_variables(job, cluster)
    if job.executor != "shell" and any(map(find_variable_names, job.executor_config.values())):
        yield from _find_misplaced_inputs(job)


def find_unknown_variables(job: Job, cluster: Container[str], of_chain: Container[str] = ()) -> Iterator[FieldProblem]:
    for option, name in _list_uses(job):
        if not (name in cluster or name in of_chain or is_run_variable(job, name)):
            fix = "correct it, declare it in parameters, or add it to the cluster's env with dkron settings"
            yield f"executor_config.{option}", f"{placeholder('var', name[:80])} is no variable of this job: {fix}"


def _find_nested(field: str, *texts: str) -> Iterator[FieldProblem]:
    if any(find_variable_names(text) or find_file_paths(text) for text in texts):
        yield field, "is a variable's value, so {{var: …}} and {{file: …}} would stay text: use them in the options"


def _list_uses(job: Job) -> Iterator[tuple[str, str]]:
    """Yield (option, name) for each variable that has to come from the run or the cluster."""
    if job.executor != "shell":
        yield from ((option, name) for option, text in _fillable(job).items() for name in find_variable_names(text))
    elif "{{" in job.executor_config.get("env", ""):
        available = {*NODE_VARIABLES}
        for own, text in _read_env(job).items():
            available.add(own)
            yield from (("env", name) for name in find_variable_names(text) if name not in available)


def _fillable(job: Job) -> Mapping[str, str]:
    options = OPTIONS_WITH_SECRETS.get(job.executor)
    return {name: text for name, text in job.executor_config.items() if options is None or name in options}


def _find_misplaced_inputs(job: Job) -> Iterator[FieldProblem]:
    """Fill in samples, as a run would fill in its values."""
    config = job.executor_config
    description = executors.find_executor(job.executor)
    if description is None or executors.check_executor_config(job.executor, config):
        return
    texts = " ".join(config.values())
    names = find_variable_names(texts)
    settings = {name for name in names if not is_run_variable(job, name)}
    values = Values(dict.fromkeys(find_secret_names(texts), "1"), dict.fromkeys(names, "1"), settings)
    if isinstance(parsed := executors.parse_executor_config(job.executor, config), HttpConfig):
        yield from fill_request(parsed, values)[1]
        return
    for option, text in config.items():
        try:
            fill_option(description, config, option, text, values)
        except ValueError as error:
            yield f"executor_config.{option}", str(error)


def find_unfilled_references(job: Job, cluster: Container[str] = ()) -> Iterator[FieldProblem]:
    """Yield a mistake for each option with text that looks like a variable, but would be sent as it is written."""
    for option, text in _fillable(job).items():
        if "{{" in text and (match := _UNSPACED_PATTERN.search(text)):
            yield _describe_unfilled(option, match[0], placeholder(match[1], match[2]))
    yield from _find_shell_references(job, cluster)


def _describe_unfilled(option: str, written: str, meant: str) -> FieldProblem:
    field = f"executor_config.{option}"
    return field, f"{written} would be sent as it is written: write {meant}, or intended: [{field}] if it is plain text"


def _find_shell_references(job: Job, cluster: Container[str]) -> Iterator[FieldProblem]:
    """Find the `$NAME` of a known variable where no shell reads it."""
    if job.executor == "shell" or "$" not in "".join(job.executor_config.values()):
        return
    description = executors.find_executor(job.executor)
    for option, text in _fillable(job).items():
        if description is None or is_read_by_shell(description, job.executor_config, option):
            continue
        names = (braced or plain for braced, plain in _SHELL_REFERENCE_PATTERN.findall(text))
        if name := next((name for name in names if name in cluster or is_run_variable(job, name)), ""):
            yield _describe_unfilled(option, f"${name}", placeholder("var", name))
