"""Teams: whose jobs are whose, and which channels and concurrency groups they may use.

Each role that covers only some jobs stands for a team."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence

from dkronpy.core.model.auth.roles import Access, Need, Refusal, Role, fits
from dkronpy.core.model.job import Job
from dkronpy.core.model.nodes.member import Member, value_of
from dkronpy.core.model.outage import OWNER

Attracted = Callable[[Job], Iterable[str]]
"""Returns the channels that hear of a job because of what it says about itself, such as its owner."""


class Teams:
    """The teams that a cluster's roles stand for."""

    def __init__(self, roles: Iterable[Role] = ()) -> None:
        self._roles = sorted((role for role in roles if not role.for_all), key=lambda role: role.name)
        self._claims = [pattern for role in self._roles for pattern in role.claims]

    def of(self, name: str, job: Job | None) -> str:
        """Return the team of a job: the names of all these roles that cover it; "" if none does. So no role can make a
        job count for a team that the role is not part of. Of a deleted job, only the name is known."""
        return " ".join(role.name for role in self._roles if role.covers(name, job))

    def may_notify(self, role: Role, channel: str) -> bool:
        return channel == OWNER or self._may_use(role, role.channels, channel)

    def may_join(self, role: Role, group: str) -> bool:
        return self._may_use(role, role.concurrency_groups, group)

    def _may_use(self, role: Role, listed: Sequence[str], name: str) -> bool:
        """Without a list, a role may use what is named like its jobs, and what is named like those of no team."""
        if listed:
            return fits(name, listed)
        return role.for_all or fits(name, role.jobs) or not fits(name, self._claims)

    # ---- Writing a job.

    def refusals(self, access: Access, old: Job | None, new: Job, attracted: Attracted) -> Sequence[Refusal]:
        """Return the channels and groups that somebody may not give to a job that they may write. It may keep those
        that it has. `old` is None for a new job."""
        roles = (role for role in access.roles if role.grants(Need.EDIT) and role.covers(new.name, new))
        return min(([*self._refusals(role, old, new, attracted)] for role in roles), key=len, default=())

    def _refusals(self, role: Role, old: Job | None, new: Job, attracted: Attracted) -> Iterator[Refusal]:
        kept = () if old is None else (*old.notify.channels, *attracted(old))
        for field, name in new.notify.named:
            if name not in kept and not self.may_notify(role, name):
                yield field, _not_yours(role, "channels", role.channels, name, "channel")
        if any(name not in kept and not self.may_notify(role, name) for name in attracted(new)):
            why = f"the job would fit a rule of a channel that role {role.name!r} may not use"
            yield "notify.to", f"is missing, so {why}: name the job's channels"
        for index, name in enumerate(new.concurrency_groups):
            if (old is None or name not in old.concurrency_groups) and not self.may_join(role, name):
                message = _not_yours(role, "concurrency_groups", role.concurrency_groups, name, "group")
                yield f"concurrency_groups.{index}", message


def _not_yours(role: Role, field: str, listed: Sequence[str], name: str, noun: str) -> str:
    if listed:
        return f"must be {' or '.join(listed)}, because role {role.name!r} allows nothing else"
    fix = f"choose one from dkron {noun} list, or have an administrator set the {field} of role {role.name!r}"
    return f"{name!r} is a name of another team: {fix}"


def may_run_on(role: Role, node: Member) -> bool:
    """Whether the tags that a role demands of jobs can choose this node, and it is not reserved for other users."""
    tagged = all(key in node.tags and fits(node.tags[key], (value_of(tag),)) for key, tag in role.tags.items())
    if not (tagged and role.users and node.limits is not None and node.limits.users):
        return tagged
    own, allowed = [pattern.partition(":")[0] for pattern in role.users], node.limits.users
    return any(fits(name, allowed) for name in own) or any(fits(name, own) for name in allowed)
