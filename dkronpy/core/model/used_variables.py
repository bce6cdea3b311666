"""Finds the cluster's variables that a job can't do without."""

import re
from collections.abc import Collection
from contextlib import suppress
from typing import Final

from dkronpy.core.model.job import Job
from dkronpy.core.model.job_variables import is_run_variable
from dkronpy.core.values.environment import parse_environment
from dkronpy.core.values.placeholders import find_variable_names

_EXPANSION_PATTERN: Final = re.compile(r"\$(?:\{(\w++)(?!:?[-=+])|(\w+))", re.ASCII)
"""`$NAME` or `${NAME}`. With a default, as in `${NAME:-1}`, the job is prepared for its absence."""


def find_used_variables(job: Job, cluster: Collection[str]) -> list[str]:
    text = "\n".join(job.executor_config.values())
    if job.is_external or not any(name in text for name in cluster):
        return []
    names = {*find_variable_names(text)}
    if job.executor != "http":
        names.update(braced or plain for braced, plain in _EXPANSION_PATTERN.findall(text))
    with suppress(ValueError):  # Such a job has no variables of its own.
        own = parse_environment(job.executor_config.get("env") or "{}")
        names -= {name for name, value in own.items() if name not in find_variable_names(value)}
    return sorted(name for name in names if name in cluster and not is_run_variable(job, name))
