"""`dkron import …`: the command group and the options that its commands share."""

from dkronpy.console.parser import CommandParser, add_flag
from dkronpy.features.migration.commands import import_acl, import_dkron, import_dsari, import_schedulers


def add_commands(commands: CommandParser) -> None:
    group = commands.add_group("import", "import from Dkron, dsari, cron, systemd, Kubernetes or NRPE")
    modules = (import_dkron, import_dsari, import_schedulers)
    job_imports = [command for module in modules for command in module.add_commands(group)]
    for command in job_imports:
        add_flag(command, "--dry-run", "only show what would change")
        add_flag(command, "--replace", "replace existing jobs that differ")
        add_flag(
            command,
            "--shadow",
            "create the jobs as shadows, which start nothing, and compare them with the old scheduler",
        )
        command.add_argument(
            "--old-node",
            dest="old_nodes",
            metavar="NAME",
            action="append",
            default=[],
            help="with --shadow: a node where the old scheduler runs; needed again for each import; repeatable "
            "(default: the nodes with the job's tags)",
        )
    import_acl.add_command_to(group)
