"""What a job relies on besides its own definition."""

from __future__ import annotations

from typing import Final, Literal, NamedTuple

from dkronpy.core.model.auth.credentials import used_by
from dkronpy.core.model.job import Job
from dkronpy.core.model.outage import OWNER


class Reference(NamedTuple):
    """Something that must exist for a job to run and report as its definition says."""

    kind: Literal["address", "calendar", "channel", "mail", "secret"]
    name: str = ""


MAIL_SERVER: Final = Reference("mail")
_ADDRESS: Final = Reference("address")
"""The address of an owner who is to be told, but has none."""


def references(job: Job) -> set[Reference]:
    owner = MAIL_SERVER if job.owner_email else _ADDRESS
    return {
        *[owner if name == OWNER else Reference("channel", name) for name in job.notify.channels],
        *[Reference("secret", name) for _, name in used_by(job)],
        *[Reference("calendar", name) for name in job.calendars],
    }


def no_channel(name: str) -> str:
    """Return the message for a channel that does not exist."""
    return f"there is no channel {name!r}: dkron channel set {name} creates it"
