"""Finds what keeps a valid job from running when its author expects, or from ever running."""

from collections.abc import Iterator

from dkronpy.api.jobs.dialects import Dialect
from dkronpy.core.model.job import Job
from dkronpy.core.model.nodes.member import has_zero_count
from dkronpy.core.planner.timing.fires import next_fire, readable_schedule
from dkronpy.core.schedule.mistakes import MistakeSeverity, find_schedule_mistakes


def find_timing_errors(job: Job, old: Job | None, dialect: Dialect) -> list[tuple[str, str]]:
    """Return the mistakes for which a job is refused. It may keep those that the stored job `old` has."""
    least = MistakeSeverity.FOREIGN_ERROR if dialect.is_foreign or dialect.amends else MistakeSeverity.ERROR

    def find(job: Job) -> list[tuple[str, str]]:
        return [*find_schedule_mistakes(job, least), *(() if dialect.is_foreign else _find_why_it_never_runs(job))]

    errors = [(field, message) for field, message in find(job) if field not in job.intended]
    kept = find(old) if errors and old is not None else []
    return [error for error in errors if error not in kept]


def find_timing_mistakes(job: Job) -> Iterator[tuple[str, str]]:
    """Yield (field, message with the fix) for each mistake."""
    yield from find_schedule_mistakes(job, MistakeSeverity.HINT)
    yield from _find_why_it_never_runs(job)


def _find_why_it_never_runs(job: Job) -> Iterator[tuple[str, str]]:
    if _period_excludes_all_fires(job):
        problem = "has no fire within starts_at and expires_at, so it never starts the job"
        yield "schedule", f"{problem}: change the schedule or these times"
    for key, tag in job.tags.items():
        if has_zero_count(tag):
            fix = "write a count from 1, or set disabled"
            yield f"tags.{key}", f"has the count 0, which selects no node, so the job never runs: {fix}"


def _period_excludes_all_fires(job: Job) -> bool:
    if not job.is_scheduled or (job.starts_at is None and job.expires_at is None):
        return False
    schedule = readable_schedule(job)
    return schedule is not None and next_fire(job, schedule, 0) is None and schedule.next(0) is not None
