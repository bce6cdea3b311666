"""`dkron job show` prints every field of a job."""

from collections.abc import Iterator
from copy import deepcopy
from typing import Any

from dkronpy.api.base.schemas import describe_job as job_shape
from dkronpy.cli.jobs.details import describe_job
from dkronpy.core.model.job import parse_job
from dkronpy.core.model.job_state import JobState
from tests.unit.cli.conftest import NOW

TIME = "2026-11-20T12:00:00Z"
DEFINITION = {
    "name": "backup",
    "executor": "shell",
    "executor_config": {"command": "date"},
    "retries": 1,
    "depends_on": ["dump"],
    "parameters": [{"name": "DAY", "default": "today"}],
}
"""Has the fields without which others mean nothing."""
OTHER_VALUES = {
    "name": "other",
    "displayname": "Other",
    "timezone": "Asia/Tokyo",
    "schedule": "@daily",
    "schedules": [{"schedule": "@daily"}],
    "owner": "Ann",
    "owner_email": "ann@example.com",
    "success_count": 1,
    "error_count": 1,
    "missed_count": 1,
    "disabled": True,
    "tags": {"role": "db"},
    "metadata": {"team": "db"},
    "retries": 2,
    "retry.initial": "7s",
    "retry.factor": 7.0,
    "retry.maximum": "7m",
    "retry.on": "any",
    "dependent_jobs": ["report"],
    "depends_on.parents": [{"job": "other", "on": "success"}],
    "depends_on.match": "newest",
    "depends_on.require": "any",
    "depends_on.window": "7m",
    "processors": {"log": {}},
    "concurrency": "forbid",
    "concurrency_groups": ["db"],
    "executor": "http",
    "executor_config.command": "true",
    "status": "failed",
    "check": "warning",
    "ephemeral": True,
    "spread": "7m",
    "calendars": ["holidays"],
    "blackouts": [{"schedule": "@daily", "duration": "7m"}],
    "hash": "dsari",
    "hash_id": "other",
    "every_node": False,
    "same_node": True,
    "rollout": {"at_once": "25%", "stop_after": 1},
    "chain": "etl",
    "first_step": True,
    "on": "always",
    "undoes": ["etl-load"],
    "steps": ["etl-load"],
    "unfinished_steps": ["etl-load"],
    "retired": True,
    "nothing_to_do": [7],
    "approval": {"role": "finance", "timeout": "7m"},
    "catchup.window": "7m",
    "catchup.policy": "latest",
    "queue_limit": 7,
    "priority": 7,
    "wait_for_target": "7m",
    "retention.count": 7,
    "retention.age": "7d",
    "retention.size": "7MB",
    "retention.failed_count": 7,
    "retention.failed_age": "7d",
    "retention.output": "7MB",
    "notify.to": ["ops"],
    "notify.on": ["unusual"],
    "notify.every": "7m",
    "notify.after": "3",
    "notify.level": "urgent",
    "notify.output": True,
    "notify.escalate": {"after": "7m", "to": ["boss"]},
    "grace": "7m",
    "expected": "7m",
    "parameters": [],
    "shadow": True,
    "notes": "Call Ann if it fails.",
    "source": "/etc/jobs",
    "removed_from": "/etc/jobs",
    "applied_set": "shop",
    "pruned": True,
    "intended": ["every_node"],
    "flapping": True,
    "silenced": True,
    "taken_by": "ann",
    "blocked_by": ["dump"],
    "outage": {"problem": "late", "since": TIME},
    "running": 1,
    "waiting": 1,
    "usual_seconds": 7.0,
    **dict.fromkeys(("last_success", "last_error", "last_missed", "next", "starts_at", "expires_at"), TIME),
    **dict.fromkeys(("created_at", "updated_at"), TIME),
}
REPEATED = {"id", "parent_job"}
"""Dkron's fields that say the same as `name` and `depends_on`."""


def paths(job: dict[str, Any]) -> Iterator[str]:
    for name, value in job.items():
        yield from (f"{name}.{inner}" for inner in value) if value and isinstance(value, dict) else (name,)


def test_every_field_of_a_job_changes_what_is_shown() -> None:
    job = job_shape(parse_job(DEFINITION), JobState(), children=(), next=None, running=0, waiting=0)
    assert set(paths(job)) - REPEATED == set(OTHER_VALUES), "show a new field in job_fields, and give it a value here"
    for path, value in OTHER_VALUES.items():
        changed = deepcopy(job)
        outer, _, name = path.rpartition(".")
        (changed[outer] if outer else changed)[name] = value
        assert describe_job(changed, NOW) != describe_job(job, NOW), f"job show doesn't print {path}"
