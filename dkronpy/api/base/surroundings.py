"""What a caller may see and use besides jobs: channels, concurrency groups and nodes."""

from __future__ import annotations

from collections.abc import Callable, Container, Sequence
from dataclasses import dataclass
from functools import cached_property

from dkronpy.api.base.access import Visibility
from dkronpy.core.model.auth.roles import Need, Refusal, refusals
from dkronpy.core.model.job import Job
from dkronpy.core.model.nodes.member import Member
from dkronpy.core.model.references import Reference
from dkronpy.core.planner.teams import Attracted, Teams, may_run_on
from dkronpy.storage.catalog.mirror import Mirror


class Surroundings:
    """Holds for one answer: it does not follow changes. Callers who see all jobs see everything."""

    def __init__(
        self, visibility: Visibility, mirror: Mirror, members: Callable[[], Sequence[Member]], attracted: Attracted
    ) -> None:
        self._visibility = visibility
        self._unlimited = visibility.unlimited
        self._roles = visibility.access.roles
        self._mirror = mirror
        self._members = members
        self._attracted = attracted

    @cached_property
    def _teams(self) -> Teams:
        return Teams(stored.value for stored in self._mirror.roles.values())

    def refusals(self, old: Job | None, new: Job) -> Sequence[Refusal]:
        """Return why the caller may not write this version of a job: what it does, or what it uses."""
        access = self._visibility.access
        if access.allows_all(Need.EDIT_ALL):
            return ()
        return refusals(access, old, new) or self._teams.refusals(access, old, new, self._attracted)

    # ---- channels

    def sees_channel(self, name: str) -> bool:
        """Whether the caller may know about a channel of this name, if there is one."""
        return self._unlimited or any(self._teams.may_notify(role, name) for role in self._roles)

    def possible_channels(self, existing: Container[str]) -> Container[str]:
        """Return the channels that may exist, as far as the caller can know."""
        return existing if self._unlimited else _Possible(existing, self.sees_channel)

    # ---- concurrency groups

    def sees_group(self, name: str) -> bool:
        """Whether the caller may know about a group of this name. That includes those in which their jobs wait."""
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

    # ---- what names them

    def sees_reference(self, reference: Reference) -> bool:
        """Whether the caller may know if this exists."""
        if reference.kind == "secret":
            return self._visibility.access.allows(Need.VIEW, reference.name)
        return reference.kind != "channel" or self.sees_channel(reference.name)


@dataclass(frozen=True, slots=True)
class _Possible:
    existing: Container[str]
    sees: Callable[[str], bool]

    def __contains__(self, name: object) -> bool:
        return str(name) in self.existing or not self.sees(str(name))
