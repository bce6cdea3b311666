"""Collects the faults and warnings of a node, for its health endpoint and for the alarms that servers send to users."""

from collections.abc import Callable, Iterable
from pathlib import Path

from dkronpy.agent.host_zone import HostZoneMonitor
from dkronpy.agent.listening import NodeCertificates
from dkronpy.agent.status import DiskMonitor
from dkronpy.cluster.node.node import Node
from dkronpy.core.model.faults import Faults, HealthCheck, NodeCheck

CLOSED_PORTS_WARNING = "ports between this node and a server are closed: dkron status --local on its machine names them"


class NodeDiagnostics:
    """Asks the components of a node for their faults."""

    def __init__(self, node: Node, certificates: NodeCertificates, data_dir: Path) -> None:
        self.closed_ports: Callable[[], list[str]] = list
        """Describes the ports that are closed between this node and the servers."""
        self._node = node
        self._certificates = certificates
        self._server_faults: Callable[[], Faults] = dict
        self._server_warnings: Callable[[], list[str]] = list
        self._disk = DiskMonitor(data_dir.absolute())
        self._zone = HostZoneMonitor()
        self.background_tasks = [self._disk.run, self._zone.run]
        self.hints: list[str] = []
        """What the settings lack for the cluster that they seem to be meant for."""
        self.invalid_settings: list[str] = []
        """Why the configuration was not applied at the last HUP."""
        self.checks: dict[str, HealthCheck] = {check.name: check for check in self._build_checks()}

    def _build_checks(self) -> list[NodeCheck]:
        # Each check has the titles of its alarm: for one node, for several nodes, and after the repair.
        node = self._node
        return [
            NodeCheck(
                name="certificates",
                description="An RPC or API certificate expires within 14 days, or its new files are invalid.",
                page="docs/guides/tls.md",
                probe=lambda: [*self._certificates.faults(), *self._certificates.expiring()],
                single_node_title="{node} has a problem with its certificates",
                multi_node_title="Several nodes have a problem with their certificates",
                resolved_text="The certificates of {of} are in order again",
            ),
            NodeCheck(
                name="configuration",
                description="The node's configuration was invalid at the last reload (SIGHUP).",
                page="docs/reference/settings.md",
                probe=lambda: self.invalid_settings,
                single_node_title="The new configuration of {node} is invalid",
                multi_node_title="The new configuration of several nodes is invalid",
                advice="The old one stays in use, but the agent would not start again. Correct it, and send HUP",
                resolved_text="The configuration of {of} is valid again",
            ),
            NodeCheck(
                name="disk",
                description="The data disk has under 5% and 5 GB free, or under 5% and 10,000 of its inodes.",
                probe=lambda: self._disk.faults,
                single_node_title="The disk of {node} is nearly full",
                multi_node_title="The disks of several nodes are nearly full",
                advice="Without space, no job starts there. Free some space; on a server, you can keep less "
                "history (retention-…)",
                resolved_text="The disk of {of} has room again",
            ),
            NodeCheck(
                name="host-zone",
                description="The host's time zone has changed since the agent started.",
                probe=lambda: self._zone.faults,
                single_node_title="The time zone of {node} has changed",
                multi_node_title="The time zone of several nodes has changed",
                resolved_text="The agent and the host of {of} have the same time zone again",
            ),
            NodeCheck(
                name="runner",
                description="The node can't start its runner, the process that starts jobs.",
                probe=lambda: [] if node.fault is None else [node.fault],
                single_node_title="The node {node} can't start jobs",
                multi_node_title="Several nodes can't start jobs",
                advice="Check the machine's memory, its limit of processes, and the data directory",
                resolved_text="{of} can start jobs again",
                causes=("disk",),
            ),
            NodeCheck(
                name="runner-died",
                description="The node's runner has died within the last 10 minutes.",
                probe=lambda: node.deaths.faults() or node.deaths.warnings(),
                single_node_title="The runner of {node} has died",
                multi_node_title="The runners of several nodes have died",
                advice="Its runs may be lost. Read spool/runner.log in the node's data directory, and check the "
                "machine's memory",
                resolved_text="The runner of {of} has not died again",
                causes=("runner",),
            ),
        ]

    def add_server(
        self, faults: Callable[[], Faults], warnings: Callable[[], list[str]], checks: Iterable[HealthCheck]
    ) -> None:
        """Add the faults, warnings and checks that only a server has."""
        self._server_faults = faults
        self._server_warnings = warnings
        self.checks.update((check.name, check) for check in checks)

    def faults(self) -> Faults:
        """Return the faults that keep this node from working, by component."""
        return {
            "runner": [] if self._node.fault is None else [self._node.fault],
            "runner-died": self._node.deaths.faults(),
            "certificates": self._certificates.faults(),
            **self._server_faults(),
        }

    def report(self) -> Faults:
        """Return the faults to report to the servers. They include risks, such as a nearly full disk."""
        probed = {name: check.probe() for name, check in self.checks.items() if isinstance(check, NodeCheck)}
        return {**self.faults(), **probed, "unreachable": self.closed_ports()}

    def network_warnings(self) -> list[str]:
        return [CLOSED_PORTS_WARNING, *self.hints] if self.closed_ports() else self.hints

    def warnings(self) -> list[str]:
        """Return warnings about coming faults. They leave out details, because reading them needs no permission."""
        warnings = self._certificates.warnings() + self._disk.faults + self._zone.faults + self._node.deaths.warnings()
        if self.invalid_settings:
            warnings.append("the new configuration is invalid, the old one stays in use: the log says why")
        return [*warnings, *self.network_warnings(), *self._server_warnings()]
