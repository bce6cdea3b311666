"""`dkron channel …`: where notifications go."""

from __future__ import annotations

import re
import sys
from argparse import ArgumentTypeError, BooleanOptionalAction
from typing import TYPE_CHECKING, Any, Final

from dkronpy.cli.context import CommandError, Exit
from dkronpy.cli.files import display_name, read_argument
from dkronpy.cli.output import Column, Field, Listing, pairs
from dkronpy.cli.parser import add_command, add_group, add_pairs, count
from dkronpy.cli.terminal import show_blackout, show_time
from dkronpy.client import NotFound, Unavailable

if TYPE_CHECKING:
    from argparse import ArgumentParser, Namespace

    from dkronpy.cli.context import Context
    from dkronpy.cli.parser import Subcommands
    from dkronpy.client import Channel

_KINDS: Final = {"mail": "mail.to", "webhook": "webhook.url", "apprise": "apprise", "notifier": "notifier"}
"""The kinds of channels, and the field that each must have."""
_FIELDS: Final = (
    *_KINDS.values(),
    *("mail.host", "mail.port", "mail.encryption", "mail.username", "mail.password", "mail.sender"),
    *("webhook.method", "webhook.headers", "webhook.body"),
    *("notifier_config", "description", "default", "cluster", "quiet", "limit"),
)
"""The fields that options set. Each option stores its value under the name of its field."""
_SECRETS: Final = {"mail.password": "password", "webhook.url": "URL", "apprise": "URL"}
_RULE: Final = {"job": "jobs", "tag": "tags", "metadata": "metadata", "group": "groups", "owner": "owner"}
"""Options that make up a rule, and its fields."""
_EMPTY: Final[dict[str, tuple[str, Any]]] = {
    "rules": ("rules", []),
    "quiet": ("quiet", []),
    "password": ("mail.password", ""),
    "headers": ("webhook.headers", {}),
}
"""The choices of --clear."""
_QUIET: Final = re.compile(r"(?:([A-Za-z,-]+) +)?(\d\d?):(\d\d) *[-–] *(\d\d?):(\d\d)(?: +([A-Za-z][\w+/-]*))?")
_MORE: Final = """\
A new channel needs --mail, --webhook, --apprise or --notifier. Options that are
not given stay as they are.

The values of --webhook, --apprise, --password and --header are secrets, and so
are some options of notifiers: nobody can read them back. To keep them out of the shell's history, write @FILE to read
a value from a file, or - to read it from standard input. A password that begins
with @ must come from one of these.

--job, --tag, --metadata, --group and --owner select jobs. Those that meet all
of these conditions are reported to the channel. For several such rules, use
`dkron apply`. Jobs can also name their channels themselves, in notify."""


def add_commands(commands: Subcommands) -> None:
    group = add_group(commands, "channel", "manage channels: where notifications go")
    add_command(group, "list", list_channels, "list the channels")
    show = add_command(group, "show", show_channel, "show a channel without its secrets")
    change = add_command(
        group,
        "set",
        set_channel,
        "create or change a channel",
        more=_MORE,
        examples=[
            "dkron channel set ops --mail ops@example.com --default",
            "dkron channel set ops --host smtp.example.com --username dkron --password @smtp.password",
            "dkron channel set chat --apprise - --job 'db-*' --quiet '22:00-07:00 Europe/Berlin' < chat.url",
        ],
    )
    _add_fields(change)
    delete = add_command(group, "delete", delete_channel, "delete a channel that no job names")
    test = add_command(group, "test", test_channel, "send a test message to a channel")
    for command in (show, change, delete, test):
        command.add_argument("channel", metavar="CHANNEL")


def _add_fields(change: ArgumentParser) -> None:
    kinds = change.add_argument_group("where to").add_mutually_exclusive_group()
    kinds.add_argument(
        "--mail", dest="mail.to", action="append", metavar="ADDRESS", help="mail to this address; repeatable"
    )
    kinds.add_argument("--webhook", dest="webhook.url", metavar="URL", help="an HTTP request to this URL")
    kinds.add_argument("--apprise", metavar="URL", help="a service that Apprise knows, by its URL")
    kinds.add_argument("--notifier", metavar="NAME", help="a notifier of a package that all servers have")
    notifier = change.add_argument_group("notifier of a package", "A new --notifier needs all its options.")
    add_pairs(notifier, "--option", "an option; that of a secret may be @FILE or -", "NAME=VALUE")
    mail = change.add_argument_group("mail", "Without --host, the mail server of the servers' settings sends it.")
    mail.add_argument("--host", dest="mail.host", metavar="HOST", help="the mail server")
    mail.add_argument("--port", dest="mail.port", type=count, metavar="PORT")
    mail.add_argument("--encryption", dest="mail.encryption", choices=["auto", "starttls", "tls", "none"])
    mail.add_argument("--username", dest="mail.username", metavar="NAME")
    mail.add_argument("--password", dest="mail.password", metavar="PASSWORD")
    mail.add_argument("--sender", dest="mail.sender", metavar="ADDRESS")
    webhook = change.add_argument_group("web hook")
    webhook.add_argument("--method", dest="webhook.method", metavar="METHOD", help="default: POST")
    webhook.add_argument(
        "--header",
        dest="webhook.headers",
        action="append",
        metavar="'NAME: VALUE'",
        help="replaces all headers; @FILE has one a line; repeatable",
    )
    webhook.add_argument(
        "--body", dest="webhook.body", metavar="TEMPLATE", help="default: a JSON object with everything; or @FILE"
    )
    jobs = change.add_argument_group("which jobs")
    jobs.add_argument(
        "--default",
        action=BooleanOptionalAction,
        help="the cluster, and jobs that have no other channel",
    )
    jobs.add_argument("--cluster", action=BooleanOptionalAction, help="faults of the cluster")
    jobs.add_argument("--job", action="append", metavar="JOB", help="this job; * stands for any text; repeatable")
    add_pairs(jobs, "--tag", "jobs with this tag")
    add_pairs(jobs, "--metadata", "jobs with this metadata")
    jobs.add_argument("--group", action="append", metavar="GROUP", help="jobs of this concurrency group; repeatable")
    jobs.add_argument("--owner", metavar="OWNER", help="jobs of this owner")
    rest = change.add_argument_group("when")
    rest.add_argument(
        "--quiet",
        type=quiet_time,
        action="append",
        metavar="[DAYS] FROM-TO [ZONE]",
        help="when messages wait, such as 22:00-07:00 or 'Sat,Sun 00:00-24:00'; repeatable",
    )
    rest.add_argument("--limit", type=count, metavar="NUMBER", help="the most messages in an hour")
    change.add_argument("--description", metavar="TEXT")
    change.add_argument("--clear", action="append", default=[], choices=[*_EMPTY], help="repeatable")


def quiet_time(text: str) -> dict[str, str]:
    """Return the blackout for a time of day, such as `Mon-Fri 22:00-07:00 Europe/Berlin`."""
    match = _QUIET.fullmatch(re.sub(r", +", ",", text.strip()))
    start, end = (int(match[2]) * 60 + int(match[3]), int(match[4]) * 60 + int(match[5])) if match else (1440, 0)
    if match is None or start >= 1440 or end > 1440 or int(match[3]) > 59 or int(match[5]) > 59:
        raise ArgumentTypeError(
            f"{text!r} is not a time of day: write 22:00-07:00 or 'Sat,Sun 00:00-24:00 Europe/Berlin'"
        )
    minutes = (end - start) % 1440 or 1440
    blackout = {"schedule": f"{int(match[3])} {int(match[2])} * * {match[1] or '*'}", "duration": f"{minutes}m"}
    return blackout | ({"timezone": match[6]} if match[6] else {})


_LISTING = Listing(
    (
        Column("NAME", lambda channel: channel["name"], whole=True),
        Column("TYPE", lambda channel: channel["type"]),
        Column("TARGET", lambda channel: channel["target"]),
        Column("MESSAGES ABOUT", lambda channel: _subjects(channel)),
        Column("FAULT", lambda channel: "can't send" if channel["fault"] else "", rank=1, style="red"),
        Column("DESCRIPTION", lambda channel: channel["description"], rank=2),
    ),
    ("name", "type", "target", "default", "cluster", "rules", "quiet", "limit", "fault", "description"),
)


def list_channels(context: Context, _arguments: Namespace) -> Exit:
    empty = "No channels. Create one: dkron channel set ops --mail ops@example.com --default"
    context.output.rows(context.client.channels(), _LISTING, empty)
    return Exit.OK


def show_channel(context: Context, arguments: Namespace) -> Exit:
    channel = context.client.channel(arguments.channel)
    mail, webhook = channel["mail"] or {}, channel["webhook"] or {}
    login = f" as {mail['username']}" if mail.get("username") else ""
    port = f":{mail['port']}" if mail.get("port") else ""
    server = f"{mail['host']}{port}{login}" if mail.get("host") else ""
    context.output.fields(
        channel,
        [
            Field("Channel", channel["name"]),
            Field("Description", channel["description"]),
            Field("Type", channel["type"]),
            Field("Target", channel["target"]),
            Field("Mail server", server or ("of the servers' settings" if mail else "")),
            Field("Sender", mail.get("sender", "")),
            Field("Options", pairs(channel.get("notifier_config") or {})),
            Field("Method", webhook.get("method", "")),
            Field("Body", webhook.get("body", "")),
            Field("Secrets", ", ".join(channel["secrets"])),
            Field("Messages about", _subjects(channel, "\n")),
            Field("Quiet", "\n".join(show_blackout(blackout) for blackout in channel["quiet"])),
            Field("Limit", f"{channel['limit']} messages an hour"),
            Field("Changed", f"{show_time(channel['updated_at'])} by {channel['updated_by']}"),
            Field("Fault", channel["fault"], "red"),
        ],
    )
    return Exit.OK


def _subjects(channel: Channel, separator: str = "; ") -> str:
    """Return what is reported to the channel."""
    parts = ["all jobs without another channel" if channel["default"] else "", *map(_rule, channel["rules"])]
    parts.append("the cluster" if channel["default"] or channel["cluster"] else "")
    return separator.join(filter(None, parts)) or "jobs that name it"


def _rule(rule: dict[str, Any]) -> str:
    parts = [
        f"jobs {', '.join(rule['jobs'])}".rstrip(),
        f"with tags {pairs(rule['tags'])}" if rule["tags"] else "",
        f"with metadata {pairs(rule['metadata'])}" if rule["metadata"] else "",
        f"in group {' or '.join(rule['groups'])}" if rule["groups"] else "",
        f"of owner {rule['owner']}" if rule["owner"] else "",
    ]
    return " ".join(filter(None, parts))


def set_channel(context: Context, arguments: Namespace) -> Exit:
    name = arguments.channel
    try:
        old: dict[str, Any] = {**context.client.channel(name)}
    except NotFound:
        old = {}
    arguments.notifier_config = _options(context, old, arguments) if arguments.option else None
    new = _changed(old, arguments)
    found = context.client.put_channel(name, new)
    if found["fault"]:
        context.note(f"dkron: channel {name} can't send yet: {found['fault']}")
        context.output.done(found, f"Saved channel {name}.")
    else:
        context.output.done(found, f"Channel {name} sends to {found['target']}. Try it: dkron channel test {name}")
    return Exit.OK


def _options(context: Context, old: dict[str, Any], arguments: Namespace) -> dict[str, str]:
    """Return the options of the channel's notifier with those that are given. Raises CommandError."""
    name = arguments.notifier or old.get("notifier")
    if not name:
        raise CommandError("--option is only for channels with --notifier", Exit.USAGE)
    known = {notifier["name"]: notifier["options"] for notifier in context.client.notifiers()}
    secrets = {option["name"] for option in known.get(name, ()) if option["type"] == "secret"}
    given = {option: secret(text, option) if option in secrets else text for option, text in arguments.option}
    return {**old["notifier_config"], **given} if old.get("notifier") == name else given


def _changed(old: dict[str, Any], arguments: Namespace) -> dict[str, Any]:
    """Return the channel with the given options. Raises CommandError."""
    given = {path: value for path in _FIELDS if (value := getattr(arguments, path)) is not None}
    for path, what in _SECRETS.items():
        if path in given:
            given[path] = secret(given[path], what)
    if "webhook.headers" in given:
        given["webhook.headers"] = _headers(given["webhook.headers"])
    if given.get("webhook.body", "").startswith("@"):
        given["webhook.body"] = read_argument(given["webhook.body"][1:])
    rule = {field: value for option, field in _RULE.items() if (value := getattr(arguments, option))}
    if rule:
        given["rules"] = [
            {field: dict(value) if field in ("tags", "metadata") else value for field, value in rule.items()}
        ]
    given |= {path: empty for field in arguments.clear for path, empty in [_EMPTY[field]]}

    new = {**old}
    kind = next((kind for kind, path in _KINDS.items() if path in given), old.get("type", ""))
    if kind != old.get("type"):
        new |= dict.fromkeys(_KINDS)
        new.pop("notifier_config", None)
    for path, value in given.items():
        outer, _, field = path.partition(".")
        if field and outer != kind:
            option = "header" if field == "headers" else field
            raise CommandError(f"--{option} is only for channels with --{outer}", Exit.USAGE)
        new[outer] = {**(new.get(outer) or {}), field: value} if field else value
    return new


def secret(text: str, what: str) -> str:
    """Return the value of an option that is a secret: the text itself, `@FILE`, or `-` for standard input. Raises
    CommandError."""
    first, *more = _secret_lines(text, what)
    if more:
        name = display_name(text.removeprefix("@"))
        raise CommandError(f"{name} has several lines: it must contain only the {what}", Exit.USAGE)
    return first.strip() if what == "URL" else first


def _secret_lines(text: str, what: str) -> list[str]:
    """Return the lines of a secret value that are not empty. Raises CommandError, also if there are none."""
    if text == "-" and sys.stdin.isatty():
        from getpass import getpass

        return [getpass(f"{what}: ")]
    if text != "-" and text[:1] != "@":
        return [text]
    name = text.removeprefix("@")
    found = [line for line in read_argument(name).split("\n") if line.strip()]
    if not found:
        raise CommandError(f"{display_name(name)} is empty: it must contain the {what}", Exit.USAGE)
    return found


def _headers(given: list[str]) -> dict[str, str]:
    headers: dict[str, str] = {}
    for text in given:
        for line in "\n".join(_secret_lines(text, "header")).splitlines():
            name, colon, value = line.partition(":")
            if not colon:
                raise CommandError(f"--header: {name[:40]!r} has no colon: write 'NAME: VALUE'", Exit.USAGE)
            headers[name.strip()] = value.strip()
    return headers


def delete_channel(context: Context, arguments: Namespace) -> Exit:
    context.output.done(context.client.delete_channel(arguments.channel), f"Deleted channel {arguments.channel}.")
    return Exit.OK


def test_channel(context: Context, arguments: Namespace) -> Exit:
    name = arguments.channel
    try:
        found = context.client.test_channel(name)
    except Unavailable as error:
        if error.status != 502:
            raise
        raise CommandError(str(error), Exit.FAILED) from error
    context.output.done(found, f"Sent a test message to {found['target']}.")
    return Exit.OK
