"""Implements `dkron settings`, which shows and changes the cluster's time zone and the environment of all runs."""

from argparse import Namespace
from typing import TYPE_CHECKING

from dkronpy.console.context import CommandContext
from dkronpy.console.files import refuse_unread_files
from dkronpy.console.output import Column, Listing
from dkronpy.console.parser import CommandParser, add_pairs, add_repeatable
from dkronpy.console.trash import warn_of_deleted_users

if TYPE_CHECKING:
    from dkronpy.client import ClusterSettings


def add_commands(commands: CommandParser) -> None:
    group = commands.add_group("settings", "show or change settings of the whole cluster")
    group.add_command("show", show_settings, "show the time zone, and the environment variables of all runs")
    change = group.add_command("set", set_settings, "change the time zone, or the environment variables of all runs")
    change.details = (
        "Variables of a job or a trigger override these. Variables that are not named here stay as they are.\n"
        "To preview a change of time zone, run `dkron whatif --timezone ZONE`."
    )
    change.examples = [
        "dkron settings set --env HTTPS_PROXY=http://proxy:3128 --unset OLD_PROXY",
        "dkron settings set --timezone Europe/Berlin",
    ]
    add_pairs(change, "--env", "set a variable", "NAME=VALUE")
    add_repeatable(change, "--unset", "NAME", "remove a variable that no job uses", default=[])
    change.add_argument("--timezone", metavar="ZONE", default="", help="the default IANA time zone of jobs")


_LISTING = Listing(Column("NAME", "name", keep_whole=True), Column("VALUE", "value"), keys="name value")


def show_settings(context: CommandContext, _arguments: Namespace) -> None:
    _print_settings(context, context.client.settings())


def set_settings(context: CommandContext, arguments: Namespace) -> None:
    old = context.client.settings()["env"]
    refuse_unread_files(env=arguments.env)
    if unknown := [name for name in arguments.unset if name not in old]:
        context.warn(f"warning: --unset: there is no variable {' or '.join(unknown)}")
    env = {name: value for name, value in old.items() if name not in arguments.unset} | dict(arguments.env)
    _print_settings(context, context.client.put_settings(env, timezone=arguments.timezone))
    for name in old.keys() - env.keys():
        warn_of_deleted_users(context, "variable", name)


def _print_settings(context: CommandContext, settings: ClusterSettings) -> None:
    if context.output.format.is_structured:
        context.output.print_data(settings)
        return
    if timezone := settings.get("timezone"):
        context.remark(f"Jobs without a time zone run in {timezone}.")
    variables = [{"name": name, "value": value} for name, value in sorted(settings["env"].items())]
    context.output.print_rows(variables, _LISTING, "No environment variables are set for all runs.")
