"""Keeps a run from starting without a value that a parent has returned, but that was masked as a secret."""

import re
from collections.abc import Iterator, Mapping

from dkronpy.core.model.job import Job
from dkronpy.core.model.runs.execution import Execution
from dkronpy.core.model.runs.parent_variables import find_parent_variables, names_of_parent, variable_name
from dkronpy.core.values.masked_data import has_mask, list_masked_keys


def describe_masked_data(execution: Execution, job: Job) -> str:
    """Return which masked value the job names, and the fix, or else "". A default in the job doesn't help: it would
    stand in for a value that exists."""
    for parent, prefixes, data in _list_masked_data(execution, job):
        keys = list_masked_keys(data)
        names = {f"{prefix}{variable_name(key).removeprefix('PARENT')}" for prefix in prefixes for key in keys}
        is_all_masked = data.startswith('"')  # It may have been an object.
        for name in sorted(find_parent_variables(job.executor_config).mentioned):
            is_masked = name in names or name in prefixes or (is_all_masked and name.startswith(prefixes))
            if is_masked and name not in execution.env:
                return _explain(f"${name[:100]}", parent)
        text = " ".join(job.executor_config.values())
        if "PARENTS_FILE" in text and (key := next((key for key in keys if _has_word(text, key)), "")):
            return _explain(f"{key[:100]} in $PARENTS_FILE", parent)
    return ""


def _list_masked_data(execution: Execution, job: Job) -> Iterator[tuple[str, tuple[str, ...], str]]:
    """Yield the job that has returned it, the variables that stand for all of it, and the data."""
    parents = {} if execution.origin is None else {run.job: run.return_data for run in execution.origin.parents}
    earlier: Mapping[str, Mapping[str, str]] = {} if execution.shared is None else execution.shared.data
    for name, by_node in {**earlier, **parents}.items():
        for data in filter(has_mask, by_node.values()):
            own = (variable_name(label, "DATA") for label in names_of_parent(name, job.chain))
            yield name, (*own, *([variable_name("DATA")] if name in parents else [])), data


def _has_word(text: str, word: str) -> bool:
    return re.search(rf"\b{re.escape(word)}\b", text) is not None


def _explain(what: str, parent: str) -> str:
    fix = "use it in the step that makes it, or store it with dkron secret set NAME and write {{secret: NAME}} in env"
    return f"{what} has no value, because {parent} has returned a secret in it, and secrets are not passed on: {fix}"
