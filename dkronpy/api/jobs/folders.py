"""Sorts jobs into folders, and filters them."""

from __future__ import annotations

import asyncio
import re
from collections import Counter
from collections.abc import Callable, Iterable, Mapping
from typing import Final

import msgspec
from aiohttp import web

from dkronpy.api.base.access import needs
from dkronpy.api.base.context import Context
from dkronpy.api.base.requests import switch
from dkronpy.api.base.responses import answer, invalid
from dkronpy.core.model.auth.roles import Need
from dkronpy.core.model.job import Job, JobStatus
from dkronpy.storage.catalog.chains import blockers
from dkronpy.storage.catalog.job_names import open_runs, state_of
from dkronpy.storage.catalog.mirror import Versioned

# ---- Sorts jobs into folders: by their name's prefix, owner, tags, concurrency groups, calendars or metadata.

_METADATA: Final = re.compile(r"metadata\[(.+)\]", re.DOTALL)
_SEPARATOR: Final = re.compile(r"[-_]")
Folders = Callable[[Job], Iterable[str]]
"""Returns the names of a job's folders; none if the job is in no folder."""

_BY: Final[Mapping[str, Folders]] = {
    "owner": lambda job: (job.owner,) if job.owner else (),
    "tag": lambda job: tuple(f"{key}={value}" for key, value in job.tags.items()),
    "group": lambda job: job.concurrency_groups,
    "calendar": lambda job: job.calendars,
    "metadata": lambda job: tuple(job.metadata),
}


def folders_by(by: str, names: Iterable[str]) -> Folders:
    """Return the function that sorts jobs `by` one of their properties. `names` are those of all jobs. Raises Problem
    400."""
    if by == "name":
        shared = {prefix for prefix, count in Counter(map(_prefix, names)).items() if count > 1 and prefix}
        return lambda job: (prefix,) if (prefix := _prefix(job.name)) in shared else ()
    if (sorter := _BY.get(by)) is not None:
        return sorter
    if (entry := _METADATA.fullmatch(by)) is not None:
        key = entry[1]
        return lambda job: (value,) if (value := job.metadata.get(key, "")) else ()
    raise invalid(("by", f"must be name, {', '.join(_BY)} or metadata[KEY], not {by[:40]!r}"))


def _prefix(name: str) -> str:
    """Return the name up to its first `-` or `_`."""
    return _SEPARATOR.split(name, maxsplit=1)[0]


# ---- Selects jobs by the filters of a query, for `/v1/jobs` and `/v1/folders`.

_UNTRIGGERED: Final = "untriggered"
_STATUSES: Final = {_UNTRIGGERED: JobStatus.UNTRIGGERED} | {str(status): status for status in JobStatus if status}
_ENTRY: Final = re.compile(r"(tags|metadata)\[(.+)\]", re.DOTALL)
_Test = Callable[[Job], bool]


def selected(request: web.Request, context: Context) -> list[Versioned[Job]]:
    """Return the jobs that the caller may see and that match all filters in the query, sorted by name. Raises Problem
    400."""
    jobs = context.jobs(request)
    tests = [*_texts(request), *_states(request, context)]
    if words := request.query.get("search", "").lower().split():
        tests.append(lambda job: _has_all(context.job_json.text(job), words))
    return [stored for stored in jobs if all(test(stored.value) for test in tests)] if tests else jobs


def _texts(request: web.Request) -> list[_Test]:
    """Return the tests of what users have written into the jobs."""
    query = request.query
    tests: list[_Test] = []
    if part := query.get("q", "").lower():
        tests.append(lambda job: part in job.name or part in job.displayname.lower())
    if owner := query.get("owner", ""):
        tests.append(lambda job: job.owner == owner)
    if group := query.get("group", ""):
        tests.append(lambda job: group in job.concurrency_groups)
    if calendar := query.get("calendar", ""):
        tests.append(lambda job: calendar in job.calendars)
    for parameter, value in query.items():
        if (entry := _ENTRY.fullmatch(parameter)) is not None:
            tests.append(_has_entry(entry[1], entry[2], value))
    return tests


def _states(request: web.Request, context: Context) -> list[_Test]:
    """Return the tests of how the jobs are doing."""
    mirror = context.services.mirror
    tests: list[_Test] = []
    if text := request.query.get("status", ""):
        if text not in _STATUSES:
            raise invalid(("status", f"must be one of {', '.join(_STATUSES)}, not {text[:40]!r}"))
        status = _STATUSES[text]
        tests.append(lambda job: state_of(mirror, job.name).status is status)
    if (disabled := switch(request, "disabled")) is not None:
        tests.append(lambda job: job.disabled is disabled)
    if (shadow := switch(request, "shadow")) is not None:
        tests.append(lambda job: job.shadow is shadow)
    tests += (test for hooks in context.hooks for test in hooks.job_filters(request))
    if (outage := switch(request, "outage")) is not None:
        tests.append(lambda job: (job.name in mirror.outages) is outage)
    if (flapping := switch(request, "flapping")) is not None:
        tests.append(lambda job: state_of(mirror, job.name).flaps is flapping)
    for parameter, waits in (("running", False), ("waiting", True)):
        if (wanted := switch(request, parameter)) is not None:
            busy = {name for name in mirror.executions if any(run.waits is waits for run in open_runs(mirror, name))}
            tests.append(lambda job, busy=busy, wanted=wanted: (job.name in busy) is wanted)
    return tests


def _has_all(text: str, words: list[str]) -> bool:
    return all(word in text for word in words)


def _has_entry(table: str, key: str, value: str) -> _Test:
    if table == "tags":
        return lambda job: job.tags.get(key) == value
    return lambda job: job.metadata.get(key) == value


# ---- GET /v1/folders: by what jobs can be sorted, with the number of jobs in each folder.


class FolderShape(msgspec.Struct, frozen=True, gc=False):
    """Jobs that have something in common."""

    name: str
    """Empty for the jobs that are in no folder."""
    jobs: int
    """The number of its jobs."""
    broken: int
    """How many of them have failed, or did not run, and have not worked since."""
    blocked: int
    """How many others wait for a broken job."""


class FolderRoutes:
    def __init__(self, context: Context) -> None:
        self._context = context
        self._mirror = context.services.mirror

    def routes(self) -> list[web.RouteDef]:
        return [web.get("/v1/folders", self.get)]

    @needs(Need.VIEW)
    async def get(self, request: web.Request) -> web.Response:
        """Return the folders for each `by` in the query, sorted by name; the default is `name`. The filters of
        `/v1/jobs` apply."""
        sorters = {
            by: folders_by(by, self._context.visibility(request).jobs) for by in request.query.getall("by", ("name",))
        }
        jobs = [stored.value for stored in selected(request, self._context)]
        mirror, sees = self._mirror, self._context.visibility(request).sees
        broken = [job for job in jobs if job.name in mirror.outages]
        blocked = [job for job in jobs if job.name not in mirror.outages and any(map(sees, blockers(mirror, job)))]
        folders: dict[str, list[FolderShape]] = {}
        for by, sorter in sorters.items():
            folders[by] = _folders(_counts(jobs, sorter), _counts(broken, sorter), _counts(blocked, sorter))
            await asyncio.sleep(0)  # lets other tasks get a turn
        return answer(request, folders)


def _counts(jobs: Iterable[Job], sorter: Folders) -> Counter[str]:
    return Counter(name for job in jobs for name in sorter(job) or ("",))


def _folders(jobs: Counter[str], broken: Counter[str], blocked: Counter[str]) -> list[FolderShape]:
    names = sorted(jobs, key=lambda name: (not name, name.lower(), name))
    return [FolderShape(name, jobs[name], broken[name], blocked[name]) for name in names]
