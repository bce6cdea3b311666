"""Decides which team a job belongs to, and which notification channels and concurrency groups a team may use.

Each role that covers only some jobs stands for a team."""

from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import cached_property
from itertools import product

from dkronpy.core.model.auth.indexes import RoleIndex
from dkronpy.core.model.auth.role_limits import Refusal, describe_allowed
from dkronpy.core.model.auth.roles import Access, Permission, Role, matches_any
from dkronpy.core.model.job import Job
from dkronpy.core.model.nodes.member import Member, strip_tag_count
from dkronpy.core.model.outage import OWNER_CHANNEL

RoutedChannelsLookup = Callable[[Job], Iterable[str]]
"""Returns the channels whose routing rules match a job, for example by its owner."""


class Teams:
    def __init__(self, roles: Iterable[Role] = ()) -> None:
        self._roles = tuple(roles)

    @cached_property
    def _by_job(self) -> RoleIndex[str]:
        return RoleIndex((role, role.name) for role in self._roles if not role.covers_all_jobs)

    @cached_property
    def _by_name(self) -> RoleIndex[str]:
        """The teams to which the name of a channel or group belongs. Only their patterns for job names count."""
        roles = (Role(role.name, role.level, jobs=tuple(role.team_patterns)) for role in self._roles)
        return RoleIndex((role, role.name) for role in roles if role.jobs)

    def team_of(self, name: str, job: Job | None) -> str:
        """Return a job's team: the names of all team roles that cover it, or "" if none does. Using all names keeps a
        role from making its jobs count for another team. `job` is None for a deleted job."""
        return " ".join(sorted(self._by_job.find(name, job)))

    def may_notify(self, role: Role, channel: str) -> bool:
        return channel == OWNER_CHANNEL or self._may_use(role, role.channels, channel)

    def may_join(self, role: Role, group: str) -> bool:
        return self._may_use(role, role.concurrency_groups, group)

    def _may_use(self, role: Role, allowed: Sequence[str], name: str) -> bool:
        """Return whether a role may use a channel or group. If the role lists no `allowed` names, it may use the names
        that match its job patterns, and the names that match no team's patterns."""
        if allowed:
            return matches_any(name, allowed)
        return role.covers_all_jobs or matches_any(name, role.jobs) or not self._by_name.find(name, None)

    # ---- Writing a job.

    def refusals(self, access: Access, old: Job | None, new: Job, routed: RoutedChannelsLookup) -> Sequence[Refusal]:
        """Return a refusal for each channel and concurrency group that the caller may not add to a job. The job may
        keep the ones that it already has. `old` is None for a new job."""
        roles = (role for role in access.roles if role.grants(Permission.EDIT) and role.covers(new.name, new))
        return min(([*self._refusals(role, old, new, routed)] for role in roles), key=len, default=())

    def _refusals(self, role: Role, old: Job | None, new: Job, routed: RoutedChannelsLookup) -> Iterator[Refusal]:
        existing = () if old is None else (*old.notify.channels, *routed(old))
        for field, name in new.notify.channel_fields:
            if name not in existing and not self.may_notify(role, name):
                yield field, _refusal_message(role, "channels", role.channels, name, "channel")
        if any(name not in existing and not self.may_notify(role, name) for name in routed(new)):
            reason = f"the job would fit a rule of a channel that role {role.name!r} may not use"
            yield "notify.to", f"is missing, so {reason}: name the job's channels"
        for index, name in enumerate(new.concurrency_groups):
            if (old is None or name not in old.concurrency_groups) and not self.may_join(role, name):
                message = _refusal_message(role, "concurrency_groups", role.concurrency_groups, name, "group")
                yield f"concurrency_groups.{index}", message


def _refusal_message(role: Role, field: str, allowed: Sequence[str], name: str, noun: str) -> str:
    if allowed:
        return describe_allowed(role, allowed)
    fix = f"choose one from dkron {noun} list, or have an administrator set the {field} of role {role.name!r}"
    return f"{name!r} is a name of another team: {fix}"


def may_run_on(role: Role, node: Member) -> bool:
    """Return whether a role's required tags can select this node, and the node allows one of the role's users."""
    tagged = all(
        key in node.tags and matches_any(node.tags[key], (strip_tag_count(tag),)) for key, tag in role.tags.items()
    )
    if not (tagged and role.users and node.limits is not None and node.limits.users):
        return tagged
    pairs = product((pattern.partition(":")[0] for pattern in role.users), node.limits.users)
    # Both sides are patterns, so either may be the more general one.
    return any(matches_any(user, [allowed]) or matches_any(allowed, [user]) for user, allowed in pairs)
