"""Finds jobs that refer to a calendar, channel, secret or mail server that the cluster lacks. Restores and imports
store such jobs anyway, and warn about them."""

import heapq
from collections.abc import Collection, Container, Iterator, Mapping
from dataclasses import dataclass
from typing import Final

from dkronpy.core.model.auth.credentials import unknown_secret_message
from dkronpy.core.model.job import Job
from dkronpy.core.model.references import Reference, find_references, unknown_channel_message
from dkronpy.storage.catalog.mirror import Mirror
from dkronpy.util.missing import missing_message
from dkronpy.util.plain_text import MAX_LISTED_NAMES

_MAX_WARNINGS: Final = 20
_NO_MAIL_MESSAGE: Final = (
    "there is no mail server, so messages for the owner go to the default channels, if there are any: "
    "a mail channel adds a server"
)


@dataclass(frozen=True)
class ClusterResources:
    """The names of the resources that a cluster has. `mail` is whether it has a server for mail to job owners."""

    calendars: Container[str]
    channels: Container[str]
    secrets: Container[str]
    mail: bool

    def describe_missing(self, reference: Reference) -> str:
        """Return a message with the fix if the referenced resource is missing, or an empty string if it exists."""
        name = reference.name
        match reference.kind:
            case "address":
                return "notify names the owner, but owner_email is empty: set it"
            case "calendar":
                return "" if name in self.calendars else missing_message("calendar", name)
            case "channel":
                return "" if name in self.channels else unknown_channel_message(name)
            case "mail":
                return "" if self.mail else _NO_MAIL_MESSAGE
            case "secret":
                return "" if name in self.secrets else unknown_secret_message(name)

    def find_missing(self, job: Job) -> list[str]:
        """Return a message for each missing resource that the job refers to."""
        return [*filter(None, map(self.describe_missing, sorted(find_references(job))))]

    def warnings(self, jobs_by_reference: Mapping[Reference, Collection[str]]) -> list[str]:
        """Return a warning for each missing resource, with the names of the jobs that refer to it."""
        warnings = [
            f"{_format_job_names(jobs)}: {self.describe_missing(reference)}"
            for reference in sorted(filter(self.describe_missing, jobs_by_reference))
            if (jobs := jobs_by_reference[reference])
        ]
        if len(warnings) > _MAX_WARNINGS + 1:
            warnings[_MAX_WARNINGS:] = [f"jobs lack {len(warnings) - _MAX_WARNINGS} more things"]
        return warnings


def find_jobs_needing(mirror: Mirror, reference: Reference) -> Iterator[str]:
    """Return the jobs that refer to a resource, except the pruned ones, which have no file left to correct."""
    return (name for name in mirror.references[reference] if not mirror.jobs[name].value.pruned)


def _format_job_names(jobs: Collection[str]) -> str:
    """Name the first few jobs. `jobs` may hold all jobs of a large cluster, so it is not sorted as a whole."""
    first = ", ".join(heapq.nsmallest(MAX_LISTED_NAMES, jobs))
    if len(jobs) > MAX_LISTED_NAMES:
        return f"{len(jobs)} jobs, such as {first}"
    return f"job {first}" if len(jobs) == 1 else f"jobs {first}"
