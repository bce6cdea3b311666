"""An agent that only dials out: it has a key of its own instead of the cluster's, and listens on no port."""

import asyncio
import logging
from contextlib import AsyncExitStack

from dkronpy.agent import startup
from dkronpy.agent.agent import Agent
from dkronpy.cluster.config import Settings
from dkronpy.cluster.config.settings import JOIN_TOKEN_FILE
from dkronpy.cluster.dialling.identity import enrol, is_enrolled, load_identity
from dkronpy.cluster.dialling.link import LeaderLink
from dkronpy.cluster.node.local_status import LocalStatus
from dkronpy.cluster.rpc.join_token import JoinError, JoinToken
from dkronpy.core.model.faults import StartError
from dkronpy.core.model.nodes.enrolment import DEFAULT_TAGS, select_announced
from dkronpy.util.tasks import cancel_and_wait, start_critical_task

log = logging.getLogger(__name__)


async def ensure_enrolled(settings: Settings) -> str:
    """Use the join token, unless this machine has already done so. Return the node's name. Raises StartError."""
    data_dir = settings.data_dir
    file = data_dir / JOIN_TOKEN_FILE
    startup.create_private_directory(data_dir)
    try:
        with startup.lock_data_directory(data_dir), startup.explain_write_errors(data_dir):
            text = settings.join_token or (file.read_text(errors="replace") if file.exists() else "")
            name = await _use_token(settings, JoinToken.parse(text) if text else None)
            file.unlink(missing_ok=True)
            return name
    except JoinError as error:
        raise StartError(str(error)) from error


async def _use_token(settings: Settings, token: JoinToken | None) -> str:
    identity = load_identity(settings.data_dir) if is_enrolled(settings.data_dir) else None
    if identity is not None and (token is None or token.name == identity.token):
        return identity.node
    if token is None or not token.dials_out:
        raise JoinError("this is no token for an agent that dials out: give it to dkron service install")
    name = token.node or (settings.node_name if identity is None else identity.node)
    if name != settings.node_name and "node_name" in settings.given_fields:
        raise JoinError(f"the join token makes this the node {name}: remove node-name, or get another token")
    try:
        await enrol(settings.data_dir, token, name, _claim_tags(settings))
    except JoinError as error:
        if identity is None:
            raise
        # In a fleet that shares a token, a new one must not stop the machines that are already enrolled.
        log.warning("this node keeps its key and tags: %s", error)
        return identity.node
    log.info("enrolled as %s", name)
    return name


def _claim_tags(settings: Settings) -> dict[str, str]:
    return dict(startup.list_configured_tags(settings).items() - DEFAULT_TAGS.items())


class DiallingAgent(Agent):
    def __post_init__(self) -> None:
        super().__post_init__()
        self._announced: dict[str, str] = {}
        self._node.output_window.expect_slow_line()

    async def _open_network(self, stack: AsyncExitStack) -> None:
        data_dir = self.settings.data_dir
        with startup.explain_write_errors(data_dir):
            self._link = LeaderLink(
                load_identity(data_dir),
                data_dir,
                self._node,
                lambda: self._announced,
                self._diagnostics.report,
                self._admit_leader,
                self._stop.set,
            )

    async def _work(self, group: asyncio.TaskGroup, listeners: AsyncExitStack) -> None:
        linking = start_critical_task(group, self._link.run(), "the link to the leader", may_end=self._stop.is_set)
        await super()._work(group, listeners)
        await cancel_and_wait(linking)

    async def _say_goodbye(self) -> None:
        if self.settings.leave_on_stop:
            await self._link.leave()

    def _publish_tags(self) -> None:
        if (announced := select_announced(self._build_tags())) != self._announced:
            self._announced = announced
            self._node.detach(self._node.session)  # The next connection tells the leader.

    def _list_issues(self) -> list[str]:
        absence = [] if self._node.session else [*self._link.problems.values()] or ["it has not reached a leader yet"]
        return [*super()._list_issues(), *absence]

    def _local_status(self) -> LocalStatus:
        status = super()._local_status()
        granted = self._link.granted_tags
        if granted is not None and (ignored := dict(_claim_tags(self.settings).items() - granted.items())):
            status.warnings.append(f"only a join token can set the tags {', '.join(sorted(ignored))} of this node")
        return status
