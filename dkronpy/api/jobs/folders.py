"""Filters and searches jobs, and sorts them into folders. A folder is computed from a property such as the owner."""

import heapq
import re
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import Annotated, Final

import msgspec
from aiohttp.web import Request

from dkronpy.api.base import query
from dkronpy.api.base.context import ApiContext
from dkronpy.api.base.describe import STRING, HttpHeader, JobDocument, array_of, enum_of
from dkronpy.api.base.parameters import Deferred
from dkronpy.api.base.responses import JsonResponse, invalid, respond_bytes
from dkronpy.api.base.routing import ContextResource, route
from dkronpy.core.model.auth.roles import Permission
from dkronpy.core.model.job import Job
from dkronpy.core.model.job_state import JobStatus
from dkronpy.storage.catalog.chains import find_blocking_ancestors
from dkronpy.storage.catalog.job_names import state_of, unfinished_executions
from dkronpy.storage.catalog.mirror import Mirror
from dkronpy.storage.catalog.tables import Versioned
from dkronpy.util.time_slices import cooperatively

# ---- Sorts jobs into folders: by their name's prefix, owner, tags, concurrency groups, calendars or metadata.

_METADATA_PATTERN: Final = re.compile(r"metadata\[(.+)\]", re.DOTALL)
_SEPARATOR_PATTERN: Final = re.compile(r"[-_]")
FolderFunction = Callable[[Job], Iterable[str]]
"""Returns the names of a job's folders; none if the job is in no folder."""

_GROUPINGS: Final[Mapping[str, FolderFunction]] = {
    "owner": lambda job: (job.owner,) if job.owner else (),
    "tag": lambda job: tuple(f"{key}={value}" for key, value in job.tags.items()),
    "group": lambda job: job.concurrency_groups,
    "calendar": lambda job: job.calendars,
    "metadata": lambda job: tuple(job.metadata),
}


async def folders_by(by: str, names: Iterable[str]) -> FolderFunction:
    """Return the function that gives a job's folders. `names` has the names of all jobs. Raises HttpError 400."""
    if by == "name":
        counts = await _count(map(_prefix, [*names]))
        shared = {prefix for prefix, count in counts.items() if count > 1 and prefix}
        return lambda job: (prefix,) if (prefix := _prefix(job.name)) in shared else ()
    if (sorter := _GROUPINGS.get(by)) is not None:
        return sorter
    if (entry := _METADATA_PATTERN.fullmatch(by)) is not None:
        key = entry[1]
        return lambda job: (value,) if (value := job.metadata.get(key, "")) else ()
    raise invalid("by", f"must be name, {', '.join(_GROUPINGS)} or metadata[KEY], not {by[:40]!r}")


def _prefix(name: str) -> str:
    return _SEPARATOR_PATTERN.split(name, maxsplit=1)[0]


async def _count(names: Iterable[str]) -> Counter[str]:
    counts = Counter[str]()
    async for name in cooperatively(names):
        counts[name] += 1
    return counts


# ---- Selects jobs by the filters of a query, for `/v1/jobs` and `/v1/folders`.

_STATUSES: Final = {"untriggered": JobStatus.UNTRIGGERED} | {str(status): status for status in JobStatus if status}
_Test = Callable[[Job], bool]


class JobFilters(msgspec.Struct):
    """The query parameters that select jobs."""

    q: query.QueryText
    """Part of the name or of the display name."""
    search: query.QueryText
    """Words that must all be in the name, display name, command or URL, owner, tags or metadata, in any case."""
    status: Annotated[str, query.choice(_STATUSES, enum_of("", *_STATUSES))]
    disabled: query.SwitchBoolean
    shadow: query.SwitchBoolean
    counterpart: query.SwitchBoolean
    """Jobs that have a counterpart in their old scheduler; or all others."""
    outage: query.SwitchBoolean
    """Jobs that have failed, or did not run, and have not worked since; or all others."""
    flapping: query.SwitchBoolean
    """Jobs that keep failing and recovering, or all others."""
    running: query.SwitchBoolean
    """Jobs with a run in progress, or all others."""
    waiting: query.SwitchBoolean
    """Jobs with a run that waits for its turn or for a node, or all others."""
    owner: query.QueryText
    chain: query.QueryText
    """The chain of which the job is a step."""
    fold_chains: query.SwitchFlag
    """Lists a chain once, if it or any of its steps matches. `status` and `disabled` are those of the whole chain."""
    group: query.QueryText
    """A concurrency group of the job."""
    calendar: query.QueryText
    """A calendar that the job names."""
    channel: query.QueryText
    """A channel that the job names."""
    tags: query.QueryEntries
    metadata: query.QueryEntries

    async def select(self, request: Request, context: ApiContext) -> list[Versioned[Job]]:
        """Return the jobs that the caller may see and that match all filters, sorted by name."""
        if self.chain:
            steps = sorted(context.services.mirror.chains.get(self.chain, ()))
            jobs = [*filter(None, map(context.visibility(request).get_job, steps))]
        else:
            jobs = context.jobs(request)
        for test in (*self._definition_tests(), *self._state_tests(context)):
            jobs = [stored async for stored in cooperatively(jobs) if test(stored.value)]
        if words := set(self.search.lower().split()):
            texts = ((stored, context.job_json.search_text(stored.value)) for stored in jobs)
            jobs = [stored async for stored, text in cooperatively(texts) if all(word in text for word in words)]
        if self.fold_chains:
            jobs = await _fold_chains(jobs, request, context)
        for test in self._row_tests(context.services.mirror):
            jobs = [stored async for stored in cooperatively(jobs) if test(stored.value)]
        return jobs

    def _row_tests(self, mirror: Mirror) -> Iterator[_Test]:
        """A chain that has failed or is disabled has steps that have succeeded or are enabled."""
        if self.disabled is not None:
            yield lambda job: job.disabled is self.disabled
        if self.status:
            yield lambda job: state_of(mirror, job.name).status is _STATUSES[self.status]

    def _definition_tests(self) -> Iterator[_Test]:
        if part := self.q.lower():
            yield lambda job: part in job.name or part in job.displayname.lower()
        if self.owner:
            yield lambda job: job.owner == self.owner
        if self.group:
            yield lambda job: self.group in job.concurrency_groups
        if self.calendar:
            yield lambda job: self.calendar in job.calendars
        if self.channel:
            yield lambda job: self.channel in job.notify.channels
        if tags := set(self.tags):
            yield lambda job: job.tags.items() >= tags
        if metadata := set(self.metadata):
            yield lambda job: job.metadata.items() >= metadata
        if self.shadow is not None:
            yield lambda job: job.shadow is self.shadow

    def _state_tests(self, context: ApiContext) -> Iterator[_Test]:
        mirror = context.services.mirror
        if self.counterpart is not None:
            marked = context.jobs_marked("counterpart")
            yield lambda job: (job.name in marked) is self.counterpart
        if self.outage is not None:
            yield lambda job: (job.name in mirror.outages) is self.outage
        if self.flapping is not None:
            yield lambda job: state_of(mirror, job.name).is_flapping is self.flapping
        if self.running is not None:
            running = _jobs_with_execution(mirror, waiting=False)
            yield lambda job: (job.name in running) is self.running
        if self.waiting is not None:
            waiting = _jobs_with_execution(mirror, waiting=True)
            yield lambda job: (job.name in waiting) is self.waiting


async def _fold_chains(jobs: list[Versioned[Job]], request: Request, context: ApiContext) -> list[Versioned[Job]]:
    """Replace steps by their chain, if the caller may see that."""
    if not context.services.mirror.chains:
        return jobs
    visible = context.visibility(request).jobs
    folded = (visible.get(stored.value.chain, stored) for stored in jobs)
    by_name = {stored.value.name: stored async for stored in cooperatively(folded)}
    return [by_name[name] for name in sorted(by_name)]


def _jobs_with_execution(mirror: Mirror, *, waiting: bool) -> set[str]:
    executions = (execution for name in mirror.executions for execution in unfinished_executions(mirror, name))
    return {execution.job for execution in executions if execution.is_waiting == waiting}


# ---- GET /v1/folders and GET /v1/search.

MAX_RESULTS: Final = 100
_ResultLimit = Annotated[int, query.with_default(query.integer(1, MAX_RESULTS), 10)]
_MATCH_COUNT: Final = HttpHeader("X-Total-Count", "How many jobs have the words.", schema={"type": "integer"})
_SearchResults = Annotated[JsonResponse[list[JobDocument]], _MATCH_COUNT]
_Groupings = Annotated[Sequence[str], query.InQuery(array_of(STRING, minItems=1), get=query.get_repeated)]


class FolderSchema(msgspec.Struct, frozen=True, gc=False):
    """Jobs that have something in common."""

    name: str
    """Empty for the jobs that are in no folder."""
    jobs: int
    """The number of its jobs."""
    broken: int
    """How many of them have failed, or did not run, and have not worked since."""
    blocked: int
    """How many others wait for a broken job."""


class JobSearchRoutes(ContextResource, tag="jobs"):
    @route("GET /v1/folders", Permission.VIEW)
    async def list_folders(
        self, request: Request, filters: Deferred[JobFilters], by: _Groupings = ("name",)
    ) -> dict[str, list[FolderSchema]]:
        """The folders into which jobs can be sorted, with the number of jobs in each. The filters of `/v1/jobs` apply.

        by: How jobs are sorted into folders: `name` (up to the first `-` or `_`, if several jobs share that), `owner`,
            `tag`, `group`, `calendar`, `metadata` (by key) or `metadata[KEY]`.
        200: For each `by`, the folders sorted by name. The last one is "", for jobs that are in none."""
        sorters = {grouping: await folders_by(grouping, self._visibility_of(request).jobs) for grouping in by}
        jobs = [stored.value for stored in await filters().select(request, self._context)]
        sees = self._visibility_of(request).sees
        outages = set(self._mirror.outages)  # They may change between the two passes.
        broken = [job async for job in cooperatively(jobs) if job.name in outages]
        others = (job async for job in cooperatively(jobs) if job.name not in outages)
        blocked = [job async for job in others if any(map(sees, find_blocking_ancestors(self._mirror, job)))]
        folders: dict[str, list[FolderSchema]] = {}
        for grouping, sorter in sorters.items():
            counts = [await _count_jobs(some, sorter) for some in (jobs, broken, blocked)]
            folders[grouping] = await _describe_folders(*counts)
        return folders

    @route("GET /v1/search", Permission.VIEW, documented=("search", "limit"))
    async def search_jobs(self, request: Request, limit: _ResultLimit, filters: JobFilters) -> _SearchResults:
        """Search for jobs, with the best matches first.

        It finds the same jobs as `GET /v1/jobs?search=`. First come the jobs whose name or display name equals the
        text, then the jobs where it begins with the text, then the jobs where it has all the words."""
        words = filters.search.lower().split()
        jobs = await filters.select(request, self._context)
        ranks = {stored.value.name: _rank(stored.value, words) async for stored in cooperatively(jobs)}
        best = heapq.nsmallest(limit, jobs, key=lambda stored: ranks[stored.value.name])
        body = await self._context.job_json.array(best, self._visibility_of(request))
        return respond_bytes(request, body, headers={"X-Total-Count": str(len(jobs))})


def _rank(job: Job, words: Sequence[str]) -> int:
    """Return 0 if the words are the job's name or display name, 1 if they begin it, 2 if they are in it, or else 3."""
    title = job.displayname.lower()
    as_name = "-".join(words)
    as_title = " ".join(words)
    if job.name == as_name or title == as_title:
        return 0
    if job.name.startswith(as_name) or title.startswith(as_title):
        return 1
    return 2 if all(word in job.name or word in title for word in words) else 3


async def _count_jobs(jobs: Iterable[Job], sorter: FolderFunction) -> Counter[str]:
    return await _count(name for job in jobs for name in sorter(job) or ("",))


async def _describe_folders(jobs: Counter[str], broken: Counter[str], blocked: Counter[str]) -> list[FolderSchema]:
    names = sorted(jobs, key=lambda name: (not name, name.lower(), name))
    return [FolderSchema(name, jobs[name], broken[name], blocked[name]) async for name in cooperatively(names)]
