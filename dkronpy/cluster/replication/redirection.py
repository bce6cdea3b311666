"""Decides when a server's etcd uses the redirect proxy to reach members that have new addresses."""

from __future__ import annotations

from typing import Final

from dkronpy.cluster.replication import rules
from dkronpy.cluster.replication.context import ReplicationContext
from dkronpy.cluster.replication.etcd.redirect_proxy import RedirectProxy

_COMMITS_AFTER_MOVE: Final = 5
"""How many commits must follow a change of addresses before etcd restarts. The leader commits at least every second."""


class Redirection:
    """Runs the redirect proxy for as long as etcd needs it. The caller must close `proxy` at shutdown."""

    def __init__(self, context: ReplicationContext) -> None:
        self._context = context
        self._revision_after_move = 0
        self.proxy = RedirectProxy(self._routes)

    async def open_if_needed(self) -> bool:
        """Open the proxy if etcd needs it, and return whether it does."""
        if is_needed := self._is_needed():
            await self.proxy.open()
        return is_needed

    async def retire_if_done(self) -> None:
        """Retire the proxy once the new addresses are safely on etcd's disk. This requires a quorum.

        etcd marks a change as committed on disk only when it writes later ones. If it restarted before then, it would
        use the old addresses again."""
        if not self.proxy.url:
            return
        if self._is_needed():
            self._revision_after_move = 0
            return
        revision = await self._context.etcd.client.linearizable_revision()
        self._revision_after_move = self._revision_after_move or revision
        if revision >= self._revision_after_move + _COMMITS_AFTER_MOVE:
            self.proxy.retire()

    def _is_needed(self) -> bool:
        context = self._context
        return rules.needs_redirect_proxy(context.me, context.probe.others, context.membership)

    def _routes(self) -> dict[str, str]:
        """Map every URL under which etcd may know a member to the member's current URL."""
        urls = {peer.name: peer.url for peer in self._context.peers}
        recorded = {member.url: urls.get(member.name, member.url) for member in self._context.membership.seats}
        return {url: url for url in urls.values()} | recorded
