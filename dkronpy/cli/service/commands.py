"""Declares `dkron service install` and `uninstall`. The installer is slow to load, so it is imported late."""

from argparse import Namespace

from dkronpy.cli.service.plan import DROP_INS
from dkronpy.console.agent_options import add_agent_command
from dkronpy.console.context import CommandContext
from dkronpy.console.parser import CommandParser, add_flag, add_repeatable


def add_commands(commands: CommandParser) -> None:
    service = commands.add_group("service", "set this machine up as a server or an agent under systemd")
    add_agent_command(service, "install", _install, "install, change or upgrade this machine's node", _describe_install)
    uninstall = service.add_command(
        "uninstall", _uninstall, "remove this machine's node, but keep its data", parents=[]
    )
    _add_common_options(uninstall)


def _add_common_options(parser: CommandParser) -> None:
    add_flag(parser, "--user", "use a systemd user service, without root or a sandbox")
    add_flag(parser, "--dry-run", "print the steps, and change nothing")


def _describe_install(parser: CommandParser) -> None:
    parser.details = (
        "Copies this program to /opt/dkron, starts it, and waits until it is healthy. Options of dkron agent, such as"
        " --server and --tag, and variables such as DKRON_ENCRYPT are stored in /etc/dkron/dkron.yml. Settings that "
        "you omit keep their values."
    )
    parser.examples = ["dkron service install --server", "dkron service install --join-token TOKEN"]
    parser.add_argument("--join-token", metavar="TOKEN", help="from dkron cluster join-command; or $DKRON_JOIN_TOKEN")
    rights = f"give jobs more privileges: {', '.join(DROP_INS)} or none; replaces the earlier choice"
    add_repeatable(parser, "--drop-in", "NAME", rights, choices=(*DROP_INS, "none"))
    _add_common_options(parser)


def _install(context: CommandContext, arguments: Namespace) -> None:
    from dkronpy.cli.service.installer import ServiceInstaller, explain_errors

    parser = CommandParser("dkron service install")
    _describe_install(parser)
    own, agent_options = parser.parse_known_args(arguments.words)
    with explain_errors():
        ServiceInstaller(context, own).install(agent_options, own.join_token, own.drop_in)


def _uninstall(context: CommandContext, arguments: Namespace) -> None:
    from dkronpy.cli.service.installer import ServiceInstaller, explain_errors

    with explain_errors():
        ServiceInstaller(context, arguments).uninstall()
