"""Says which work a run does. Runs of one job with different values, such as `REGION=north` and `REGION=south`, do
different work, so the success of one doesn't resolve the failure of the other."""

import hashlib
from collections.abc import Mapping
from datetime import date
from typing import Final, NamedTuple

import msgspec

from dkronpy.core.model.job import Job
from dkronpy.core.model.outage import FailedWork
from dkronpy.core.model.parameter import spell_days, with_defaults
from dkronpy.core.model.runs.execution import FIRE_TRIGGERS, Execution, Trigger
from dkronpy.core.planner.scheduler_state import SchedulerState
from dkronpy.core.planner.starting.local_dates import build_date_env
from dkronpy.core.planner.timing.fires import schedule_env
from dkronpy.core.values.passwords import contains_password, is_password
from dkronpy.util.plain_text import to_single_line

_MAX_LABEL_CHARS: Final = 120
_MAX_VALUE_CHARS: Final = 50


class RunWork(NamedTuple):
    """What a run does. Each key is a digest of some of its variables, or "" if there are none."""

    key: str
    """Of all variables that differ from the defaults."""
    parameters_key: str
    """Of the parameters among them."""
    exact_key: str
    """Of all variables, with the defaults of the run's time."""
    scheduled_keys: frozenset[str]
    """The `key` of each run that the job starts by itself."""
    failure: FailedWork
    """What an outage keeps if the run fails."""

    def repeats(self, failed: FailedWork) -> bool:
        """Return whether this is the work that has failed. A request's other variables, such as the commit that a
        webhook passes, are different each time, so they only keep it from standing in for a scheduled run."""
        key = self.key if failed.is_scheduled else self.parameters_key
        return key == failed.key or self.exact_key == failed.exact_key != ""


def identify_work(scheduler: SchedulerState, job: Job, run: Execution) -> RunWork:
    """Return the work of the run to which this execution belongs."""
    source = _source_of_values(scheduler, job)
    env = run.env
    if not env and run.trigger in FIRE_TRIGGERS:
        env = schedule_env(job, run.fire)  # The record of a skipped fire has no variables.
    defaults = with_defaults(source.parameters, {})
    schedules = [entry.env for entry in source.schedules]
    exact = defaults | env
    if any(parameter.is_date for parameter in source.parameters):
        today = date.fromisoformat(build_date_env(scheduler, source, run)["SCHEDULE_DATE"])
        exact = spell_days(source.parameters, exact, today)
        # `yesterday` is the same work each night, although its date is not.
        for declared in (*schedules, defaults):
            dates = spell_days(source.parameters, declared, today)
            env = env | {name: declared[name] for name, value in dates.items() if exact.get(name) == value}
    if not (source.runs_only_on_request or schedules):
        schedules.append({})
    scheduled_keys = frozenset(_digest(_without(defaults, each)) for each in schedules)
    values = _without(defaults, env)
    names = {parameter.name for parameter in source.parameters}
    parameters = {name: value for name, value in values.items() if name in names}
    key = _digest(values)
    exact_key = _digest(exact)
    is_scheduled = key in scheduled_keys or run.trigger is Trigger.SCHEDULE
    own = values if is_scheduled else parameters
    label = _describe({name: exact[name] for name in own})
    failure = FailedWork(_digest(own), exact_key, label, is_scheduled, run.run_id, run.chain_time, scheduler.now)
    return RunWork(key, _digest(parameters), exact_key, scheduled_keys, failure)


def _source_of_values(scheduler: SchedulerState, job: Job) -> Job:
    """Return the job that has the parameters and schedules from which this job's runs get their values."""
    return (job.chain and scheduler.head_of(job)) or job


def _without(defaults: Mapping[str, str], env: Mapping[str, str]) -> dict[str, str]:
    return {name: value for name, value in env.items() if defaults.get(name) != value}


def _digest(values: Mapping[str, str]) -> str:
    return hashlib.blake2b(msgspec.json.encode(sorted(values.items())), digest_size=8).hexdigest() if values else ""


def _describe(values: Mapping[str, str]) -> str:
    """Return the values for a message, which leaves the cluster. A stored secret is only a reference in them."""

    def show(name: str, value: str) -> str:
        is_secret = is_password(name, value) or contains_password(value)
        return "***" if is_secret else to_single_line(value, _MAX_VALUE_CHARS)

    return to_single_line(", ".join(f"{name}={show(name, value)}" for name, value in values.items()), _MAX_LABEL_CHARS)
