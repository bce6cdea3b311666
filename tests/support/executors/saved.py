"""Saves a job as a server does, and runs it as its executor's process does."""

import time
from typing import Any

import pytest

from dkronpy.api.base.known_names import ANY_NAMES
from dkronpy.api.jobs.dialects import Dialect
from dkronpy.api.jobs.validation import validate_job
from dkronpy.core.model.job import Job
from dkronpy.core.model.nodes.messages import Dispatch
from dkronpy.core.values.fields import SpecError
from dkronpy.executors import found
from dkronpy.executors.__main__ import _create_executor

WHO = "Smith & Sons; echo 'second' $(id) \"*\""
"""The value of the parameter of that name."""


def save(executor: str, config: dict[str, Any], **fields: Any) -> Job:
    found.installed()
    job = {"name": "a", "schedule": "@manually", "parameters": [{"name": "WHO"}], **fields}
    return validate_job(job | {"executor": executor, "executor_config": config}, Dialect.OWN, ANY_NAMES, now=0)


def refusal(executor: str, config: dict[str, Any]) -> str:
    with pytest.raises(SpecError) as error:
        save(executor, config)
    return str(error.value)


async def run(job: Job) -> int | None:
    dispatch = Dispatch(job.name, time.time_ns(), 1, "node", job.executor, job.executor_config, overrides={"WHO": WHO})
    return await _create_executor(dispatch).run()
