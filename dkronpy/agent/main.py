"""Prepares the process of `dkron agent`, and runs the kind of agent that the settings ask for."""

import asyncio
import gc
import logging
import sys
from collections.abc import Callable
from contextlib import AsyncExitStack
from dataclasses import replace
from functools import partial

from dkronpy.agent import startup
from dkronpy.agent.agent import Agent
from dkronpy.agent.environment import hide_settings
from dkronpy.agent.loop import AgentLoop
from dkronpy.cluster.config import LoadedSettings, Settings
from dkronpy.cluster.rpc.dialer import open_session
from dkronpy.core.model.faults import StartError
from dkronpy.runner.system.capabilities import disable_inheritance
from dkronpy.util import logs
from dkronpy.util.memory import use_one_malloc_arena

log = logging.getLogger(__name__)


def run(loaded: LoadedSettings, *, reload: Callable[[], LoadedSettings], had_sighup: Callable[[], bool]) -> int:
    """Run the node until TERM, INT or `leave` stops it, and return the exit code. `reload` reads the configuration
    again, for HUP. `had_sighup` says whether a HUP came before the node could handle it."""
    settings = loaded.settings
    disable_inheritance()  # capabilities belong to a thread, so this must come before any other thread starts
    use_one_malloc_arena()
    logs.configure(settings.log_level, settings.log_format, settings.node_name)
    for warning in loaded.warnings:
        log.warning("%s", warning)
    try:
        hide_settings()
    except OSError as error:  # a sandbox may lack /proc/self/mem
        log.warning("keys in variables stay visible in /proc (%s): put them into dkron.yml", error)
    gc.disable()  # speeds up loading; it is enabled again once the node is ready
    # The threads of the store and the history work in short steps between system calls. By default, each step could
    # wait 5 ms for the interpreter.
    sys.setswitchinterval(0.0005)
    startup.reset_signals()
    try:
        startup.check_working_directory(settings)
        with asyncio.Runner(loop_factory=AgentLoop) as runner:
            return runner.run(_run(settings, reload, had_sighup))
    except StartError as error:
        log.critical("%s (see docs/guides/troubleshoot-cluster.md)", error)
        return 1


def _load_agent_class(settings: Settings) -> type[Agent]:
    """Import no more than this node needs. A worker runs on every machine, and a server's code takes 40 MB."""
    if settings.server:
        from dkronpy.agent.server.agent import ServerAgent

        return ServerAgent
    if settings.dials_out:
        from dkronpy.agent.dialling import DiallingAgent as Worker
    else:
        from dkronpy.agent.gossiping import GossipingAgent as Worker
    if settings.statsd_addr or settings.dog_statsd_addr:
        from dkronpy.agent.metrics import AgentWithMetrics

        return type("WorkerWithMetrics", (AgentWithMetrics, Worker), {})
    return Worker


async def _run(settings: Settings, reload: Callable[[], LoadedSettings], had_sighup: Callable[[], bool]) -> int:
    agent_class = _load_agent_class(settings)
    if settings.dials_out:
        from dkronpy.agent.dialling import ensure_enrolled

        name = await ensure_enrolled(settings)
        settings = settings.with_values(node_name=name)
        reload = partial(_reload_as, name, reload)
        logs.configure(settings.log_level, settings.log_format, name)
    async with AsyncExitStack() as stack:
        session = await stack.enter_async_context(open_session())
        agent = agent_class(settings, reload, had_sighup, session)
        await agent.start(stack)
        return await agent.serve()


def _reload_as(name: str, reload: Callable[[], LoadedSettings]) -> LoadedSettings:
    loaded = reload()
    return replace(loaded, settings=loaded.settings.with_values(node_name=name))
