"""What a job may refer to: the calendars, channels and other things that the cluster has."""

from collections.abc import Callable, Collection, Container, Iterable, Iterator
from typing import Final, NamedTuple

from dkronpy.core.model.auth.credentials import find_job_secrets, unknown_secret_message
from dkronpy.core.model.auth.roles import BUILT_IN_ROLES
from dkronpy.core.model.graph_checks import JobGraph
from dkronpy.core.model.job import Job
from dkronpy.core.model.outage import OWNER_CHANNEL
from dkronpy.core.model.references import may_have_references, unknown_channel_message
from dkronpy.storage.catalog.mirror import Mirror
from dkronpy.util.missing import missing_message


class KnownNames(NamedTuple):
    """No field has a default, so that no caller skips a check by accident."""

    calendars: Container[str]
    channels: Container[str]
    groups: Container[str]
    roles: Container[str]
    secrets: Container[str]
    variables: Collection[str] | None
    """The variables of the cluster's settings. With None, a job may use any, but no `$NAME` is taken for one."""
    keeps_files: bool
    """Whether the history can keep the files of runs."""


class MatchingNames:
    """The names that pass a test. Unlike a set, it costs nothing to build."""

    __slots__ = ("_test",)

    def __init__(self, test: Callable[[str], bool]) -> None:
        self._test = test

    def __contains__(self, name: object) -> bool:
        return self._test(str(name))


ALL_NAMES: Final = MatchingNames(lambda _: True)
ANY_NAMES: Final[KnownNames] = KnownNames(ALL_NAMES, ALL_NAMES, ALL_NAMES, ALL_NAMES, ALL_NAMES, None, keeps_files=True)
"""For checks without a cluster, and for backups, whose jobs may come before what they name."""


def names_in(mirror: Mirror, channels: Container[str], *, keeps_files: bool) -> KnownNames:
    """Return all that a cluster has, whoever asks. `ApiContext.known_names` has what a caller may use."""
    return KnownNames(
        calendar_names(mirror),
        channels,
        mirror.concurrency_groups,
        mirror.roles,
        mirror.secrets,
        _variable_names(mirror),
        keeps_files,
    )


def _variable_names(mirror: Mirror) -> Collection[str]:
    return mirror.settings.value.env if mirror.settings else ()


def graph_of(mirror: Mirror) -> JobGraph:
    return JobGraph(mirror.definitions, mirror.dependents, mirror.chains, _variable_names(mirror))


def with_names(known: Container[str], more: Iterable[str]) -> Container[str]:
    added = frozenset(more)
    return MatchingNames(lambda name: name in added or name in known)


def calendar_names(mirror: Mirror) -> Container[str]:
    records = mirror.calendars
    return MatchingNames(lambda name: (found := records.get(name)) is not None and found.value.calendar is not None)


def find_unknown_names(job: Job, old: Job | None, known: KnownNames) -> Iterator[tuple[str, str]]:
    """Yield (field, message with the fix) for each name in a job that is not known. `old` is the stored job."""
    for index, name in enumerate(job.calendars):
        if name not in known.calendars:
            yield f"calendars.{index}", missing_message("calendar", name)
    for field, name in job.notify.channel_fields:
        if name == OWNER_CHANNEL:
            if not job.owner_email:
                yield field, f"{OWNER_CHANNEL!r} stands for owner_email, which is empty: set it"
        elif name not in known.channels:
            yield field, unknown_channel_message(name)
    # Imported jobs and those of earlier releases may name a group without a definition, and may keep it.
    for index, name in enumerate(job.concurrency_groups):
        if name not in known.groups and (old is None or name not in old.concurrency_groups):
            yield f"concurrency_groups.{index}", missing_message("concurrency group", name)
    if job.approval and (old is None or old.approval != job.approval):
        role = job.approval.role
        if role not in known.roles and role not in BUILT_IN_ROLES:
            yield "approval.role", missing_message("role", role)
    if may_have_references(job):
        used = find_job_secrets(job)
        yield from ((field, unknown_secret_message(name)) for field, name in used if name not in known.secrets)
