"""GET /v1/join-command: how to start another node."""

from __future__ import annotations

import asyncio

from aiohttp import web

from dkronpy.api.base.access import author_of
from dkronpy.api.base.context import ApiCluster
from dkronpy.api.base.query import QueryBoolean
from dkronpy.api.base.responses import HttpError, JsonResponse, respond, retry_later
from dkronpy.api.base.routing import ContextResource, route
from dkronpy.api.cluster.join_command import JoinCommandSchema, NoFreePortsError, build_join_command
from dkronpy.core.model.auth.audit import AuditAction, ObjectKind
from dkronpy.core.model.auth.roles import Permission
from dkronpy.core.model.nodes.member import Member


def nodes_of(cluster: ApiCluster) -> list[Member]:
    """Return the members that run jobs. Other programs can join the gossip, too, but they lack the tag."""
    return [member for member in cluster.members() if "dkron_server" in member.tags]


class JoiningRoutes(ContextResource, tag="cluster"):
    @route("GET /v1/join-command", Permission.ADMIN, errors=[409, 503])
    async def join_command(self, request: web.Request, agent: QueryBoolean) -> JsonResponse[JoinCommandSchema]:
        """The command line that starts another node. It has the cluster's key, so the request is audited.

        agent: For a node that only runs jobs, instead of a server.
        200: The command line, and what else the node needs."""
        key = await self._find_primary_key()
        nodes = nodes_of(self._cluster)
        try:
            command = await asyncio.to_thread(build_join_command, self._settings(), nodes, key, agent=bool(agent))
        except NoFreePortsError as error:
            raise HttpError(409, str(error)) from None
        self._auditor.record(author_of(request), AuditAction.READ, ObjectKind.KEYRING, detail="for a new node")
        return respond(request, command, headers={"Cache-Control": "no-store"})

    async def _find_primary_key(self) -> str:
        """Return the key with which the nodes encrypt, which need not be the configured one; "" if there is none."""
        keyring = self._cluster.keyring()
        if keyring is None:
            return ""
        in_use = [*(await keyring.list_keys()).primary]
        if not in_use:
            raise retry_later("no node has reported its key: try again")
        if len(in_use) > 1:
            raise HttpError(409, "the nodes encrypt with different keys: finish the change with dkron keyring use")
        return in_use[0]
