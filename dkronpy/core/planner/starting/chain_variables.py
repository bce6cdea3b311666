"""Describes a run's chain and its parents' runs to its process: as variables, and as the JSON of `$PARENTS_FILE`."""

from collections import defaultdict
from collections.abc import Callable, Container, Iterator, Mapping
from functools import partial
from itertools import product
from typing import Final

import msgspec

from dkronpy.core.model.job import Job
from dkronpy.core.model.runs.execution import Execution, ParentRun, ParentStatus
from dkronpy.core.model.runs.files import PARENT_FILES_VARIABLE
from dkronpy.core.model.runs.parent_variables import find_parent_variables, names_of_parent, variable_name
from dkronpy.core.model.runs.variables import (
    CHAIN_STATUS_VARIABLE,
    CHAIN_TIME_VARIABLE,
    FAILED_STEP_VARIABLE,
    NODE_VARIABLE,
)
from dkronpy.core.options.executors import needs_variables
from dkronpy.core.options.shell import SHELL_DESCRIPTION
from dkronpy.core.planner.chains.sharing import is_readable, lacks_files, without_private_data
from dkronpy.core.planner.starting.masked_values import describe_masked_data
from dkronpy.core.values.differences import json_size
from dkronpy.core.values.masked_data import has_mask, without_masked_values
from dkronpy.core.values.placeholders import find_variable_names, placeholder
from dkronpy.core.values.times import format_epoch_seconds, format_rfc3339
from dkronpy.util.plain_text import join_names

MAX_VARIABLES_BYTES: Final = 64_000
MAX_ECS_VARIABLES_BYTES: Final = 2000
"""ECS refuses a task whose command and variables exceed 8 kB together."""
_OVERHEAD_BYTES: Final = 24
_MASKED: Final = "\0"
"""Stands for a value with a mask. No variable can hold it, so its name is left out."""
_FAILED_STATUSES: Final = (ParentStatus.FAILED, ParentStatus.PARTIALLY_FAILED)


def build_chain_env(execution: Execution, executor: str) -> dict[str, str]:
    env = {CHAIN_TIME_VARIABLE: format_epoch_seconds(execution.chain_time), NODE_VARIABLE: execution.node}
    if execution.origin is None:
        return env
    if execution.shared is not None:
        env[FAILED_STEP_VARIABLE] = execution.shared.failed
        env |= {CHAIN_STATUS_VARIABLE: execution.shared.status} if execution.shared.status else {}
    certain, of_parents = name_parent_values(execution, _list_values, _list_data)
    room = MAX_ECS_VARIABLES_BYTES if executor == "ecs" else MAX_VARIABLES_BYTES
    for _, size, name, value in sorted((pair[0] not in of_parents, json_size(pair), *pair) for pair in certain.items()):
        room -= size + _OVERHEAD_BYTES
        if room >= 0 and "\0" not in value:
            env[name] = value
    return env


def name_parent_values(
    execution: Execution,
    list_values: Callable[[ParentRun], Iterator[tuple[str, str]]],
    list_data: Callable[[Mapping[str, str]], Iterator[tuple[str, str]]],
) -> tuple[dict[str, str], set[str]]:
    """Return what the functions list of parents and of earlier steps' data, by variable, and the parents' own names.

    Each value of a parent has a name with and one without the parent's. A name that would have different values,
    because of several parents, nodes or similar keys, is left out: any choice might be wrong."""
    parents = () if execution.origin is None else execution.origin.parents
    candidates = defaultdict[str, set[str]](set)
    for parent in parents:
        for key, value in list_values(parent):
            for name in (variable_name(key), variable_name(parent.job, key)):
                candidates[name].add(value)
    of_parents = {*candidates}
    if (shared := execution.shared) is not None:
        earlier = ((job, list_data(data)) for job, data in shared.data.items())
        for job, values in (*((parent.job, list_values(parent)) for parent in parents), *earlier):
            for (key, value), label in product(
                values, {*names_of_parent(job, shared.chain), shared.labels.get(job, job)}
            ):
                candidates[variable_name(label, key)].add(value)
    return {name: values.pop() for name, values in candidates.items() if len(values) == 1}, of_parents


def has_parent_files(execution: Execution, job: Job) -> bool:
    """Return whether `$PARENT_FILES_DIR` can have all that the parents have left, even if that is nothing."""
    return execution.origin is not None and bool(execution.origin.parents) and not lacks_files(execution, job)


def describe_missing_data(execution: Execution, job: Job, cluster_env: Container[str]) -> str:
    """Return why a dependent job must not run with what its parents hand on, and the fix, or else "". A script may use
    any data, so nothing may be lost, unless the job is there to clean up. Other values that are absent only matter if
    the job's options name them."""
    parents = () if execution.origin is None else execution.origin.parents
    former = [run.job for run in parents if run.files and run.job not in job.parents]
    if former and job.executor == SHELL_DESCRIPTION.name:
        return f"{join_names(former)} has left files for this run, but is no longer its parent: start a new run"
    if not (job.parents and needs_variables(job.executor, job.executor_config)):
        return ""
    if job.is_handler:  # Its missing values are empty.
        return ""
    readable = [run for run in parents if is_readable(run, job)]
    if lost := [run.job for run in readable if run.incomplete]:
        fix = "return less, as valid KEY=VALUE lines, JSON or files, and rerun that step"
        return f"the return data, files or parameters of {join_names(lost)} were lost: {fix}"
    if masked := describe_masked_data(without_private_data(execution, job), job):
        return masked
    if not (needed := {*find_parent_variables(job.executor_config).needed}):
        return ""
    needed -= {*execution.env, *(parameter.name for parameter in job.parameters)}
    given = build_chain_env(without_private_data(execution, job), job.executor)
    needed -= given.keys()
    if has_parent_files(execution, job):
        needed.discard(PARENT_FILES_VARIABLE)  # The node sets it.
    if not (name := min((name for name in needed if name not in cluster_env), default="")[:100]):
        return ""
    is_placeholder = any(name in find_variable_names(text) for text in job.executor_config.values())
    show = partial(placeholder, "var") if is_placeholder else "${}".format
    if not parents:
        why = f"no parent has started this run: rerun an earlier run, or give the trigger the variable {name}"
    elif len(readable) < len(parents) or job.private_parents:
        why = "the job's last editor may not read a parent's output: let somebody who may read it save the job"
    elif others := [each for each in given if each.endswith(name.removeprefix("PARENT"))]:
        why = f"its parents have no such value, or differ in it: write {show(min(others, key=len))}"
    else:
        why = "no parent returned it, their values differ, or it is too large: check what they return"
    optional = "let the parent return null or an empty text" if is_placeholder else f"write ${{{name}:-}}"
    return f"{show(name)} has no value, because {why}. If it is optional, {optional}"


def _list_values(parent: ParentRun) -> Iterator[tuple[str, str]]:
    yield "JOB", parent.job
    if parent.status:  # Releases up to 0.3.0 record no details.
        yield "STATUS", parent.status
        yield "SCHEDULE_TIME", format_epoch_seconds(parent.scheduled_time)
    for name, value in parent.parameters.items():
        yield f"PARAM_{name}", value
    yield from _list_data(parent.return_data)


def _list_data(by_node: Mapping[str, str]) -> Iterator[tuple[str, str]]:
    for data in set(by_node.values()):
        yield "DATA", _MASKED if has_mask(data) else data
        try:
            for key, raw in msgspec.json.decode(data, type=dict[str, msgspec.Raw]).items():
                text = bytes(raw).decode()
                value = msgspec.json.decode(raw, type=str) if text.startswith('"') else text
                yield f"DATA_{key}", _MASKED if has_mask(text) else value
        except msgspec.DecodeError, RecursionError:
            continue  # Only an object has keys.


def build_parents_file(execution: Execution) -> bytes:
    """Return a JSON object with each parent's run by the parent's name, or nothing if no parent has started the run."""
    if execution.origin is None or not execution.origin.parents:
        return b""
    return msgspec.json.encode({parent.job: _describe(parent) for parent in execution.origin.parents}) + b"\n"


def _describe(parent: ParentRun) -> dict[str, object]:
    by_node = {node: without_masked_values(data) for node, data in parent.return_data.items()}
    results = set(by_node.values())
    return {
        "run": str(parent.run_id),
        "status": parent.status or None,
        "failed_nodes": parent.failed_nodes or (None if parent.status in _FAILED_STATUSES else ()),
        "scheduled_time": format_rfc3339(parent.scheduled_time) if parent.status else None,
        "parameters": parent.parameters,
        "return_data": msgspec.Raw(results.pop()) if len(results) == 1 else None,
        "return_data_by_node": {node: msgspec.Raw(data) for node, data in by_node.items()},
        "incomplete": parent.incomplete or not parent.status or by_node != parent.return_data,
    }
