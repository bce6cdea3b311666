"""Says which jobs rely on something that the cluster lacks. Restores and imports store such jobs, and name them."""

from __future__ import annotations

import heapq
from collections.abc import Collection, Container, Mapping
from dataclasses import dataclass
from typing import Final

from dkronpy.core.model.auth.credentials import no_secret
from dkronpy.core.model.job import Job
from dkronpy.core.model.references import Reference, no_channel, references
from dkronpy.storage.catalog.writing import MOST_NAMED

_MOST_WARNINGS: Final = 20
_NO_ADDRESS: Final = "notify names the owner, but owner_email is empty: set it"
_NO_MAIL: Final = (
    "there is no mail server, so messages for the owner go to the default channels, if there are any: "
    "dkron channel set NAME --mail ADDRESS --host HOST adds a server"
)


@dataclass(frozen=True)
class Provisions:
    """What a cluster has for its jobs. `mail` is whether it has a mail server for their owners."""

    calendars: Container[str]
    channels: Container[str]
    secrets: Container[str]
    mail: bool

    def lack(self, reference: Reference) -> str:
        """Return what is missing, and the fix; an empty text if it is there."""
        name = reference.name
        match reference.kind:
            case "address":
                return _NO_ADDRESS
            case "calendar":
                return "" if name in self.calendars else f"there is no calendar {name!r}: dkron calendar set creates it"
            case "channel":
                return "" if name in self.channels else no_channel(name)
            case "mail":
                return "" if self.mail else _NO_MAIL
            case "secret":
                return "" if name in self.secrets else no_secret(name)

    def lacks(self, job: Job) -> list[str]:
        """Return all that is missing for one job."""
        return [*filter(None, map(self.lack, sorted(references(job))))]

    def warnings(self, users: Mapping[Reference, Collection[str]]) -> list[str]:
        """Return a warning with the names of its `users` for each thing that is missing."""
        warnings = [
            f"{_named(jobs)}: {self.lack(reference)}"
            for reference in sorted(filter(self.lack, users))
            if (jobs := users[reference])
        ]
        if len(warnings) > _MOST_WARNINGS + 1:
            warnings[_MOST_WARNINGS:] = [f"jobs lack {len(warnings) - _MOST_WARNINGS} more things"]
        return warnings


def _named(jobs: Collection[str]) -> str:
    """Name the first jobs. All jobs of a large cluster may be among them, so they are not sorted."""
    first = ", ".join(heapq.nsmallest(MOST_NAMED, jobs))
    if len(jobs) > MOST_NAMED:
        return f"{len(jobs)} jobs, such as {first}"
    return f"job {first}" if len(jobs) == 1 else f"jobs {first}"
