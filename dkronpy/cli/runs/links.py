"""`dkron link …`: signed links that run a job without a token."""

from __future__ import annotations

from argparse import Namespace
from datetime import datetime
from typing import TYPE_CHECKING

from dkronpy.cli.base.context import CommandError, Context, Exit
from dkronpy.cli.base.output import Column, Listing
from dkronpy.cli.base.parser import Subcommands, add_command, add_group, add_pairs
from dkronpy.cli.base.terminal import show_relative, show_time

if TYPE_CHECKING:
    from dkronpy.client import Link


def add_commands(commands: Subcommands) -> None:
    group = add_group(commands, "link", "manage signed links that run a job without a token")
    create = add_command(
        group,
        "create",
        create_link,
        "create a link that runs a job",
        more="Anyone with the link can run this job, with these parameters, until the link expires, is revoked, "
        "or your own access ends. The link is shown only once. A POST to it runs the job; in a browser it shows a "
        "button.",
        examples=["dkron link create deploy --valid-for 24h --once --param VERSION=1.2"],
    )
    create.add_argument("job", metavar="JOB")
    create.add_argument("--valid-for", metavar="DURATION", help="how long the link works (default: 7d)")
    create.add_argument("--once", action="store_true", help="allow only one use")
    add_pairs(create, "--param", "a parameter of the job", "NAME=VALUE")
    add_pairs(create, "--env", "an environment variable")
    create.add_argument("--type", metavar="TEXT", help="a type of your choice, which the runs can read")
    create.add_argument("--description", metavar="TEXT", help="the purpose of the runs")
    listing = add_command(group, "list", list_links, "list links, without their secrets")
    listing.add_argument("--job", metavar="JOB", default="", help="only links of this job")
    revoke = add_command(group, "revoke", revoke_link, "revoke a link")
    revoke.add_argument("job", metavar="JOB")
    revoke.add_argument("link", metavar="ID", help="the id that `dkron link list` shows")
    take = add_command(
        group,
        "take",
        take_links,
        "take links over, so that they outlast their owner",
        more="For administrators. The links then end with your own access. Their URLs stay the same, so whoever knows "
        "them can still use them.",
        examples=["dkron link take deploy 5c1f0e7a9b3d2c48", "dkron link take --owner anna"],
    )
    take.add_argument("job", metavar="JOB", nargs="?")
    take.add_argument("link", metavar="ID", nargs="?", help="the id that `dkron link list` shows")
    take.add_argument("--owner", metavar="NAME", help="all links of this token or person, or those of JOB")


def _build_listing(now: datetime) -> Listing:
    return Listing(
        (
            Column("JOB", "job_name", whole=True),
            Column("ID", "id", whole=True),
            Column("EXPIRES", lambda link: show_relative(link["expires_at"], now)),
            Column("ONCE", lambda link: "yes" if link["once"] else "no", rank=3),
            Column("USES", lambda link: str(link["uses"]), rank=2, right=True),
            Column("OWNER", lambda link: link.get("owner") or "", rank=1),
            Column("BY", "created_by", rank=4),
            Column("FAULT", lambda link: link["fault"] or "", rank=1, least=20),
            Column("DESCRIPTION", "description", rank=5),
        ),
        (
            *("job_name", "id", "expires_at", "once", "uses", "used_at", "created_at", "created_by", "fault"),
            *("description", "owner"),
        ),
    )


def create_link(context: Context, arguments: Namespace) -> None:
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
    context.note(f"dkron: link {created['id']} works until {show_time(created['expires_at'])} and is not shown again")
    context.output.done({**created, "url": url}, url)


def list_links(context: Context, arguments: Namespace) -> None:
    context.output.rows(context.client.links(arguments.job), _build_listing(context.now), "No links.")


def revoke_link(context: Context, arguments: Namespace) -> None:
    revoked = context.client.revoke_link(arguments.job, arguments.link)
    context.output.done(revoked, f"Revoked link {arguments.link} of job {arguments.job}.")


def take_links(context: Context, arguments: Namespace) -> None:
    if (arguments.link is None) == (arguments.owner is None):
        raise CommandError("write either JOB and ID, or --owner NAME", Exit.USAGE)
    if arguments.owner is None:
        chosen = [(arguments.job, arguments.link)]
    else:
        links = context.client.links(arguments.job or "")
        chosen = [(link["job_name"], link["id"]) for link in links if _is_owned_by(arguments.owner, link)]
        if not chosen:
            raise CommandError(f"{arguments.owner} has no links: dkron link list shows the owners", Exit.NOT_FOUND)
    transferred = [context.client.take_link(job, id) for job, id in chosen]
    context.output.done(transferred, "\n".join(map(_describe_transfer, transferred)))


def _is_owned_by(name: str, link: Link) -> bool:
    return (link.get("owner") or link["created_by"]) == name


def _describe_transfer(link: Link) -> str:
    fault = f", but {link['fault']}" if link["fault"] else ""
    return f"Took over link {link['id']} of job {link['job_name']}{fault}."
