"""Decides which channels, concurrency groups and nodes a caller may see and use. `access.py` does that for jobs."""

from __future__ import annotations

from collections.abc import Callable, Container, Sequence
from dataclasses import dataclass
from functools import cached_property

from dkronpy.api.base.access import Visibility
from dkronpy.core.model.auth.roles import Permission, Refusal, find_refusals
from dkronpy.core.model.job import Job
from dkronpy.core.model.nodes.member import Member
from dkronpy.core.model.references import Reference
from dkronpy.core.planner.teams import RoutedChannelsLookup, Teams, may_run_on
from dkronpy.storage.catalog.mirror import Mirror


class CallerScope:
    """One caller's view of the objects that jobs use. It caches its results, so create a new one for each response."""

    def __init__(
        self,
        visibility: Visibility,
        mirror: Mirror,
        members: Callable[[], Sequence[Member]],
        attracted: RoutedChannelsLookup,
    ) -> None:
        self._visibility = visibility
        self._unlimited = visibility.unlimited
        self._roles = visibility.access.roles
        self._mirror = mirror
        self._members = members
        self._channels_by_rule = attracted

    @cached_property
    def _teams(self) -> Teams:
        return Teams(stored.value for stored in self._mirror.roles.values())

    def refusals(self, old: Job | None, new: Job) -> Sequence[Refusal]:
        """Return why the caller's roles forbid this version of a job: for its options, its channels or its groups."""
        access = self._visibility.access
        if access.allows_all(Permission.EDIT_ALL):
            return ()
        return find_refusals(access, old, new) or self._teams.refusals(access, old, new, self._channels_by_rule)

    # ---- channels

    def sees_channel(self, name: str) -> bool:
        """Whether the caller may know about a channel of this name, if there is one."""
        return self._unlimited or any(self._teams.may_notify(role, name) for role in self._roles)

    def possible_channels(self, existing: Container[str]) -> Container[str]:
        """Return the existing channels plus all hidden names, so that no error reveals whether a hidden channel
        exists."""
        return existing if self._unlimited else _PossibleChannels(existing, self.sees_channel)

    # ---- concurrency groups

    def sees_group(self, name: str) -> bool:
        """Whether the caller may know about a group of this name: their roles allow it, or one of their jobs names
        it."""
        return (
            self._unlimited
            or any(self._teams.may_join(role, name) for role in self._roles)
            or name in self.named_groups
        )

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


@dataclass(frozen=True, slots=True)
class _PossibleChannels:
    existing: Container[str]
    sees: Callable[[str], bool]

    def __contains__(self, name: object) -> bool:
        return str(name) in self.existing or not self.sees(str(name))
