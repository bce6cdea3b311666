"""`dkron cluster …`: add nodes to the cluster."""

from __future__ import annotations

from typing import TYPE_CHECKING

from dkronpy.cli import joining
from dkronpy.cli.parser import add_group

if TYPE_CHECKING:
    from dkronpy.cli.parser import Subcommands


def add_commands(commands: Subcommands) -> None:
    cluster = add_group(commands, "cluster", "add nodes to the cluster")
    joining.add_commands_to(cluster)
