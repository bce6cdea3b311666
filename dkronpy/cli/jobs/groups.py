"""`dkron group …`: concurrency groups, which limit how many runs of several jobs are in flight at once."""

from argparse import BooleanOptionalAction, Namespace
from typing import TYPE_CHECKING

from dkronpy.client import NotFound
from dkronpy.console.context import CommandContext
from dkronpy.console.output import Column, Listing
from dkronpy.console.parser import CommandParser
from dkronpy.console.trash import warn_of_deleted_users
from dkronpy.util.plain_text import pluralize

if TYPE_CHECKING:
    from dkronpy.client import GroupUse


def add_commands(commands: CommandParser) -> None:
    group = commands.add_group("group", "manage concurrency groups: limits on the runs of several jobs")
    group.add_command("list", list_groups, "list concurrency groups, with the jobs that run and wait")
    show = group.add_command("show", show_group, "show a concurrency group")
    define = group.add_command("set", define_group, "create or change a concurrency group")
    define.details = "Jobs join a group by naming it in concurrency_groups. It keeps what you leave out."
    define.examples = ["dkron group set database --max 3", "dkron group set backups --max 1 --per-node"]
    define.add_argument(
        "--max", type=int, required=True, metavar="NUMBER", help="the maximum number of concurrent runs"
    )
    define.add_argument("--per-node", action=BooleanOptionalAction, help="count on each node, not in the cluster")
    define.add_argument("--description", metavar="TEXT", help="what the group is for")
    delete = group.add_command("delete", undefine_group, "delete a concurrency group that no job uses")
    for command in (define, delete):
        command.add_argument("--detach", action="store_true", help="detach it from the job directory")
    for command in (show, define, delete):
        command.add_argument("group", metavar="GROUP")


_LISTING = Listing(
    Column("NAME", "name", keep_whole=True),
    Column("MAX", lambda group: f"{group['max']}{' per node' if group.get('per_node') else ''}"),
    Column("RUNNING", lambda group: _format_jobs(group["running"], group.get("running_count", 0))),
    Column("WAITING", lambda group: _format_jobs(group["waiting"], group.get("waiting_count", 0))),
    Column("DESCRIPTION", lambda group: group["description"] if group["defined"] else "(not defined)"),
    keys="name max defined running waiting description",
)


def list_groups(context: CommandContext, _arguments: Namespace) -> None:
    context.output.print_rows(context.client.groups(), _LISTING, "No concurrency groups.")


def show_group(context: CommandContext, arguments: Namespace) -> None:
    context.output.print_rows([context.client.group(arguments.group)], _LISTING, "")


def define_group(context: CommandContext, arguments: Namespace) -> None:
    try:
        old, etag = context.client.read_group(arguments.group)
        is_new, description, per_node = not old["defined"], old["description"], old.get("per_node", False)
    except NotFound:
        is_new, description, per_node, etag = True, "", False, ""
    if arguments.description is not None:
        description = arguments.description
    if arguments.per_node is not None:
        per_node = arguments.per_node
    group = context.client.define_group(
        arguments.group, arguments.max, description, per_node=per_node, take=arguments.detach, etag=etag, create=is_new
    )
    limit = f"{pluralize(group['max'], 'run')} at once{' on each node' if per_node else ''}"
    context.output.print_result(group, f"Group {arguments.group} allows {limit}.")


def undefine_group(context: CommandContext, arguments: Namespace) -> None:
    group = context.client.undefine_group(arguments.group, take=arguments.detach)
    context.output.print_result(group, f"Deleted group {arguments.group}.")
    warn_of_deleted_users(context, "group", arguments.group)


def _format_jobs(uses: list[GroupUse], count: int) -> str:
    """Name the jobs of the first few runs. `count` includes runs that the user may not see."""
    names = [use["job"] for use in uses[:3]]
    more = max(count, len(uses)) - len(names)
    return " and ".join(filter(None, (", ".join(names), f"{more} more" if more else "")))
