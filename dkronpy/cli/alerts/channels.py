"""`dkron channel …`: where notifications go."""

from __future__ import annotations

import re
import sys
from argparse import ArgumentTypeError, BooleanOptionalAction
from typing import TYPE_CHECKING, Any, Final

from dkronpy.cli.alerts.silences import add_silencing
from dkronpy.cli.base.context import CommandError, Exit
from dkronpy.cli.base.files import display_name, read_argument
from dkronpy.cli.base.output import Column, Field, Format, Listing, pairs
from dkronpy.cli.base.parser import add_command, add_escalation, add_group, add_pairs, count, pair
from dkronpy.cli.base.terminal import show_blackout, show_escalation, show_time
from dkronpy.client import NotFound, Unavailable
from dkronpy.features.alerts.model.channel_kinds import KINDS

if TYPE_CHECKING:
    from argparse import ArgumentParser, Namespace, _ActionsContainer
    from collections.abc import Callable, Iterator

    from dkronpy.cli.base.context import Context
    from dkronpy.cli.base.parser import Subcommands
    from dkronpy.client import Channel
    from dkronpy.features.alerts.model.channel_kinds import ChannelInput

_INPUTS: Final = {entered.path: (name, entered) for name, kind in KINDS.items() for entered in kind.inputs}
"""What users enter for any kind, with the name of that kind, by field."""
_COMMON: Final = ("description", "default", "cluster", "receives", "quiet", "limit")
"""The other fields that options set. Each option stores its value under the name of its field."""
_TYPES: Final[dict[str, tuple[str, dict[str, Any]]]] = {
    "number": ("", {"type": count}),
    "items": ("repeatable", {"action": "append"}),
    "lines": ("may be @FILE", {}),
    "pairs": ("replaces all others; @FILE has one a line; repeatable", {"action": "append"}),
    "options": ("a secret one may be @FILE or -; repeatable", {"action": "append", "type": pair}),
}
"""What the help says about the options for a type of input, and how they are parsed."""
_SHOWN: Final[dict[str, Callable[[Any], str]]] = {"items": ", ".join, "pairs": pairs, "options": pairs}
_RECEIVES: Final = {"urgent": "urgent jobs and alarms", "all": "all jobs and the cluster"}
_RULE: Final = {"job": "jobs", "tag": "tags", "metadata": "metadata", "group": "groups", "owner": "owner"}
"""Options that make up a rule, and its fields."""
_EMPTY: Final[dict[str, tuple[str, Any]]] = {
    "rules": ("rules", []),
    "receives": ("receives", None),
    "quiet": ("quiet", []),
    "escalate": ("escalate", None),
    **{
        entered.path.rpartition(".")[2]: (entered.path, {} if entered.type == "pairs" else "")
        for kind in KINDS.values()
        for entered in kind.inputs[1:]
        if entered.secret
    },
}
"""The choices of --clear."""
_NEVER_IMPLIED: Final = ("mail", "webhook", "apprise", "notifier")
"""A first channel of these kinds needs --default. Scripts for earlier releases rely on that."""
_QUIET: Final = re.compile(r"(?:([A-Za-z,-]+) +)?(\d\d?):(\d\d) *[-–] *(\d\d?):(\d\d)(?: +([A-Za-z][\w+/-]*))?")
_MORE: Final = """\
A new channel needs one of the options under "where to". Options that are not
given stay as they are. If the cluster's first channel is a service by name,
such as --slack, it is a default channel, unless you say which jobs it is for.

Nobody can read secret values back. To keep them out of the shell's history,
write @FILE to read a value from a file, or - to read it from standard input. A
password that begins with @ must come from one of these.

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
            "dkron channel set ops --slack @slack.url --default",
            "dkron channel set pager --pagerduty @pagerduty.key --receives urgent",
            "dkron channel set ops --quiet '22:00-07:00 Europe/Berlin' --escalate-to boss",
            "dkron channel set dba --mail dba@example.com --host smtp.example.com --job 'db-*'",
            "dkron channel set dba --username dkron --password @smtp.password",
        ],
    )
    change.usage = "%(prog)s CHANNEL [WHERE TO] [OPTIONS]"
    _add_fields(change)
    delete = add_command(group, "delete", delete_channel, "delete a channel that no job or other channel names")
    test = add_command(group, "test", test_channel, "send a test message to a channel")
    for command in (show, change, delete, test):
        command.add_argument("channel", metavar="CHANNEL")
    add_silencing(group, "channel")


def _add_fields(change: ArgumentParser) -> None:
    targets = change.add_argument_group("where to").add_mutually_exclusive_group()
    for kind in KINDS.values():
        _add_input(targets, kind.inputs[0], kind.notice)
        group = change.add_argument_group(f"with {kind.inputs[0].flag}")
        for entered in kind.inputs[1:]:
            _add_input(group, entered)
    jobs = change.add_argument_group("which jobs")
    jobs.add_argument(
        "--receives", choices=[*_RECEIVES], help="these jobs and alarms, also if they have other channels"
    )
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
        help="when all but urgent messages wait for a digest, such as 22:00-07:00 or 'Sat,Sun 00:00-24:00 Asia/Tokyo' "
        "(default zone: servers'); repeatable",
    )
    rest.add_argument(
        "--limit", type=count, metavar="NUMBER", help="the most messages in an hour for each owner, besides urgent ones"
    )
    add_escalation(rest)
    change.add_argument("--description", metavar="TEXT")
    change.add_argument("--clear", action="append", default=[], choices=[*_EMPTY], help="repeatable")


def _add_input(group: _ActionsContainer, entered: ChannelInput, notice: str = "") -> None:
    remark, parsing = _TYPES.get(entered.type, ("", {}))
    about = (
        entered.help,
        entered.default and f"default: {entered.default}",
        "secret" if entered.secret else "",
        remark,
        notice,
    )
    group.add_argument(
        entered.flag,
        dest=entered.path,
        metavar=entered.metavar,
        choices=[*entered.choices] or None,
        help="; ".join(filter(None, about)),
        **parsing,
    )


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
    (
        "name", "type", "target", "default", "cluster", "rules", "quiet", "limit", "fault", "description", "unused",
        "receives",
    ),
)  # fmt: skip


def list_channels(context: Context, _arguments: Namespace) -> Exit:
    channels = context.client.channels()
    empty = "No channels. Create one: dkron channel set ops --slack URL --default (--help has mail and other services)"
    context.output.rows(channels, _LISTING, empty)
    for channel in channels if context.output.form is Format.PRETTY else ():
        _warn(context, channel)
    return Exit.OK


def _warn(context: Context, channel: Channel) -> None:
    if unused := channel.get("unused"):
        context.note(f"dkron: channel {channel['name']} is not used: {unused}")
    if notice := _notice(channel):
        context.note(f"dkron: channel {channel['name']}: {notice}")


def _notice(channel: Channel) -> str:
    kind = KINDS.get(channel["target"].removesuffix("://") if channel["type"] == "apprise" else channel["type"])
    return "" if kind is None else kind.notice


def show_channel(context: Context, arguments: Namespace) -> Exit:
    channel = context.client.channel(arguments.channel)
    context.output.fields(
        channel,
        [
            Field("Channel", channel["name"]),
            Field("Description", channel["description"]),
            Field("Type", channel["type"]),
            Field("Target", channel["target"]),
            *_details(channel),
            Field("Secrets", ", ".join(channel["secrets"])),
            Field("Messages about", _subjects(channel, "\n")),
            Field("Quiet", "\n".join(show_blackout(blackout) for blackout in channel["quiet"])),
            Field("Limit", f"{channel['limit']} messages an hour for each owner"),
            Field("Escalates", show_escalation(channel.get("escalate"))),
            Field("Changed", f"{show_time(channel['updated_at'])} by {channel['updated_by']}"),
            Field("Fault", channel["fault"], "red"),
            Field("Not used", channel.get("unused", ""), "yellow"),
            Field("Notice", _notice(channel), "yellow"),
        ],
    )
    return Exit.OK


def _details(channel: Channel) -> Iterator[Field]:
    """Yield what a channel has besides its target and its secrets. A newer server may have kinds that are unknown."""
    kind = KINDS.get(channel["type"])
    for entered in kind.inputs[1:] if kind else ():
        if not entered.secret:
            value = entered.value_in(channel)
            yield Field(entered.label, _SHOWN.get(entered.type, str)(value) if value else entered.default)


def _subjects(channel: Channel, separator: str = "; ") -> str:
    """Return what is reported to the channel."""
    receives = channel.get("receives") or ""
    if receives == "all":
        return _RECEIVES[receives]
    parts = [_RECEIVES.get(receives), "all jobs without another channel" if channel["default"] else ""]
    parts += map(_rule, channel["rules"])
    parts.append("the cluster" if channel["default"] or channel["cluster"] else "")
    return separator.join(filter(None, parts)) or ("nothing" if channel.get("unused") else "jobs that name it")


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
    new = _changed(context, old, arguments)
    first = not old and _is_for_everything(new) and not context.client.channels()
    saved = context.client.put_channel(name, new | {"default": True} if first else new)
    said = f"Channel {name} sends to {saved['target']}. Try it: dkron channel test {name}"
    if saved["fault"]:
        context.note(f"dkron: channel {name} can't send yet: {saved['fault']}")
        said = f"Saved channel {name}."
    if first:
        role = "is also a default one" if arguments.receives else "is told about all jobs and the cluster"
        said += f"\nAs the first channel, it {role}. --no-default ends that."
    context.output.done(saved, said)
    _warn(context, saved)
    return Exit.OK


def _is_for_everything(channel: dict[str, Any]) -> bool:
    """Whether a new channel is meant as a default one, if there is no other."""
    selects = channel.keys() & {"default", "cluster", "rules"} or channel.get("receives") == "urgent"
    return not selects and not any(channel.get(kind) for kind in _NEVER_IMPLIED)


def _changed(context: Context, old: dict[str, Any], arguments: Namespace) -> dict[str, Any]:
    """Return the channel with the given options. Raises CommandError."""
    given = {path: value for path in (*_INPUTS, *_COMMON) if (value := getattr(arguments, path)) is not None}
    cleared = dict(_EMPTY[choice] for choice in arguments.clear)
    kind = next((name for name, kind in KINDS.items() if kind.inputs[0].path in given), old.get("type", ""))
    for path, (owner, entered) in _INPUTS.items():
        if owner != kind and path in given | cleared:
            raise CommandError(f"{entered.flag} is only for channels with {KINDS[owner].inputs[0].flag}", Exit.USAGE)
        if path in given:
            value = given[path]
            given[path] = _options(context, old, arguments) if entered.type == "options" else _read(entered, value)
    escalation = {"escalate.to": arguments.escalate_to, "escalate.after": arguments.escalate_after}
    given |= {path: value for path, value in escalation.items() if value is not None}
    if arguments.escalate_after and not (arguments.escalate_to or old.get("escalate")):
        raise CommandError("--escalate-after needs --escalate-to, which says who is told", Exit.USAGE)
    rule = {field: value for option, field in _RULE.items() if (value := getattr(arguments, option))}
    if rule:
        given["rules"] = [
            {field: dict(value) if field in ("tags", "metadata") else value for field, value in rule.items()}
        ]

    new = {**old}
    if kind != old.get("type"):
        new = {field: value for field, value in old.items() if field not in _INPUTS} | dict.fromkeys(KINDS)
    for path, value in (given | cleared).items():
        outer, _, field = path.partition(".")
        new[outer] = {**(new.get(outer) or {}), field: value} if field else value
    return new


def _options(context: Context, old: dict[str, Any], arguments: Namespace) -> dict[str, str]:
    """Return the options of the channel's notifier with those that are given. Raises CommandError."""
    name = arguments.notifier or old.get("notifier", "")
    known = {notifier["name"]: notifier["options"] for notifier in context.client.notifiers()}
    secrets = {option["name"] for option in known.get(name, ()) if option["type"] == "secret"}
    given = {option: _secret(text, option) if option in secrets else text for option, text in arguments.notifier_config}
    return {**old["notifier_config"], **given} if old.get("notifier") == name else given


def _read(entered: ChannelInput, value: Any) -> Any:
    """Return the value that an option stands for. Raises CommandError."""
    if entered.type == "pairs":
        return _pairs(entered, value)
    if entered.secret:
        return _secret(value, "URL").strip() if entered.type == "url" else _secret(value, entered.label.lower())
    return read_argument(value[1:]) if entered.type == "lines" and value.startswith("@") else value


def _secret(text: str, what: str) -> str:
    """Return the value of an option that is a secret: the text itself, `@FILE`, or `-` for standard input. Raises
    CommandError."""
    first, *more = _secret_lines(text, what)
    if more:
        name = display_name(text.removeprefix("@"))
        raise CommandError(f"{name} has several lines: it must contain only the {what}", Exit.USAGE)
    return first


def _secret_lines(text: str, what: str) -> list[str]:
    """Return the lines of a secret value that are not empty. Raises CommandError, also if there are none."""
    if text == "-" and sys.stdin.isatty():
        from getpass import getpass

        return [getpass(f"{what}: ")]
    if text != "-" and text[:1] != "@":
        return [text]
    name = text.removeprefix("@")
    lines = [line for line in read_argument(name).split("\n") if line.strip()]
    if not lines:
        raise CommandError(f"{display_name(name)} is empty: it must contain the {what}", Exit.USAGE)
    return lines


def _pairs(entered: ChannelInput, given: list[str]) -> dict[str, str]:
    values: dict[str, str] = {}
    for text in given:
        for line in "\n".join(_secret_lines(text, entered.label.lower())).splitlines():
            name, colon, value = line.partition(":")
            if not colon:
                raise CommandError(f"{entered.flag}: {name[:40]!r} has no colon: write 'NAME: VALUE'", Exit.USAGE)
            values[name.strip()] = value.strip()
    return values


def delete_channel(context: Context, arguments: Namespace) -> Exit:
    context.output.done(context.client.delete_channel(arguments.channel), f"Deleted channel {arguments.channel}.")
    return Exit.OK


def test_channel(context: Context, arguments: Namespace) -> Exit:
    name = arguments.channel
    try:
        channel = context.client.test_channel(name)
    except Unavailable as error:
        if error.status != 502:
            raise
        raise CommandError(str(error), Exit.FAILED) from error
    context.output.done(channel, f"Sent a test message to {channel['target']}.")
    return Exit.OK
