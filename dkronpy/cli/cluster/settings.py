"""`dkron settings …`: settings of the whole cluster."""

from __future__ import annotations

from typing import TYPE_CHECKING

from dkronpy.cli.base.context import Exit
from dkronpy.cli.base.output import Column, Format, Listing
from dkronpy.cli.base.parser import add_command, add_group, add_pairs

if TYPE_CHECKING:
    from argparse import Namespace

    from dkronpy.cli.base.context import Context
    from dkronpy.cli.base.parser import Subcommands
    from dkronpy.client import ClusterSettings


def add_commands(commands: Subcommands) -> None:
    group = add_group(commands, "settings", "show or change settings of the whole cluster")
    add_command(group, "show", show_settings, "show the time zone, and the environment variables of all runs")
    change = add_command(
        group,
        "set",
        set_settings,
        "change the time zone, or the environment variables of all runs",
        more="Variables of a job or a trigger override these. Variables that are not named here stay as they are.\n"
        "To see first which jobs another time zone moves: dkron whatif --timezone ZONE",
        examples=[
            "dkron settings set --env HTTPS_PROXY=http://proxy:3128 --unset OLD_PROXY",
            "dkron settings set --timezone Europe/Berlin",
        ],
    )
    add_pairs(change, "--env", "set a variable", "NAME=VALUE")
    change.add_argument("--unset", action="append", default=[], metavar="NAME", help="remove a variable; repeatable")
    change.add_argument("--timezone", metavar="ZONE", default="", help="the IANA time zone of jobs that name none")


_LISTING = Listing(
    (
        Column("NAME", lambda variable: variable["name"], whole=True),
        Column("VALUE", lambda variable: variable["value"]),
    ),
    ("name", "value"),
)


def show_settings(context: Context, _arguments: Namespace) -> Exit:
    _print(context, context.client.settings())
    return Exit.OK


def set_settings(context: Context, arguments: Namespace) -> Exit:
    old = context.client.settings()["env"]
    env = {name: value for name, value in old.items() if name not in arguments.unset} | dict(arguments.env)
    _print(context, context.client.put_settings(env, timezone=arguments.timezone))
    return Exit.OK


def _print(context: Context, settings: ClusterSettings) -> None:
    if context.output.form.structured:
        context.output.data(settings)
        return
    if timezone := settings.get("timezone"):  # 0.2.0 has none
        say = context.output.line if context.output.form is Format.PRETTY else context.note
        say(f"Jobs without a time zone run in {timezone}.")
    variables = [{"name": name, "value": value} for name, value in sorted(settings["env"].items())]
    context.output.rows(variables, _LISTING, "No environment variables are set for all runs.")
