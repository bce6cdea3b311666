"""What an imported job would do on this server."""

from __future__ import annotations

from dkronpy.api.jobs.validation import checked_job
from dkronpy.core.options.executors import parse
from dkronpy.core.options.shell import ShellConfig
from dkronpy.core.planner.timing.fires import compiled
from dkronpy.core.schedule import upcoming
from dkronpy.features.migration.importer.mapped import Mapped


def fires_here(job: Mapped, after: int, count: int) -> list[int]:
    """Return the job's next fires (ns) on this server."""
    return upcoming(compiled(checked_job(job.document, now=0)), after, count)


def command_of(job: Mapped) -> ShellConfig:
    """Return the job's configuration as the runner parses it."""
    config = parse(job.document["executor"], job.document["executor_config"])
    assert isinstance(config, ShellConfig)
    return config


def kinds(job: Mapped) -> list[str]:
    return [change.kind.value for change in job.changes]
