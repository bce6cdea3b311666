"""GET /v1/join-command: how to start another node."""

from __future__ import annotations

import asyncio

from aiohttp import web

from dkronpy.api.base.access import by, needs
from dkronpy.api.base.context import Cluster, Context
from dkronpy.api.base.requests import switch
from dkronpy.api.base.responses import Problem, answer
from dkronpy.api.cluster.join_command import NoPlace, join_command
from dkronpy.core.model.auth.activity import Action, ObjectKind
from dkronpy.core.model.auth.roles import Need
from dkronpy.core.model.nodes.member import Member


def nodes_of(cluster: Cluster) -> list[Member]:
    """Return the members that run jobs. A plain serf member does not."""
    return [member for member in cluster.members() if "dkron_server" in member.tags]


class JoiningRoutes:
    def __init__(self, context: Context) -> None:
        self._services = context.services
        self._catalog = context.services.catalog

    def routes(self) -> list[web.RouteDef]:
        return [web.get("/v1/join-command", self.command)]

    @needs(Need.ADMIN)
    async def command(self, request: web.Request) -> web.Response:
        agent, key = bool(switch(request, "agent")), await self._key()
        nodes = nodes_of(self._services.cluster)
        try:
            command = await asyncio.to_thread(join_command, self._services.settings(), nodes, key, agent=agent)
        except NoPlace as error:
            raise Problem(409, str(error)) from None
        self._catalog.auditor.note(by(request), Action.READ, ObjectKind.KEYRING, detail="for a new node")
        return answer(request, command, headers={"Cache-Control": "no-store"})

    async def _key(self) -> str:
        """Return the key with which the nodes encrypt, which need not be the configured one; "" if there is none."""
        keyring = self._services.cluster.keyring()
        if keyring is None:
            return ""
        in_use = [*(await keyring.list_keys()).primary]
        if not in_use:
            raise Problem(503, "no node has reported its key: try again", headers={"Retry-After": "1"})
        if len(in_use) > 1:
            raise Problem(409, "the nodes encrypt with different keys: finish the change with dkron keyring use")
        return in_use[0]
