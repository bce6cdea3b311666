"""Lists the calendars, notification channels and secrets that a job refers to."""

from typing import Final, Literal, NamedTuple

from dkronpy.core.model.auth.credentials import find_job_secrets
from dkronpy.core.model.job import Job
from dkronpy.core.model.outage import OWNER_CHANNEL, NotifySettings
from dkronpy.util.missing import missing_message

type ReferenceKind = Literal["address", "calendar", "channel", "mail", "secret"]


class Reference(NamedTuple):
    """Something that must exist for a job to run and report as its definition says."""

    kind: ReferenceKind
    name: str = ""


MAIL_SERVER: Final = Reference("mail")
_DEFAULT_NOTIFY: Final = NotifySettings()


def may_have_references(job: Job) -> bool:
    """A quick check that rules out references for most jobs."""
    options = "".join(job.executor_config.values())
    return bool(job.notify != _DEFAULT_NOTIFY or job.calendars or job.schedules or job.parameters) or "{{" in options


def find_references(job: Job) -> set[Reference]:
    # A job that notifies its owner without an `owner_email` refers to an address, which is always missing.
    owner = MAIL_SERVER if job.owner_email else Reference("address")
    return {
        *[owner if name == OWNER_CHANNEL else Reference("channel", name) for name in job.notify.channels],
        *[Reference("secret", name) for _, name in find_job_secrets(job)],
        *[Reference("calendar", name) for name in job.calendars],
    }


def unknown_channel_message(name: str) -> str:
    return missing_message("channel", name)
