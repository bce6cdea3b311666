"""A server's part in drills: it reports its condition, has itself killed or frozen, and cleans up afterwards."""

from __future__ import annotations

import asyncio
import logging
import os
import shutil
import subprocess
import sys
import time
from collections.abc import Callable, Mapping
from contextlib import suppress
from pathlib import Path
from typing import Final

from aiohttp import web

from dkronpy.cluster.config import Settings
from dkronpy.cluster.node.limits import refusal
from dkronpy.cluster.rpc.channel import MAX_FRAME, ChannelError, Keys, answer, converse
from dkronpy.cluster.rpc.dialer import Dialer, answered_within
from dkronpy.cluster.rpc.tls import Handler, websocket_handler
from dkronpy.core.model.faults import Faults
from dkronpy.core.model.names import PROBE
from dkronpy.core.model.nodes.limits import Limits
from dkronpy.core.model.nodes.member import Member
from dkronpy.core.model.nodes.order import Order
from dkronpy.core.values.times import parse_rfc3339
from dkronpy.core.values.units import SECOND
from dkronpy.features.drill import saboteur
from dkronpy.features.drill.model import LEDGER, PROBE_CONFIG, SETTLING, Condition, DrillFault, Strike, strike_of
from dkronpy.runner.directories import Directories
from dkronpy.runner.system.rights import passed_on
from dkronpy.storage.catalog.catalog import Catalog
from dkronpy.storage.catalog.writing import JobError
from dkronpy.storage.store.contract import StoreError
from dkronpy.util.tasks import needed

log = logging.getLogger(__name__)

# ---- What starts a killed agent again.

SUPERVISED: Final = 30.0
"""Seconds that a known supervisor has to start the agent again, before the drill does."""
UNSUPERVISED: Final = 2.0
"""The same for one that is not known, such as a loop in a shell."""
_SUPERVISORS: Final = {"runsv": "runit", "s6-supervise": "s6", "supervise": "daemontools", "supervise-daemo": "OpenRC"}
"""By the names of their processes, which Linux cuts off after 15 characters."""
_INITS: Final = frozenset({"tini", "tini-static", "docker-init", "podman-init", "dumb-init", "catatonit"})
"""Processes that end their container when their child ends."""


def supervisor(environment: Mapping[str, str], parent_name: str) -> str:
    """Return what probably starts an agent with this environment and this parent process again; "" if nothing does."""
    if parent_name == "systemd" and "INVOCATION_ID" in environment:  # without it, systemd has only adopted an orphan
        return "systemd"
    if "SUPERVISOR_ENABLED" in environment:
        return "supervisord"
    if parent_name in _INITS:
        return "its container's restart policy"
    return _SUPERVISORS.get(parent_name, "")


def _own_supervisor() -> str:
    parent = os.getppid()
    try:
        name = Path(f"/proc/{parent}/comm").read_text(errors="replace").strip()
    except OSError:  # /proc may hide the processes of other users
        name = "systemd" if parent == 1 else ""
    return supervisor(os.environ, name)


# ---- The server in a drill. Another server sends it a strike, or None, and gets its condition.

PATH: Final = "/lanes/drill"
KIND: Final = "drill"
WITHIN: Final = 5.0
"""Seconds that a server has to answer."""
TIDYING: Final = 5.0
"""Seconds between two searches for what a drill has left behind."""
LEFT_BEHIND: Final = SETTLING + 15 * SECOND
"""How long (ns) after its end nobody needs a drill's probe and ledgers any more."""


class Drilled:
    """`leading` says whether this server leads, and `faults` what is wrong with it now."""

    def __init__(
        self,
        settings: Callable[[], Settings],
        catalog: Catalog,
        dialer: Dialer,
        keys: Keys,
        leading: Callable[[], bool],
        faults: Callable[[], Faults],
    ) -> None:
        self._settings = settings
        self._catalog = catalog
        self._dialer = dialer
        self._keys = keys
        self._leading = leading
        self._faults = faults
        self._name = settings().node_name
        self._directory = Directories(settings().data_dir.absolute()).of_job(PROBE)
        self._strikes = asyncio.Queue[Strike]()
        self._spared = ""
        self._awake = 0

    async def ask(self, server: Member, strike: Strike | None = None) -> Condition:
        """Return the condition of a server, which may be this one. With a `strike`, ask it to carry that out. Raises
        ConnectionError."""
        if server.name == self._name:
            return self._handle(strike)
        address = server.tags["rpc_addr"]
        async with answered_within(WITHIN, too_old="its release has no drills"):
            return await self._dialer.ask(
                server.name,
                address,
                PATH,
                strike,
                kind=KIND,
                node=self._name,
                keys=self._keys,
                reply=Condition,
                longest=MAX_FRAME,
            )

    def handler(self) -> Handler:
        """Return the handler of `PATH`."""

        async def serve(socket: web.WebSocketResponse) -> None:
            try:
                channel = await answer(socket, KIND, self._name, self._keys, Strike | None)
                await converse(channel, lambda strike: channel.send(self._handle(strike)))
            except ChannelError as error:
                log.debug("a connection about a drill has ended: %s", error)

        return websocket_handler(serve, max_msg_size=MAX_FRAME)

    def _handle(self, strike: Strike | None) -> Condition:
        if strike is not None:
            self._strikes.put_nowait(strike)
        settings = self._settings()
        limits = Limits(settings.allow_su, settings.allow_executors, settings.allow_commands)
        return Condition(
            pid=os.getpid(),
            faults=tuple(fault for faults in self._faults().values() for fault in faults),
            supervisor=_own_supervisor(),
            spared=self._spared,
            no_probe=refusal(Order(PROBE, 0, 1, self._name, "shell", PROBE_CONFIG), limits),
            awake=self._awake,
            ledger=self._ledger(),
        )

    def _ledger(self) -> tuple[int, ...]:
        try:
            lines = (self._directory / LEDGER).read_text().split("\n")[:-1]  # the last one may be incomplete
            return tuple(map(parse_rfc3339, lines))
        except FileNotFoundError:
            return ()
        except (OSError, ValueError) as error:
            log.warning("can't read the ledger of the drill's probe: %s", error)
            return ()

    async def run(self) -> None:
        """Carry out strikes and clean up after drills, until cancelled."""
        await self._catalog.mirror.loaded.wait()
        self._awake = time.time_ns()
        async with asyncio.TaskGroup() as group:
            needed(group, self._tidy_up(), "cleaning up after drills")
            while True:
                strike = await self._strikes.get()
                if strike.at < self._awake:  # it was ordered twice, and has been carried out
                    continue
                self._spared = ""
                try:
                    self._spared = await self._suffer(strike)
                except OSError as error:
                    self._spared = f"it can't start a process: {error}"
                if self._spared:
                    log.warning("the drill is called off: %s", self._spared)

    async def _suffer(self, strike: Strike) -> str:
        """Have another process kill or freeze this one at the strike's time. Return why that did not happen, or "" once
        this process continues."""
        patience = SUPERVISED if _own_supervisor() else UNSUPERVISED
        seconds = strike.frozen / SECOND if strike.fault is DrillFault.FREEZE else patience
        arguments = [strike.fault, str(os.getpid()), str(seconds), str(self._settings().data_dir / "lock")]
        command = [sys.executable, "-I", "-S", saboteur.__file__, *arguments, sys.executable, *sys.orig_argv[1:]]
        with passed_on():  # it may become the next agent
            process = subprocess.Popen(command, stdin=subprocess.PIPE, start_new_session=True)  # noqa: ASYNC220
        with process:
            await asyncio.sleep((strike.at - time.time_ns()) / SECOND)
            probe = self._catalog.mirror.jobs.get(PROBE)
            if probe is None or strike_of(probe.value) != strike:
                return "the probe was deleted"
            if not self._leading():
                return "it no longer leads"
            log.warning("drill: this agent is %s now", f"frozen for {seconds:g} s" if strike.frozen else "killed")
            await asyncio.to_thread(process.communicate, b"!")
        if process.returncode:
            return f"the process that was to {strike.fault} it ended with code {process.returncode}: see its log"
        self._awake = time.time_ns()
        log.info("drill: this agent continues")
        return ""

    async def _tidy_up(self) -> None:
        """Delete a probe that the drill's command has left behind, and the ledger once there is no probe."""
        while True:
            await asyncio.sleep(TIDYING)
            probe, long_ago = self._catalog.mirror.jobs.get(PROBE), time.time_ns() - LEFT_BEHIND
            try:
                if probe is None:
                    with suppress(FileNotFoundError):
                        if self._directory.stat().st_mtime_ns < long_ago:  # else the mirror may lag behind a new drill
                            shutil.rmtree(self._directory)
                elif self._leading() and (strike := strike_of(probe.value)) and strike.latest_end < long_ago:
                    await self._catalog.jobs.delete(PROBE, by=self._name, expect=probe.revision)
            except (OSError, JobError, StoreError) as error:
                log.warning("can't clean up after a drill yet: %s", error)
