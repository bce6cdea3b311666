"""The routes that list the servers of the embedded etcd, and remove or revoke nodes that are gone for good."""

from typing import Literal

import msgspec
from aiohttp.web import Request

from dkronpy.api.base.access import author_of
from dkronpy.api.base.parameters import PathText
from dkronpy.api.base.responses import HttpError
from dkronpy.api.base.routing import ContextResource, route
from dkronpy.api.base.schemas import Timestamp, time_or_null
from dkronpy.api.base.services import Services
from dkronpy.cluster.replication.data_directory import EtcdMember, ReplicationError
from dkronpy.cluster.replication.diagnostics import ClusterView
from dkronpy.core.model.auth.audit import AuditAction, ObjectKind
from dkronpy.core.model.auth.roles import Permission
from dkronpy.core.model.nodes.member import MemberStatus


class StoreMemberSchema(msgspec.Struct, frozen=True):
    """A server that keeps the store in its etcd. Fields that only a running server can report are otherwise null."""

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
    """Why it is unavailable or unhealthy; empty if it is neither."""
    revision: int | None
    """How many changes its etcd has. Without a quorum, the server with the highest number is the best to recover."""
    decided_until: Timestamp | None
    """Its data has the leader's decisions about all fires up to this time."""


class ClusterStoreSchema(msgspec.Struct, frozen=True):
    """The cluster's store, as this server sees it."""

    backend: str
    members: list[StoreMemberSchema]
    """Empty for an outside store, and for a single server, which uses SQLite."""
    tolerates: int | None
    """How many more of the `members` may fail. Null if there are none, and negative without a quorum. Members with a
    `problem` are not counted on."""
    recoveries: int
    """How often the cluster was recovered or restored."""


class RevokedNodeSchema(msgspec.Struct, frozen=True):
    """An agent whose access has ended, and what it was sent before."""

    node: str
    token: str
    """The name of the join token that has enrolled it, which has ended too. Empty if that is unknown."""
    secrets: list[str]
    """The names of the secrets that it was ever sent."""
    hidden_options: list[str]
    """The options of executors, such as passwords, whose values it got with its jobs."""


class ServerRoutes(ContextResource, tag="cluster"):
    @route("GET /v1/store", Permission.VIEW_ALL)
    async def store(self, request: Request) -> ClusterStoreSchema:
        """The kind of store, and the servers that keep an embedded one, as this server sees them."""
        return describe_store(self._services)

    @route("DELETE /v1/nodes/{node}", Permission.ADMIN, errors=[409, 503])
    async def remove_node(self, request: Request, name: PathText) -> None:
        """Remove a node that is gone for good. It counts as left, and a server is removed from an embedded store.

        The key of an agent that dials out stops working, but not the token of its fleet. Any other node still
        has the cluster's key, and can join again.

        node: The node's name."""
        member = next((member for member in self._cluster.members() if member.name == name), None)
        if member is not None and member.status is MemberStatus.ALIVE:
            raise HttpError(409, f"{name} counts as alive: stop it first; if it has just failed, try again in 10 s")
        is_enrolled = member is None or member.dials_out
        if is_enrolled and await self._catalog.enrolments.revoke(name, by=author_of(request), is_retired=True):
            return
        if member is None and name not in [each.name for each in self._cluster.store_members()[0].seats]:
            raise HttpError(404, f"there is no node {name[:200]!r}: GET /v1/members lists them")
        try:
            await self._cluster.remove(name)
        except ReplicationError as error:
            raise HttpError(409, str(error)) from error
        self._auditor.record(author_of(request), AuditAction.DELETED, ObjectKind.NODE, name)

    @route("POST /v1/nodes/{node}/revoke", Permission.ADMIN, errors=[409, 503, 507])
    async def revoke_node(self, request: Request, name: PathText) -> RevokedNodeSchema:
        """End the access of an agent that dials out, and the join token that has enrolled it. This can be repeated.

        node: The node's name.
        409: The node has the cluster's key instead of its own."""
        peer = next((one for one in self._cluster.members() if one.name == name and not one.dials_out), None)
        if peer is not None and not self._catalog.enrolments.find(name):
            fix = "cut it off, change the key with dkron keyring, and then change all secrets"
            raise HttpError(409, f"{name} has the cluster's key, which can't be revoked for one node: {fix}")
        by = author_of(request)
        enrolment = await self._catalog.enrolments.revoke(name, by=by)
        if enrolment is None:
            raise HttpError(404, f"there is no node {name[:200]!r}: GET /v1/members lists them")
        if enrolment.token:
            await self._catalog.tokens.revoke(enrolment.token, by=by)
        options = [secret.strip("()") for secret in enrolment.secrets if secret.startswith("(")]
        secrets = [secret for secret in enrolment.secrets if not secret.startswith("(")]
        return RevokedNodeSchema(name, enrolment.token, secrets, options)


def describe_store(services: Services) -> ClusterStoreSchema:
    membership, view = services.cluster.store_members()
    backend = str(services.settings().backend)
    if view is None:
        return ClusterStoreSchema(backend, [], None, 0)
    members = [_describe_member(member, view) for member in sorted(membership.seats, key=lambda member: member.name)]
    return ClusterStoreSchema(backend, members, view.failure_tolerance, membership.generation)


def _describe_member(store_member: EtcdMember, view: ClusterView) -> StoreMemberSchema:
    server = next((member for member in view.members if member.name == store_member.name), None)
    etcd = None if server is None else server.etcd
    progress = None if server is None else server.progress
    if etcd is not None and etcd.quorum:
        state = "leader" if etcd.leads else "follower"
    else:
        state = "unavailable" if store_member.voter else "joining"
    return StoreMemberSchema(
        store_member.name,
        state,
        store_member.url,
        None if etcd is None else etcd.version,
        None if etcd is None else etcd.size,
        None if server is None else time_or_null(server.snapshot),
        view.describe_problem(store_member.name),
        None if progress is None else progress.revision,
        None if progress is None else time_or_null(progress.decided),
    )
