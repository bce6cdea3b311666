"""`dkron link …`: signed links that run a job without a token."""

from argparse import Namespace
from typing import TYPE_CHECKING

from dkronpy.console.context import CommandContext, CommandError, ExitCode, UsageError
from dkronpy.console.files import refuse_unread_files
from dkronpy.console.output import Column, Listing, format_pairs
from dkronpy.console.parser import CommandParser, add_flag, add_pairs
from dkronpy.console.terminal import format_relative, format_time

if TYPE_CHECKING:
    from dkronpy.client import Link


def add_commands(commands: CommandParser) -> None:
    group = commands.add_group("link", "manage signed links that run a job without a token")
    create = group.add_command("create", create_link, "create a link that runs a job")
    create.details = (
        "Anyone with the link can run this job, with these parameters, until the link expires, is revoked, or your own "
        "access ends. The link is shown only once. A POST to it runs the job; in a browser it shows a button."
    )
    create.examples = ["dkron link create deploy --valid-for 24h --once --param VERSION=1.2"]
    create.add_argument("job", metavar="JOB")
    create.add_argument("--valid-for", metavar="DURATION", help="how long the link works (default: 7d)")
    add_flag(create, "--once", "allow only one use")
    add_pairs(create, "--param", "a parameter of the job", "NAME=VALUE")
    add_pairs(create, "--env", "an environment variable")
    create.add_argument("--type", metavar="TEXT", help="a type of your choice, which the runs can read")
    create.add_argument("--description", metavar="TEXT", help="the purpose of the runs")
    listing = group.add_command("list", list_links, "list links, without their secrets")
    listing.add_argument("--job", metavar="JOB", default="", help="only links of this job")
    revoke = group.add_command("revoke", revoke_link, "revoke a link")
    revoke.add_argument("job", metavar="JOB")
    revoke.add_argument("link", metavar="ID", help="the id that `dkron link list` shows")
    take = group.add_command("take", take_links, "take ownership of links, so that they work after their owner leaves")
    take.details = (
        "Needs the admin role. The links then work until your own access ends. Their URLs stay the same, so whoever "
        "knows them can still use them."
    )
    take.examples = ["dkron link take deploy 5c1f0e7a9b3d2c48", "dkron link take --owner anna"]
    take.add_argument("job", metavar="JOB", nargs="?")
    take.add_argument("link", metavar="ID", nargs="?", help="the id that `dkron link list` shows")
    take.add_argument("--owner", metavar="NAME", help="take all links of this token or user (only for JOB, if given)")


def create_link(context: CommandContext, arguments: Namespace) -> None:
    refuse_unread_files(env=arguments.env, param=arguments.param)
    fields = {
        "valid_for": arguments.valid_for,
        "once": arguments.once,
        "parameters": dict(arguments.param),
        "env": dict(arguments.env),
        "type": arguments.type,
        "description": arguments.description,
    }
    created = context.client.create_link(arguments.job, {name: value for name, value in fields.items() if value})
    url = context.client.url + created.get("path", "")
    context.note(f"dkron: link {created['id']} works until {format_time(created['expires_at'])} and is not shown again")
    context.output.print_result({**created, "url": url}, url)


def list_links(context: CommandContext, arguments: Namespace) -> None:
    listing = Listing(
        Column("JOB", "job_name", keep_whole=True),
        Column("ID", "id", keep_whole=True),
        Column("EXPIRES", lambda link: format_relative(link["expires_at"], context.now)),
        Column("ONCE", lambda link: "yes" if link["once"] else "no", drop_rank=3),
        Column("USES", lambda link: str(link["uses"]), drop_rank=2, align_right=True),
        Column("OWNER", lambda link: link.get("owner") or "", drop_rank=1),
        Column("BY", "created_by", drop_rank=4),
        Column("FAULT", lambda link: link["fault"] or "", drop_rank=1, min_width=20),
        Column("DESCRIPTION", "description", drop_rank=5),
        Column("ENVIRONMENT", lambda link: format_pairs(link["env"]), drop_rank=6, min_width=20),
        Column("TYPE", "type", drop_rank=7),
        keys="job_name id expires_at once uses used_at created_at created_by fault description owner",
    )
    context.output.print_rows(context.client.links(arguments.job), listing, "No links.")


def revoke_link(context: CommandContext, arguments: Namespace) -> None:
    revoked = context.client.revoke_link(arguments.job, arguments.link)
    context.output.print_result(revoked, f"Revoked link {arguments.link} of job {arguments.job}.")


def take_links(context: CommandContext, arguments: Namespace) -> None:
    if (arguments.link is None) == (arguments.owner is None):
        raise UsageError("write either JOB and ID, or --owner NAME")
    if arguments.owner is None:
        chosen = [(arguments.job, arguments.link)]
    else:
        links = context.client.links(arguments.job or "")
        chosen = [(link["job_name"], link["id"]) for link in links if _is_owned_by(arguments.owner, link)]
        if not chosen:
            raise CommandError(f"{arguments.owner} has no links: dkron link list shows the owners", ExitCode.NOT_FOUND)
    transferred = [context.client.take_link(job, id) for job, id in chosen]
    context.output.print_result(transferred, "\n".join(map(_describe_transfer, transferred)))


def _is_owned_by(name: str, link: Link) -> bool:
    return (link.get("owner") or link["created_by"]) == name


def _describe_transfer(link: Link) -> str:
    fault = f", but {link['fault']}" if link["fault"] else ""
    return f"Link {link['id']} of job {link['job_name']} is yours{fault}."
