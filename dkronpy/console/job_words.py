"""Describes a job in a few words, for lists and reports."""

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from dkronpy.client import GraphJob, Job


def describe_idle_state(job: Job | GraphJob) -> str:
    """Return why a job doesn't run, or else how its newest run ended."""
    if job["disabled"]:
        return "disabled"
    return "shadow" if job.get("shadow") else job["status"] or "never ran"


def describe_script(job: Job) -> str:
    """Describe the job's script on one line, or return "" if it has none."""
    count = len((job["executor_config"] or {}).get("script", "").splitlines())
    return f"a script of {count} {'line' if count == 1 else 'lines'}" if count else ""
