"""The servers that keep an embedded store, and the removal of nodes that are gone."""

from __future__ import annotations

from typing import Literal

import msgspec
from aiohttp import web

from dkronpy.api.access import by, needs
from dkronpy.api.answers import Problem, answer
from dkronpy.api.context import Context
from dkronpy.api.shapes import Timestamp, time_or_null
from dkronpy.model.access import Need
from dkronpy.model.activity import Action, ObjectKind
from dkronpy.model.member import MemberStatus
from dkronpy.replication import rules
from dkronpy.replication.files import ReplicationError, Seat
from dkronpy.replication.rules import Standing


class StoreMemberShape(msgspec.Struct, frozen=True):
    """A server that keeps the store in its etcd. What only a running one can say is null for the others."""

    node: str
    state: Literal["leader", "follower", "joining", "unavailable"]
    """`leader` is etcd's leader, which need not be the cluster's."""
    url: str
    """Where the other members reach its etcd."""
    version: str | None
    size: int | None
    """The bytes in its file, which count towards `etcd-quota`."""
    snapshot_at: Timestamp | None
    problem: str


class ClusterStoreShape(msgspec.Struct, frozen=True):
    """The cluster's store, as this server sees it."""

    backend: str
    members: list[StoreMemberShape]
    """Empty for an outside store, and for a single server, which uses SQLite."""
    tolerates: int | None
    """How many more of the `members` may fail. Null if there are none, and negative without a majority."""
    recoveries: int
    """How often the cluster was recovered or restored."""


class ServerRoutes:
    def __init__(self, context: Context) -> None:
        self._services = context.services
        self._cluster = context.services.cluster

    def routes(self) -> list[web.RouteDef]:
        return [web.get("/v1/store", self.store), web.delete("/v1/nodes/{node}", self.remove)]

    @needs(Need.VIEW_ALL)
    async def store(self, request: web.Request) -> web.Response:
        membership, members = self._cluster.store_members()
        by_name, voters = {member.name: member for member in members}, membership.voters
        seats = sorted(membership.seats, key=lambda seat: seat.name)
        tolerates = rules.tolerated(len(voters), len(rules.absent(membership, members))) if voters else None
        shapes = [_shape(seat, by_name.get(seat.name)) for seat in seats]
        backend = str(self._services.settings().backend)
        return answer(request, ClusterStoreShape(backend, shapes, tolerates, membership.generation))

    @needs(Need.ADMIN)
    async def remove(self, request: web.Request) -> web.Response:
        name = request.match_info["node"]
        member = next((member for member in self._cluster.members() if member.name == name), None)
        if member is not None and member.status is MemberStatus.ALIVE:
            raise Problem(409, f"{name} counts as alive: stop it first; if it has just failed, try again in 10 s")
        if member is None and name not in [seat.name for seat in self._cluster.store_members()[0].seats]:
            raise Problem(404, f"there is no node {name[:200]!r}: GET /v1/members lists them")
        try:
            await self._cluster.remove(name)
        except ReplicationError as error:
            raise Problem(409, str(error)) from error
        self._services.catalog.auditor.note(by(request), Action.DELETED, ObjectKind.NODE, name)
        return web.Response(status=204)


def _shape(seat: Seat, server: Standing | None) -> StoreMemberShape:
    etcd = None if server is None else server.etcd
    if etcd is not None and etcd.quorum:
        state = "leader" if etcd.leads else "follower"
    else:
        state = "unavailable" if seat.voter else "joining"
    return StoreMemberShape(
        seat.name,
        state,
        seat.url,
        None if etcd is None else etcd.version,
        None if etcd is None else etcd.size,
        None if server is None else time_or_null(server.snapshot),
        "does not answer" if server is None else server.problem,
    )
