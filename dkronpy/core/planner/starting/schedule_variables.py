"""Keeps a run that no schedule has started from using a variable that only the schedules set."""

from collections.abc import Container

from dkronpy.core.model.job import Job
from dkronpy.core.model.runs.execution import FIRE_TRIGGERS, Execution
from dkronpy.core.model.runs.parent_variables import find_needed_variables
from dkronpy.core.values.environment import NODE_VARIABLES


def describe_missing_variable(run: Execution, job: Job, scheduled: Job, cluster_env: Container[str]) -> str:
    """Return why the run must not start, and the fix, or else "". `scheduled` is the job, or the chain of a step.
    If one of the schedules does without a variable, the job can, too."""
    if not scheduled.schedules or run.trigger in FIRE_TRIGGERS or job.is_handler:
        return ""
    first, *others = scheduled.schedules
    lacking = set(first.env).intersection(*(each.env for each in others)) - {*run.env, *NODE_VARIABLES}
    config = job.executor_config
    if not lacking or config.get("env_file"):
        return ""
    lacking &= find_needed_variables(config)  # It leaves out those that the job's `env` sets.
    name = min((each for each in lacking if each not in cluster_env), default="")
    if not name:
        return ""
    fix = f"run it with --env {name}=VALUE. If it is optional, write ${{{name}:-}} in the command"
    return f"{name} has no value, because only the schedules set it: {fix}"
