"""Implements `dkron role`. A role says what an API token or a signed-in user may do, and with which jobs."""

from argparse import BooleanOptionalAction, Namespace
from typing import TYPE_CHECKING, Final

from dkronpy.client import NotFound
from dkronpy.console.context import CommandContext, CommandError
from dkronpy.console.output import Column, Detail, Listing, format_pairs
from dkronpy.console.parser import CommandParser, add_flag, add_pairs, add_repeatable
from dkronpy.console.terminal import format_time
from dkronpy.console.trash import warn_of_deleted_users

if TYPE_CHECKING:
    from dkronpy.client import Role

_HELP_DETAILS: Final = """\
A role covers all jobs, or those that meet every condition: --job, --owner and
--metadata. All values may contain the wildcard `*`.

The jobs of an editor may be limited by --executor, --user and --tag. An editor
of only some jobs needs --user. `*` allows every user, including root.

A channel or concurrency group belongs to a team if its name matches the --job
pattern of the team's role. By default, jobs may not use another team's channels
and groups. --channel and --concurrency-group override this."""


def add_commands(commands: CommandParser) -> None:
    group = commands.add_group("role", "manage roles (RBAC): who may view, run and edit which jobs")
    group.add_command("list", list_roles, "list the roles")
    show = group.add_command("show", show_role, "show a role")
    create = group.add_command("create", create_role, "create a role")
    create.details = _HELP_DETAILS
    create.examples = [
        "dkron role create team-a --level editor --job 'team-a-*' --user team-a",
        "dkron role create support --level viewer --output",
    ]
    create.add_argument(
        "--level", required=True, choices=["viewer", "runner", "editor", "admin"], help="the access level"
    )
    add_repeatable(create, "--job", "JOB", "cover jobs with this name")
    add_repeatable(create, "--owner", "OWNER", "cover jobs of this owner")
    add_pairs(create, "--metadata", "cover jobs with this metadata")
    create.add_argument(
        "--output", action=BooleanOptionalAction, help="allow reading run output (default: yes, except for viewers)"
    )
    add_repeatable(create, "--executor", "EXECUTOR", "an executor that jobs may use")
    add_repeatable(create, "--user", "USER", "jobs may run as this user")
    add_pairs(create, "--tag", "jobs must have this tag, so that they only run on certain nodes")
    add_repeatable(create, "--channel", "CHANNEL", "a channel that jobs may notify")
    add_repeatable(create, "--concurrency-group", "GROUP", "a concurrency group that jobs may use")
    add_repeatable(create, "--group", "GROUP", "members of this group of the identity provider have the role")
    create.add_argument("--description", default="", metavar="TEXT", help="what the role is for")
    add_flag(create, "--replace", "replace the role if it exists")
    delete = group.add_command("delete", delete_role, "delete a role that no token has")
    for command in (show, create, delete):
        command.add_argument("role", metavar="ROLE")


_LISTING: Final = Listing(
    Column("NAME", "name", keep_whole=True),
    Column("LEVEL", "level"),
    Column("JOBS", lambda role: _describe_jobs(role)),
    Column("LIMITS", lambda role: _describe_limits(role), drop_rank=1),
    Column("DESCRIPTION", lambda role: "(built in)" if role["built_in"] else role["description"], drop_rank=2),
    Column("GROUPS", "groups", drop_rank=3),
    keys="name level jobs owners metadata output executors users tags groups description channels concurrency_groups",
)


def _describe_jobs(role: Role) -> str:
    """Say which jobs a role covers."""
    parts = [
        ", ".join(role["jobs"]),
        f"of {' or '.join(role['owners'])}" if role["owners"] else "",
        f"with {format_pairs(role['metadata'])}" if role["metadata"] else "",
    ]
    return " ".join(filter(None, parts)) or "all"


def _describe_limits(role: Role) -> str:
    """Describe the restrictions on the jobs that a user with this role may write."""
    parts = [
        f"executor {' or '.join(role['executors'])}" if role["executors"] else "",
        f"user {' or '.join(role['users'])}" if role["users"] else "",
        f"tags {format_pairs(role['tags'])}" if role["tags"] else "",
        f"channel {' or '.join(channels)}" if (channels := role.get("channels")) else "",
        f"concurrency group {' or '.join(groups)}" if (groups := role.get("concurrency_groups")) else "",
    ]
    return ", ".join(filter(None, parts))


def describe_role(role: Role) -> str:
    limits = f"; only {_describe_limits(role)}" if _describe_limits(role) else ""
    jobs = "all jobs" if _describe_jobs(role) == "all" else f"jobs {_describe_jobs(role)}"
    return f"{role['level']} of {jobs}{limits}"


def list_roles(context: CommandContext, _arguments: Namespace) -> None:
    context.output.print_rows(context.client.roles(), _LISTING, "No roles.")


def show_role(context: CommandContext, arguments: Namespace) -> None:
    role = context.client.role(arguments.role)
    output = {None: "", True: "shown", False: "hidden"}[role["output"]]
    changed = "" if role["built_in"] else f"{format_time(role['updated_at'])} by {role['updated_by']}"
    context.output.print_details(
        role,
        Detail("Role", role["name"]),
        Detail("Description", role["description"]),
        Detail("Level", role["level"]),
        Detail("Jobs", _describe_jobs(role)),
        Detail("Output", output),
        Detail("Limits", _describe_limits(role)),
        Detail("Groups", ", ".join(role["groups"])),
        Detail("Changed", changed or "never: it is built in"),
    )


def create_role(context: CommandContext, arguments: Namespace) -> None:
    name = arguments.role
    if not arguments.replace and _has_role(context, name):
        raise CommandError(f"role {name} already exists: change it with --replace, which replaces all of it")
    role = {
        "level": arguments.level,
        "description": arguments.description,
        "jobs": arguments.job or [],
        "owners": arguments.owner or [],
        "metadata": dict(arguments.metadata),
        "output": arguments.output,
        "executors": arguments.executor or [],
        "users": arguments.user or [],
        "tags": dict(arguments.tag),
        "groups": arguments.group or [],
        "channels": arguments.channel or [],
        "concurrency_groups": arguments.concurrency_group or [],
    }
    saved = context.client.put_role(name, role, create=not arguments.replace)
    message = (
        f"Role {name} has the level {saved['level']}.\nMake a token with it: dkron token create NAME --role {name}"
    )
    context.output.print_result(saved, message)


def _has_role(context: CommandContext, name: str) -> bool:
    try:
        context.client.role(name)
    except NotFound:
        return False
    return True


def delete_role(context: CommandContext, arguments: Namespace) -> None:
    context.output.print_result(context.client.delete_role(arguments.role), f"Deleted role {arguments.role}.")
    warn_of_deleted_users(context, "role", arguments.role)
