"""What a caller may see and use besides jobs: channels, concurrency groups and nodes."""

from __future__ import annotations

import re
from collections.abc import Callable, Container, Sequence
from dataclasses import dataclass
from functools import cached_property
from typing import Final

from msgspec.structs import replace

from dkronpy.api.access import Visibility
from dkronpy.catalog.alert_kinds import CHANNELS
from dkronpy.catalog.job_names import state_of
from dkronpy.catalog.mirror import Mirror
from dkronpy.model.access import Need, Refusal, refusals
from dkronpy.model.channel import Channel
from dkronpy.model.job import Job
from dkronpy.model.member import Member
from dkronpy.model.notification import OWNER
from dkronpy.model.references import Reference
from dkronpy.model.silence import Silence, is_named
from dkronpy.planning.teams import Teams, may_run_on

_NAME: Final = re.compile(r"\w(?:[\w.-]*\w)?")


class Surroundings:
    """Holds for one answer: it does not follow changes. Callers who see all jobs see everything."""

    def __init__(self, visibility: Visibility, mirror: Mirror, members: Callable[[], Sequence[Member]]) -> None:
        self._visibility = visibility
        self._unlimited = visibility.unlimited
        self._roles = visibility.access.roles
        self._mirror = mirror
        self._members = members

    @cached_property
    def _teams(self) -> Teams:
        return Teams(stored.value for stored in self._mirror.roles.values())

    def refusals(self, old: Job | None, new: Job) -> Sequence[Refusal]:
        """Return why the caller may not write this version of a job: what it does, or what it uses."""
        access = self._visibility.access
        if access.allows_all(Need.EDIT_ALL):
            return ()
        channels = {name: stored.value.channel for name, stored in self._mirror.table(CHANNELS).items()}
        return refusals(access, old, new) or self._teams.refusals(access, old, new, channels)

    # ---- channels

    def sees_channel(self, name: str) -> bool:
        """Whether the caller may know about a channel of this name, if there is one."""
        return self._unlimited or any(self._teams.may_notify(role, name) for role in self._roles)

    def seen_channel(self, channel: Channel) -> Channel:
        """Return a channel without the hidden ones to which it escalates."""
        if channel.escalate is None:
            return channel
        others = tuple(filter(self.sees_channel, channel.escalate.to))
        return replace(channel, escalate=replace(channel.escalate, to=others) if others else None)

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

    def may_read(self, text: str) -> bool:
        """Whether a text about the cluster, such as a warning, names no node or channel that is hidden."""
        return self._unlimited or self._hidden.isdisjoint(_NAME.findall(text))

    @cached_property
    def _hidden(self) -> set[str]:
        nodes = {member.name for member in self._members()} - {member.name for member in self.members}
        return nodes | {name for name in self._mirror.table(CHANNELS) if not self.sees_channel(name)}

    def sees_silence(self, silence: Silence) -> bool:
        """Whether each condition of a silence can concern the caller."""
        seen = self.seen_part(silence)
        return all(getattr(seen, field) or not getattr(silence, field) for field in ("jobs", "nodes", "channels"))

    def seen_part(self, silence: Silence) -> Silence:
        """Return a silence without the names that the caller may not see. If it only names their jobs, they may have
        written it, so it keeps its hosts and channels."""
        if self._unlimited:
            return silence
        jobs = tuple(filter(self._visibility.sees_any, silence.jobs))
        own = bool(jobs) and all(map(self._visibility.sees, silence.jobs))
        return replace(
            silence,
            jobs=jobs,
            nodes=tuple(name for name in silence.nodes if own or any(is_named(host, (name,)) for host in self._hosts)),
            channels=tuple(
                name for name in silence.channels if own or any(is_named(one, (name,)) for one in self._channels)
            ),
        )

    @cached_property
    def _channels(self) -> list[str]:
        return [OWNER, *filter(self.sees_channel, self._mirror.table(CHANNELS))]

    @cached_property
    def _hosts(self) -> set[str]:
        """The caller's nodes, and the hosts on which their jobs have failed last, which may be outside the cluster."""
        outages = (state_of(self._mirror, name).outage for name in self._visibility.jobs)
        return {member.name for member in self.members}.union(*(one.where for one in outages if one is not None))


@dataclass(frozen=True, slots=True)
class _Possible:
    existing: Container[str]
    sees: Callable[[str], bool]

    def __contains__(self, name: object) -> bool:
        return str(name) in self.existing or not self.sees(str(name))
