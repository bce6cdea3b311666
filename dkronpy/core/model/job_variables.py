"""Says which variables a job can know, and checks how its options refer to them."""

import re
from collections.abc import Container, Iterator, Mapping
from typing import Final

import msgspec

from dkronpy.core.model.job import Job
from dkronpy.core.model.runs.files import PARENT_FILES_VARIABLE
from dkronpy.core.model.runs.variables import (
    AUTOMATIC_VARIABLES,
    CHAIN_STATUS_VARIABLE,
    FAILED_STEP_VARIABLE,
    HARMLESS_VARIABLES,
)
from dkronpy.core.options import executors
from dkronpy.core.options.command_words import describe_lost_variables
from dkronpy.core.options.option_places import find_places
from dkronpy.core.options.options import FieldProblem, OptionType, option_types
from dkronpy.core.values.environment import NODE_VARIABLES, parse_environment
from dkronpy.core.values.placeholders import (
    OPTIONS_WITH_SECRETS,
    find_file_paths,
    find_secret_names,
    find_variable_names,
    placeholder,
    placeholder_name,
)
from dkronpy.core.values.places import TABLE, Place, Source

VALUE_OBJECT_PATTERN: Final = re.compile(r'\{"(var|secret|file)":"([^"\\{}]{1,4096}+)"\}')
"""What `{var: NAME}` in an object is stored as, unless it becomes a placeholder."""
_VALUE_HINT_PATTERN: Final = re.compile(r'\$|\{(?:\{|\s*+"?(?:var|secret|file)\b)')
_SHELL_REFERENCE_PATTERN: Final = re.compile(r"\$(?:\{([A-Za-z_]\w*)\}|([A-Za-z_]\w*))", re.ASCII)


def may_name_values(job: Job) -> bool:
    """A quick check that rules out placeholders, and texts that look like them, for most jobs."""
    return _VALUE_HINT_PATTERN.search("".join(job.executor_config.values())) is not None


def is_run_variable(job: Job, name: str) -> bool:
    """Whether the runs of a job bring a variable of this name along. The cluster's variables come in addition."""
    return (
        name in AUTOMATIC_VARIABLES
        or name in HARMLESS_VARIABLES
        or any(parameter.name == name for parameter in job.parameters)
        or any(name in entry.env for entry in job.schedules)
        or (job.is_later_step and name == FAILED_STEP_VARIABLE)
        or (job.is_handler and name == CHAIN_STATUS_VARIABLE)
        or (bool(job.parents or job.first_step) and name.startswith("PARENT_") and name != PARENT_FILES_VARIABLE)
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


def with_body_placeholders(
    job: Job, old: Job | None, cluster: Container[str], secrets: Container[str], kept: Container[str] = ()
) -> Job:
    """Return a job with a placeholder for each `{var: NAME}` and `{secret: NAME}` in an option that was written as an
    object, if the name is known. Other such objects may be the receiver's business, as in the `kept` fields."""

    def convert(match: re.Match[str]) -> str:
        kind, name = match.groups()
        if kind == "secret" and name in secrets:  # It is a string, even if it reads as a number.
            return placeholder(kind, name) if match[0] == match.string else f'"{placeholder(kind, name)}"'
        return (
            placeholder(kind, name) if kind == "var" and (name in cluster or is_run_variable(job, name)) else match[0]
        )

    documents = {
        option: VALUE_OBJECT_PATTERN.sub(convert, text)
        for option, text in list_documents(job)
        if f"executor_config.{option}" not in kept and (old is None or old.executor_config.get(option) != text)
    }
    return msgspec.structs.replace(job, executor_config=job.executor_config | documents)


def list_documents(job: Job) -> Iterator[tuple[str, str]]:
    """Yield (option, text) for the options that may have been written as an object or a list of any shape."""
    description = executors.find_executor(job.executor)
    for option, text in fillable_options(job).items():
        if description and text.startswith(("{", "[")) and option_types(description).get(option) is OptionType.TEXT:
            yield option, text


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
    if not job.chain:  # A step also gets the variables of its chain's schedules: see `graph_checks.py`.
        yield from find_unknown_variables(job, cluster)
    if "{{" in "".join(job.executor_config.values()):
        yield from _find_refused_values(job)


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
        yield from (
            (option, name) for option, text in fillable_options(job).items() for name in find_variable_names(text)
        )
    elif "{{" in job.executor_config.get("env", ""):
        available = {*NODE_VARIABLES}
        for own, text in _read_env(job).items():
            available.add(own)
            yield from (("env", name) for name in find_variable_names(text) if name not in available)


def fillable_options(job: Job) -> Mapping[str, str]:
    options = OPTIONS_WITH_SECRETS.get(job.executor)
    return {name: text for name, text in job.executor_config.items() if options is None or name in options}


def _find_refused_values(job: Job) -> Iterator[FieldProblem]:
    """Look up each placeholder in the table of places."""
    for option, match, place in find_places(job.executor, job.executor_config):
        field, name = f"executor_config.{option}", placeholder_name(match)
        if match["var"]:
            source = Source.INPUT if is_run_variable(job, name) else Source.CLUSTER
        else:
            source = Source.SECRET if match["secret"] else Source.FILE
        rule = TABLE[place][source]
        if rule.refusal and not (rule.write and field in job.intended):
            refusal = f"{match[0][:200]} {rule.refusal.format(name=name[:200])}"
            executor = executors.find_executor(job.executor)
            more = describe_lost_variables(executor, job.executor_config, option) if executor else ""
            yield field, f"{refusal}, and {more}" if more and place is Place.SHELL_CODE else refusal
