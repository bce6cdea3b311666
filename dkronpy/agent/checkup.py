"""Collects what is wrong with a node."""

from __future__ import annotations

from collections.abc import Callable, Coroutine
from pathlib import Path
from typing import Any

from dkronpy.agent.listening import Certificates
from dkronpy.agent.server import Server
from dkronpy.agent.status import Disk, Faults
from dkronpy.agent.zones import HostZone
from dkronpy.node.node import Node


class Checkup:
    """Asks the parts of a node for their faults. Their kinds are those of `watchdog/node_faults.py`."""

    def __init__(self, node: Node, certificates: Certificates, server: Server | None, data_dir: Path) -> None:
        self._node = node
        self._certificates = certificates
        self._server = server
        self._disk = Disk(data_dir.absolute())
        self._zone = HostZone()
        self.invalid_settings: list[str] = []
        """Why the configuration was not applied at the last HUP."""

    def parts(self) -> list[Callable[[], Coroutine[Any, Any, None]]]:
        """Return what must run as long as the node."""
        return [self._disk.run, self._zone.run]

    def faults(self) -> Faults:
        """Return what keeps this node from working."""
        return {
            "runner": [] if self._node.fault is None else [self._node.fault],
            "runner-died": self._node.deaths.faults(),
            "certificates": self._certificates.faults(),
            **({} if self._server is None else self._server.faults()),
        }

    def risks(self) -> Faults:
        """Return the faults that deserve an alarm, although this node may still work."""
        return {
            "certificates": self._certificates.expiring(),
            "configuration": self.invalid_settings,
            "disk": self._disk.faults,
            "host-zone": self._zone.faults,
            "runner-died": [] if self._node.deaths.faults() else self._node.deaths.warnings(),
            **({} if self._server is None else self._server.risks()),
        }

    def report(self) -> Faults:
        """Return what the watchdogs hear of this node."""
        faults, risks = self.faults(), self.risks()
        return {kind: [*faults.get(kind, ()), *risks.get(kind, ())] for kind in faults.keys() | risks}

    def warnings(self) -> list[str]:
        """Return the faults to expect soon, in words that anybody may read."""
        warnings = [
            *self._certificates.warnings(),
            *self._disk.faults,
            *self._zone.faults,
            *self._node.deaths.warnings(),
        ]
        if self.invalid_settings:
            warnings.append("the new configuration is invalid, the old one stays in use: the log says why")
        return warnings if self._server is None else [*warnings, *self._server.warnings()]
