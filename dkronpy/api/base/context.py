"""Defines the context that all routes of the API share, and what features add to it."""

from collections.abc import Collection, Container, Iterable, Sequence
from dataclasses import dataclass
from functools import cached_property
from typing import NamedTuple

from aiohttp.web import Request

from dkronpy.api.base.access import caller, require_writable
from dkronpy.api.base.execution_reader import ExecutionReader
from dkronpy.api.base.job_json import ExtraFields, JobJsonCache
from dkronpy.api.base.known_names import KnownNames, MatchingNames, calendar_names, names_in
from dkronpy.api.base.responses import HttpError, no_job, retry_later
from dkronpy.api.base.schemas import ToldSchema
from dkronpy.api.base.services import Services
from dkronpy.api.base.streams import SseStreams
from dkronpy.api.base.visibility import Visibility, VisibilityCache
from dkronpy.cluster.config import Settings
from dkronpy.core.model.auth.chain_rights import find_chain_refusals
from dkronpy.core.model.auth.role_limits import Refusal, find_refusals
from dkronpy.core.model.auth.roles import Permission
from dkronpy.core.model.calendar import Calendar
from dkronpy.core.model.job import Edit, Job
from dkronpy.core.model.nodes.member import Member
from dkronpy.core.model.records import Pause
from dkronpy.core.model.references import Reference, ReferenceKind
from dkronpy.core.planner.definitions.teams import may_run_on
from dkronpy.core.planner.timing.exclusions import Exclusions
from dkronpy.core.schedule.wording import TimeFormatter
from dkronpy.core.values.units import TimeNs
from dkronpy.storage.catalog.resources import ClusterResources
from dkronpy.storage.catalog.tables import Versioned
from dkronpy.util.time_slices import cooperatively

# ---- What features add to the core's routes.


class ExplainRequest(NamedTuple):
    """What a caller wants explained: a `run` of a job, or else the time `at`, or else the job's newest failure."""

    visibility: Visibility
    job: Job
    edits: Sequence[Edit]
    run: int
    at: TimeNs | None
    now: TimeNs
    show: TimeFormatter


class ApiHooks:
    """The points at which a feature extends the core's routes. The default methods add nothing."""

    def job_fields(self) -> ExtraFields | None:
        return None

    def jobs_marked(self, mark: str) -> Iterable[str]:
        """Return the jobs with a property that only the feature knows. `mark` is its name as a query parameter."""
        return ()

    def resources(self, kind: ReferenceKind, settings: Settings) -> Collection[str]:
        """Return the names of the feature's resources of a kind that jobs refer to."""
        return ()

    def implied_references(self, job: Job) -> Iterable[Reference]:
        """Return what the job uses without naming it, because of a property that its author sets, such as its owner."""
        return ()

    def rename_notices(self, scope: CallerScope, old: Job, new: Job) -> Iterable[str]:
        """Return what changes for a renamed job, because patterns match only one of its names."""
        return ()

    def cluster_faults(self) -> Iterable[str]:
        """Return the names of the faults that the feature has found anywhere in the cluster."""
        return ()

    async def explain_failure(self, context: ApiContext, query: ExplainRequest) -> ToldSchema | None:
        """Return what the feature did about a job's failure, or None if it has no failure on record."""
        return None

    def check_write(self, request: Request) -> None:
        """Raise HttpError to refuse a request that may change something."""

    def is_held(self) -> bool:
        """Whether the feature holds back all scheduled runs, because this cluster is not in charge of the jobs."""
        return False

    def pause(self) -> Pause | None:
        """Return a pause that users are shown instead of the stored pause."""
        return None


# ---- The context of all routes.


@dataclass(frozen=True, slots=True)
class ApiContext:
    """The services, caches and look-ups that all routes of a server share."""

    services: Services
    job_json: JobJsonCache
    executions: ExecutionReader
    streams: SseStreams
    visibilities: VisibilityCache
    hooks: Sequence[ApiHooks]

    def visibility(self, request: Request) -> Visibility:
        """Return what the request's caller may see."""
        return self.visibilities.get(request)

    def scope(self, request: Request) -> CallerScope:
        """Return the channels, groups and nodes that the request's caller may see."""
        return self.scope_of(self.visibility(request))

    def scope_of(self, visibility: Visibility) -> CallerScope:
        return CallerScope(self, visibility)

    def known_names(self, request: Request, permission: Permission = Permission.EDIT) -> KnownNames:
        """Return what the jobs of the request's caller may name. `permission` is as for `usable_secrets`."""
        scope = self.scope(request)
        mirror = self.services.mirror
        known = names_in(mirror, scope.possible_channels(self.channels), keeps_files=self.services.history.keeps_files)
        return known._replace(
            groups=scope.possible_groups(known.groups), secrets=self.usable_secrets(request, permission)
        )

    def jobs_marked(self, mark: str) -> set[str]:
        return {name for hooks in self.hooks for name in hooks.jobs_marked(mark)}

    def channels_by_rule(self, job: Job) -> list[str]:
        return [used.name for hooks in self.hooks for used in hooks.implied_references(job) if used.kind == "channel"]

    def usable_secrets(self, request: Request, permission: Permission = Permission.EDIT) -> Container[str]:
        """Return the names of the secrets that the caller may change and use in jobs. With `Permission.VIEW`, return
        the secrets that they could use if they were an editor."""
        access = caller(request).access
        return MatchingNames(lambda name: name in self.services.mirror.secrets and access.allows(permission, name))

    @property
    def exclusions(self) -> Exclusions:
        """The times that the calendars exclude, as far as this server has compiled them."""
        return self.services.mirror.compiler.exclusions

    @property
    def calendars(self) -> dict[str, Calendar]:
        """The existing calendars, by name."""
        records = self.services.mirror.calendars
        return {name: calendar for name in sorted(records) if (calendar := records[name].value.calendar) is not None}

    @property
    def calendar_names(self) -> Container[str]:
        return calendar_names(self.services.mirror)

    @property
    def provisions(self) -> ClusterResources:
        """The calendars, channels, secrets and mail server that jobs can rely on now."""
        mirror = self.services.mirror
        mail = bool(self.services.settings().mail_host or self._resources("mail"))
        return ClusterResources(self.calendar_names, self.channels, mirror.secrets, mail)

    @property
    def channels(self) -> Collection[str]:
        return self._resources("channel")

    def _resources(self, kind: ReferenceKind) -> Collection[str]:
        """Return the names of the features' resources of a kind. At most one feature has any."""
        for hooks in self.hooks:
            if names := hooks.resources(kind, self.services.settings()):
                return names
        return ()

    @property
    def is_held(self) -> bool:
        return any(hooks.is_held() for hooks in self.hooks)

    @property
    def shown_pause(self) -> Pause | None:
        """The newest pause of all scheduling, as users see it."""
        for hooks in self.hooks:
            if (pause := hooks.pause()) is not None:
                return pause
        return None if (stored := self.services.mirror.pause) is None else stored.value

    def jobs(self, request: Request) -> list[Versioned[Job]]:
        """Return the jobs that the request's caller may see, sorted by name."""
        return self.job_json.jobs(self.visibility(request))

    async def compiled_jobs(self, request: Request) -> list[Versioned[Job]]:
        """Return the same as `jobs`, once their fires can be computed without holding up the event loop."""
        jobs = self.jobs(request)
        await self.services.mirror.compiler.compile_pending(stored.value for stored in jobs)
        return jobs

    async def compiled_definitions(self, request: Request) -> dict[str, Job]:
        """Return the same jobs as `compiled_jobs`, by name."""
        return {stored.value.name: stored.value async for stored in cooperatively(await self.compiled_jobs(request))}

    def job_body(self, request: Request, job: Versioned[Job]) -> bytes:
        """Return the JSON of a job as the request's caller may see it."""
        name = job.value.name
        if not job.value.parents and name not in self.services.mirror.dependents:  # true for most jobs
            return self.job_json.body(job)
        return self.job_json.body(job, self.visibility(request).hidden_relatives(name))

    def writable_job(self, request: Request, name: str) -> Job:
        """Return the job of that name, if the caller may write it. Raises HttpError 403 or 404."""
        job = self.require_job(name).value
        return require_writable(request, job, job)

    def require_node(self, request: Request, name: str) -> Member:
        """Return the node of that name, if the caller may see it. Raises HttpError 404."""
        for member in self.scope(request).members:
            if member.name == name:
                return member
        raise HttpError(404, f"there is no node {name[:200]!r}: GET /v1/nodes lists them")

    def require_job(self, name: str) -> Versioned[Job]:
        job = self.services.mirror.jobs.get(name)
        if job is None:
            raise no_job(name)
        return job

    def check_not_moving(self, run: int, *jobs: str) -> None:
        """Raise HttpError 503 while a rename may have moved only a part of a run, whose result would then be wrong."""
        for rename in self.services.mirror.open_renames.values():
            if run <= rename.at and rename.involves(*jobs):
                raise retry_later("a job was renamed, and its runs are still moving to the new name")


@dataclass(eq=False, repr=False)
class ContextUser:
    """A base class with short names for the services that most users of the context need."""

    _context: ApiContext

    def __post_init__(self) -> None:
        self._services = services = self._context.services
        self._mirror = services.mirror
        self._catalog = services.catalog
        self._auditor = services.catalog.auditor
        self._history = services.history
        self._executions = self._context.executions
        self._visibility_of = self._context.visibilities.get
        self._cluster = services.cluster
        self._settings = services.settings
        self._now = services.now


# ---- Which channels, concurrency groups and nodes a caller may see and use. `visibility.py` decides that for jobs.


class CallerScope:
    """One caller's view of the objects that jobs use. It caches its results, so create a new one for each response."""

    def __init__(self, context: ApiContext, visibility: Visibility) -> None:
        self._visibility = visibility
        self._unlimited = visibility.unlimited
        self._roles = visibility.access.roles
        self._mirror = context.services.mirror
        self._members = context.services.cluster.members
        self._channels_by_rule = context.channels_by_rule
        self._teams = self._mirror.teams

    def refusals(self, old: Job | None, new: Job) -> Sequence[Refusal]:
        """Return why the caller's roles forbid this version of a job: for its approval, chain, options, channels or
        groups."""
        access = self._visibility.access
        if refusals := [*find_chain_refusals(access, self._mirror.chains, old, new)]:
            return refusals
        if access.allows_all(Permission.EDIT_ALL):
            return ()
        return find_refusals(access, old, new) or self._teams.refusals(access, old, new, self._channels_by_rule)

    # ---- channels

    def sees_channel(self, name: str) -> bool:
        """Whether the caller may know about a channel of this name, if there is one."""
        return self._unlimited or any(self._teams.may_notify(role, name) for role in self._roles)

    def possible_channels(self, existing: Container[str]) -> Container[str]:
        """Return the existing channels plus all hidden names, so that no error reveals which hidden channels exist."""
        if self._unlimited:
            return existing
        return MatchingNames(lambda name: name in existing or not self.sees_channel(name))

    # ---- concurrency groups

    def possible_groups(self, existing: Container[str]) -> Container[str]:
        """Return the existing groups plus all hidden names, so that no error reveals which hidden groups exist."""
        return MatchingNames(lambda name: name in existing or not self.sees_group(name))

    def sees_group(self, name: str) -> bool:
        """Whether the caller may know about a group of this name, because their roles allow it or their jobs use it."""
        may_join = self._unlimited or any(self._teams.may_join(role, name) for role in self._roles)
        return may_join or name in self.named_groups

    @cached_property
    def named_groups(self) -> set[str]:
        """The groups that the caller's jobs name."""
        return {name for stored in self._visibility.jobs.values() for name in stored.value.concurrency_groups}

    # ---- nodes

    @cached_property
    def members(self) -> Sequence[Member]:
        """The servers, which all teams share, and the nodes on which the caller's roles let jobs run."""
        if self._unlimited:
            return self._members()
        return [one for one in self._members() if one.is_server or any(may_run_on(role, one) for role in self._roles)]

    def sees_node(self, name: str) -> bool:
        return self._unlimited or any(member.name == name for member in self.members)

    def sees_reference(self, reference: Reference) -> bool:
        """Whether the caller may know if the secret, channel or other object that a job refers to exists."""
        if reference.kind == "secret":
            return self._visibility.access.allows(Permission.VIEW, reference.name)
        return reference.kind != "channel" or self.sees_channel(reference.name)
