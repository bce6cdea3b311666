"""What each server shows at one moment, and what is wrong with that. Nothing here waits."""

import json
import re
import urllib.error
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from itertools import permutations
from typing import Any

from tests.cluster.failover.own_store.operating.machines import ORIGIN, Machine


@dataclass
class Sight:
    """A server that has ended by itself only `says` its last words."""

    machine: Machine
    says: str = ""
    """The issues and warnings of /health about servers."""
    running: bool = False
    healthy: bool = False
    leads: bool = False
    sees: frozenset[str] = frozenset()
    """The other nodes that count as alive."""
    members: dict[str, str] = field(default_factory=dict)
    """The state of each member of its store."""
    tolerates: int | None = None
    marks: frozenset[str] | None = None
    """None unless it answers from a store that works."""

    @property
    def name(self) -> str:
        return self.machine.name

    @property
    def serves(self) -> bool:
        """Whether it is healthy, with the store of the cluster."""
        return self.healthy and ORIGIN in (self.marks or ())

    @property
    def working(self) -> set[str]:
        return {name for name, state in self.members.items() if state in ("leader", "follower")}


def look_at(machine: Machine) -> Sight:
    if not machine.alive:
        return Sight(machine, machine.last_words())
    health, store = _get(machine, "/health") or {}, _get(machine, "/v1/store") or {}
    nodes, roles = _get(machine, "/v1/members"), _get(machine, "/v1/roles")
    texts = [*health.get("issues", ()), *health.get("warnings", ())]
    return Sight(
        machine,
        "\n".join(text for text in texts if "former certificate" not in text),
        running=True,
        healthy=health.get("status") == "healthy",
        leads=bool(health.get("leader")),
        sees=frozenset(n["Name"] for n in nodes if n["Status"] == 1) - {machine.name}
        if isinstance(nodes, list)
        else frozenset(),
        members={member["node"]: member["state"] for member in store.get("members", ())},
        tolerates=store.get("tolerates"),
        marks=frozenset(role["name"] for role in roles if role["name"].startswith(("mark", ORIGIN)))
        if isinstance(roles, list) and machine.is_current()
        else None,
    )


def _get(machine: Machine, path: str) -> Any:
    """Return the answer whatever its status, or None if there is none."""
    try:
        return machine.call("GET", path, timeout=5)
    except urllib.error.HTTPError as error:
        with error:
            return json.load(error)
    except OSError:
        return None


def to_start(says: str) -> set[str]:
    """Return the servers that a message takes for stopped."""
    return {name for names in re.findall(r"start ([\w, ]+) again", says) for name in names.split(", ")}


def untruths(sights: Sequence[Sight]) -> Iterator[str]:
    """Yield what breaks the rule that there is one leader, and that servers tell the truth. Each may hold for a
    moment."""
    running = {sight.name: sight for sight in sights if sight.running}
    for one, other in permutations(running.values(), 2):
        if one.leads and other.leads and other.name in one.sees:
            yield f"{one.name} leads, and sees {other.name}, which leads too"
        in_touch = other.name in {*one.sees, *one.members} or one.machine.gossip_addr in other.machine.joins
        if one.serves and in_touch and "cluster recover" in other.says:
            yield f"{other.name} advises a recovery, but {one.name} is healthy"
        if one.serves and other.serves and other.name in one.sees and other.name not in one.working:
            yield f"{one.name} does not count {other.name}, which is healthy"
        if one.serves and other.name in one.working - other.working:
            yield f"{one.name} counts on {other.name}, which is no working member"
    for sight in running.values():
        if stopped := sight.working - running.keys():
            yield f"{sight.name} counts on {stopped}, which does not run"
        if ghosts := {name for name in sight.sees if name.startswith("s")} - running.keys():
            yield f"{sight.name} takes {ghosts} for alive"
        for name in to_start(sight.says) & running.keys():
            yield f"{sight.name} advises starting {name}, which runs"
        if sight.healthy and (sight.marks is None or (sight.tolerates or 0) < 0):
            yield f"{sight.name} is healthy without a store that works"
        if sight.healthy and not any(running[name].leads for name in {sight.name, *sight.working} & running.keys()):
            yield f"{sight.name} is healthy without a leader"
        fit = [name for name in sight.working if name in running and running[name].healthy]
        if sight.healthy and sight.members and (sight.tolerates or 0) > max(len(fit) - len(sight.members) // 2 - 1, 0):
            yield f"{sight.name} says that {sight.tolerates} may fail, but only {fit} are healthy"
        if "joining" in sight.members.values() and sight.healthy:
            yield from (f"{n} still joins" for n, state in sight.members.items() if state == "joining" and n in running)
