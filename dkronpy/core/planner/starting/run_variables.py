"""Builds the variables that describe an execution to its process.

Their names come from the schedulers dsari and Dkron."""

from dkronpy.core.model.job import HashMethod, Job
from dkronpy.core.model.job_state import JobState, last_finished_execution
from dkronpy.core.model.runs.execution import FIRE_TRIGGERS, Execution, Trigger
from dkronpy.core.model.runs.variables import PREVIOUS_RUN_VARIABLES
from dkronpy.core.options.executors import needs_variables
from dkronpy.core.options.http import HTTP_DESCRIPTION
from dkronpy.core.options.webhooks import JOB_CREATED_VARIABLE
from dkronpy.core.values.times import format_epoch_seconds, format_rfc3339

JOB_GROUP_KEY = "job_group"
"""The metadata key of a job that sets JOB_GROUP."""


def build_automatic_env(job: Job, execution: Execution, state: JobState | None, epoch: int) -> dict[str, str]:
    """Return the variables for an execution. `epoch` is the term of the leader that dispatches it."""
    env = {JOB_CREATED_VARIABLE: str(job.created)} if job.executor == HTTP_DESCRIPTION.name else {}
    if not needs_variables(job.executor, job.executor_config):
        return env
    run = execution.id
    scheduled_time = execution.scheduled_time
    env |= {
        "DKRON_JOB_NAME": job.name,
        "DKRON_EXECUTION_ID": run,
        "DKRON_FIRE_TIME": format_rfc3339(scheduled_time),
        "DKRON_ATTEMPT": str(execution.attempt),
        "DKRON_EPOCH": str(epoch),
        "ENV_JOB_NAME": job.name,
        "JOB_NAME": _strip_nul(job.dsari_name) or job.name,
        "RUN_ID": run,
        "SCHEDULE_TIME": format_epoch_seconds(scheduled_time),
        "TRIGGER_TYPE": _strip_nul(execution.trigger_type),
    }
    if job.hash is HashMethod.DSARI:
        # dsari has only these two types, and scripts compare them to see whether somebody asked for the run.
        dsari_type = Trigger.SCHEDULE if execution.trigger in FIRE_TRIGGERS else Trigger.FILE
        env |= {"DSARI": "true", "TRIGGER_TYPE": dsari_type.value, "TRIGGER_KIND": env["TRIGGER_TYPE"]}
    if job.metadata and (group := job.metadata.get(JOB_GROUP_KEY)):
        env["JOB_GROUP"] = _strip_nul(group)
    if execution.concurrency_group:
        env["CONCURRENCY_GROUP"] = execution.concurrency_group
    if (origin := execution.origin) is not None:
        values = {"TRIGGER_BY": origin.by, "TRIGGER_DESCRIPTION": origin.description, "TRIGGER_DATA": origin.data}
        env |= {name: _strip_nul(value) for name, value in values.items() if value}
    if state is not None:
        _add_previous_runs(env, state)
    return env


def _strip_nul(text: str) -> str:
    """Remove NUL characters, which users can write but no environment can hold."""
    return text.replace("\0", "")


def _add_previous_runs(env: dict[str, str], state: JobState) -> None:
    """Add the job's last execution (PREVIOUS_…), success (PREVIOUS_GOOD_…) and failure (PREVIOUS_BAD_…)."""
    last = last_finished_execution(state)
    for summary, prefix in ((state.last_good, "PREVIOUS_GOOD"), (state.last_bad, "PREVIOUS_BAD")):
        if summary is None:
            continue
        values = (
            summary.external_id or summary.id,
            format_epoch_seconds(summary.fire),
            "" if summary.started is None else format_epoch_seconds(summary.started),
            format_epoch_seconds(summary.finished),
            "" if summary.exit_code is None else str(summary.exit_code),
        )
        for name in (prefix, "PREVIOUS") if summary is last else (prefix,):
            keys = PREVIOUS_RUN_VARIABLES[name]
            env.update(zip(keys, values, strict=True))
            if summary.started is None:
                del env[keys[2]]  # …_START_TIME
            if summary.exit_code is None:
                del env[keys[4]]  # …_EXIT_CODE
