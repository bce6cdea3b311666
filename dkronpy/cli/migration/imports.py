"""`dkron import …`: the command group and the options that its commands share."""

from __future__ import annotations

from dkronpy.cli.base.parser import Subcommands, add_group
from dkronpy.cli.migration import import_acl, import_dkron, import_dsari, import_schedulers


def add_commands(commands: Subcommands) -> None:
    group = add_group(commands, "import", "import from Dkron, dsari, cron, systemd, Kubernetes or NRPE")
    for command in (
        *import_dkron.add_commands(group),
        *import_dsari.add_commands(group),
        *import_schedulers.add_commands(group),
    ):
        command.add_argument("--dry-run", action="store_true", help="only show what would change")
        command.add_argument("--replace", action="store_true", help="replace existing jobs that differ")
        command.add_argument(
            "--shadow",
            action="store_true",
            help="create the jobs as shadows, which start nothing, and compare them with the old scheduler",
        )
        command.add_argument(
            "--old-node",
            dest="old_nodes",
            metavar="NAME",
            action="append",
            default=[],
            help="with --shadow: a node on whose machine the old scheduler runs; repeatable "
            "(default: the nodes with the job's tags)",
        )
    import_acl.add_command_to(group)
