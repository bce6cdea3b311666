"""What an imported job would do on this server."""

from dkronpy.core.options.executors import parse_executor_config
from dkronpy.core.options.shell import ShellConfig
from dkronpy.core.planner.timing.fires import compile_schedule
from dkronpy.core.schedule import upcoming_fires
from dkronpy.features.migration.importer.imported_job import ImportedJob
from tests.support.valid_job import valid_job


def fires_here(job: ImportedJob, after: int, count: int) -> list[int]:
    """Return the job's next fires (ns) on this server."""
    return upcoming_fires(compile_schedule(valid_job(job.document)), after, count)


def command_of(job: ImportedJob) -> ShellConfig:
    """Return the job's configuration as the runner parses it."""
    config = parse_executor_config(job.document["executor"], job.document["executor_config"])
    assert isinstance(config, ShellConfig)
    return config


def kinds(job: ImportedJob) -> list[str]:
    return [change.kind.value for change in job.changes]
