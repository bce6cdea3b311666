"""Implements `dkron channel`. A channel is a destination for notifications, such as a mailbox or a Slack room.

Each kind of channel declares its inputs, from which the options of `dkron channel set` are generated. The first input
of a kind is the destination, such as `--slack URL`, and selects that kind."""

import re
import sys
from argparse import ArgumentParser, ArgumentTypeError, BooleanOptionalAction, Namespace, _ActionsContainer
from collections.abc import Callable, Iterator
from typing import TYPE_CHECKING, Any, Final

from dkronpy.client import NotFound, Unavailable
from dkronpy.console.context import CommandContext, CommandError, ExitCode, UsageError
from dkronpy.console.files import display_name, read_input_file, refuse_unread_files
from dkronpy.console.output import Column, Detail, Listing, OutputFormat, format_pairs
from dkronpy.console.parser import (
    CommandParser,
    add_count,
    add_escalation_options,
    add_pairs,
    add_repeatable,
    parse_count,
    parse_pair,
)
from dkronpy.console.terminal import format_blackout, format_escalation, format_time
from dkronpy.console.trash import warn_of_deleted_users
from dkronpy.features.alerts.commands.silences import add_silence_commands
from dkronpy.features.alerts.model.channel_kinds import CHANNEL_KINDS

if TYPE_CHECKING:
    from dkronpy.client import Channel
    from dkronpy.features.alerts.model.channel_kinds import ChannelInput

_INPUTS_BY_FIELD: Final = {input.path: (name, input) for name, kind in CHANNEL_KINDS.items() for input in kind.inputs}
"""The inputs of all kinds of channels, each with the name of its kind, by the dotted path of the field that it sets."""
_COMMON_FIELDS: Final = ("description", "default", "cluster", "receives", "quiet", "limit")
"""The fields that every kind of channel has. Each is set by the option of the same name."""
_PARSING_BY_INPUT_TYPE: Final[dict[str, tuple[str, dict[str, Any]]]] = {
    "number": ("", {"type": parse_count}),
    "items": ("repeatable", {"action": "append"}),
    "lines": ("may be @FILE", {}),
    "pairs": ("replaces all current values; @FILE reads one per line; repeatable", {"action": "append"}),
    "options": ("secret values may be @FILE or -; repeatable", {"action": "append", "type": parse_pair}),
}
"""For each type of input: a remark for the option's help, and further arguments for `add_argument`."""
_INPUT_FORMATTERS: Final[dict[str, Callable[[Any], str]]] = {
    "items": ", ".join,
    "pairs": format_pairs,
    "options": format_pairs,
}
_RECEIVES_LABELS: Final = {"urgent": "urgent jobs and alarms", "all": "all jobs and the cluster"}
_RULE_FIELDS: Final = {"job": "jobs", "tag": "tags", "metadata": "metadata", "group": "groups", "owner": "owner"}
"""Maps options to the fields of a rule, which selects the jobs that a channel is notified about."""
_CLEARABLE_FIELDS: Final[dict[str, tuple[str, Any]]] = {
    "rules": ("rules", []),
    "receives": ("receives", None),
    "quiet": ("quiet", []),
    "escalate": ("escalate", None),
    **{
        input.path.rpartition(".")[2]: (input.path, {} if input.type == "pairs" else "")
        for kind in CHANNEL_KINDS.values()
        for input in kind.inputs[1:]
        if input.secret
    },
}
"""For each choice of --clear: the path of the field, and its empty value."""
_EXPLICIT_DEFAULT_KINDS: Final = ("mail", "webhook", "apprise", "notifier")
"""A cluster's first channel becomes a default channel, except for these kinds: older scripts rely on that."""
_QUIET_PATTERN: Final = re.compile(r"(?:([A-Za-z,-]+) +)?(\d\d?):(\d\d) *[-–] *(\d\d?):(\d\d)(?: +([A-Za-z][\w+/-]*))?")
_MINUTES_PER_DAY: Final = 24 * 60
_HELP_DETAILS: Final = """\
A new channel needs one of the options under "where to". Options that are not
given stay as they are. The cluster's first channel becomes a default channel,
unless you select its jobs or use --mail, --webhook, --apprise or --notifier.

Nobody can read secret values back. To keep them out of the shell's history,
write @FILE to read a value from a file, or - to read it from standard input. A
password that begins with @ must be passed in one of these ways.

--job, --tag, --metadata, --group and --owner select jobs. The channel is
notified about jobs that meet all conditions. For several such rules, use
`dkron apply`. Jobs can also name their channels themselves, in notify."""


def add_commands(commands: CommandParser) -> None:
    group = commands.add_group("channel", "manage notification channels, such as Slack or email")
    group.add_command("list", list_channels, "list the channels")
    show = group.add_command("show", show_channel, "show a channel without its secrets")
    change = group.add_command("set", set_channel, "create or change a channel")
    change.details = _HELP_DETAILS
    change.examples = [
        "dkron channel set ops --slack @slack.url --default",
        "dkron channel set pager --pagerduty @pagerduty.key --receives urgent",
        "dkron channel set ops --quiet '22:00-07:00 Europe/Berlin' --escalate-to boss",
        "dkron channel set dba --mail dba@example.com --host smtp.example.com --job 'db-*'",
        "dkron channel set dba --username dkron --password @smtp.password",
    ]
    change.usage = "%(prog)s CHANNEL [WHERE TO] [OPTIONS]"
    _add_set_options(change)
    delete = group.add_command("delete", delete_channel, "delete a channel that no job or other channel uses")
    test = group.add_command("test", test_channel, "send a test message to a channel")
    for command in (show, change, delete, test):
        command.add_argument("channel", metavar="CHANNEL")
    add_silence_commands(group, "channel")


def _add_set_options(change: ArgumentParser) -> None:
    targets = change.add_argument_group("where to").add_mutually_exclusive_group()
    for kind in CHANNEL_KINDS.values():
        _add_input(targets, kind.inputs[0], kind.notice)
        group = change.add_argument_group(f"with {kind.inputs[0].flag}")
        for input in kind.inputs[1:]:
            _add_input(group, input)
    jobs = change.add_argument_group("which jobs")
    jobs.add_argument(
        "--receives", choices=[*_RECEIVES_LABELS], help="receive these jobs and alarms even if they have other channels"
    )
    jobs.add_argument(
        "--default", action=BooleanOptionalAction, help="receive cluster alarms, and jobs that have no other channel"
    )
    jobs.add_argument("--cluster", action=BooleanOptionalAction, help="receive cluster alarms")
    add_repeatable(jobs, "--job", "JOB", "jobs with this name; * is a wildcard")
    add_pairs(jobs, "--tag", "jobs with this tag")
    add_pairs(jobs, "--metadata", "jobs with this metadata")
    add_repeatable(jobs, "--group", "GROUP", "jobs of this concurrency group")
    jobs.add_argument("--owner", metavar="OWNER", help="jobs of this owner")
    timing = change.add_argument_group("when")
    add_repeatable(
        timing,
        "--quiet",
        "[DAYS] FROM-TO [ZONE]",
        "quiet hours, when non-urgent messages wait for a digest, such as 22:00-07:00 or 'Sat,Sun 00:00-24:00 "
        "Asia/Tokyo' (default zone: the cluster's)",
        type=parse_quiet_time,
    )
    add_count(timing, "--limit", "NUMBER", "the maximum number of non-urgent messages per hour and job owner")
    add_escalation_options(timing)
    change.add_argument("--description", metavar="TEXT", help="what the channel is for")
    add_repeatable(change, "--clear", None, "empty this field", default=[], choices=[*_CLEARABLE_FIELDS])


def _add_input(group: _ActionsContainer, input: ChannelInput, notice: str = "") -> None:
    remark, parsing = _PARSING_BY_INPUT_TYPE.get(input.type, ("", {}))
    default = input.default and f"default: {input.default}"
    help = "; ".join(filter(None, (input.help, default, "secret" if input.secret else "", remark, notice)))
    choices = [*input.choices] or None
    group.add_argument(input.flag, dest=input.path, metavar=input.metavar, choices=choices, help=help, **parsing)


def parse_quiet_time(text: str) -> dict[str, str]:
    """Convert a period such as `Mon-Fri 22:00-07:00 Europe/Berlin` to a cron schedule with a duration."""
    if match := _QUIET_PATTERN.fullmatch(re.sub(r", +", ",", text.strip())):
        days, *times, zone = match.groups()
        start_hour, start_minute, end_hour, end_minute = map(int, times)
        end = end_hour * 60 + end_minute
        if start_hour < 24 and start_minute < 60 and end_minute < 60 and end <= _MINUTES_PER_DAY:
            # The period may pass midnight. If it ends when it starts, it lasts a whole day.
            minutes = (end - start_hour * 60 - start_minute) % _MINUTES_PER_DAY or _MINUTES_PER_DAY
            blackout = {"schedule": f"{start_minute} {start_hour} * * {days or '*'}", "duration": f"{minutes}m"}
            return blackout | ({"timezone": zone} if zone else {})
    raise ArgumentTypeError(f"{text!r} is not a time of day: write 22:00-07:00 or 'Sat,Sun 00:00-24:00 Europe/Berlin'")


_LISTING = Listing(
    Column("NAME", "name", keep_whole=True),
    Column("TYPE", "type"),
    Column("TARGET", "target"),
    Column("MESSAGES ABOUT", lambda channel: _describe_subscriptions(channel)),
    Column("FAULT", lambda channel: "can't send" if channel["fault"] else "", drop_rank=1, style="red"),
    Column("DESCRIPTION", "description", drop_rank=2),
    Column("QUIET", lambda channel: ", ".join(map(format_blackout, channel["quiet"])), drop_rank=3),
    Column("ESCALATES", lambda channel: format_escalation(channel.get("escalate")), drop_rank=4),
    keys="name type target default cluster rules quiet limit fault description unused",
)


def list_channels(context: CommandContext, _arguments: Namespace) -> None:
    channels = context.client.channels()
    empty = "No channels. Create one: dkron channel set ops --slack URL --default (--help has mail and other services)"
    context.output.print_rows(channels, _LISTING, empty)
    for channel in channels:
        _print_warnings(context, channel)


def _print_warnings(context: CommandContext, channel: Channel) -> None:
    if unused := channel.get("unused"):
        context.note(f"dkron: channel {channel['name']} is not used: {unused}")
    if notice := _get_kind_notice(channel):
        context.note(f"dkron: channel {channel['name']}: {notice}")


def _get_kind_notice(channel: Channel) -> str:
    """Return the general warning about the channel's service, if any. For Apprise, the URL scheme names the service."""
    kind = CHANNEL_KINDS.get(channel["target"].removesuffix("://") if channel["type"] == "apprise" else channel["type"])
    return "" if kind is None else kind.notice


def show_channel(context: CommandContext, arguments: Namespace) -> None:
    channel = context.client.channel(arguments.channel)
    context.output.print_details(
        channel,
        Detail("Channel", channel["name"]),
        Detail("Description", channel["description"]),
        Detail("Type", channel["type"]),
        Detail("Target", channel["target"]),
        *_describe_inputs(channel),
        Detail("Secrets", ", ".join(channel["secrets"])),
        Detail("Messages about", _describe_subscriptions(channel, "\n")),
        Detail("Quiet", "\n".join(format_blackout(blackout) for blackout in channel["quiet"])),
        Detail("Limit", f"{channel['limit']} messages an hour for each owner"),
        Detail("Escalates", format_escalation(channel.get("escalate"))),
        Detail("Changed", f"{format_time(channel['updated_at'])} by {channel['updated_by']}"),
        Detail("Fault", channel["fault"], "red"),
        Detail("Not used", channel.get("unused", ""), "yellow"),
        Detail("Notice", _get_kind_notice(channel), "yellow"),
    )
    if context.output.format is not OutputFormat.PRETTY:
        _print_warnings(context, channel)


def _describe_inputs(channel: Channel) -> Iterator[Detail]:
    """Yield the channel's settings except its destination and secrets; nothing if only the server knows its kind."""
    kind = CHANNEL_KINDS.get(channel["type"])
    for input in kind.inputs[1:] if kind else ():
        if not input.secret:
            value = input.value_in(channel)
            yield Detail(input.label, _INPUT_FORMATTERS.get(input.type, str)(value) if value else input.default)


def _describe_subscriptions(channel: Channel, separator: str = "; ") -> str:
    """Describe which jobs and cluster alarms the channel is notified about."""
    receives = channel.get("receives") or ""
    if receives == "all":
        return _RECEIVES_LABELS[receives]
    parts = [_RECEIVES_LABELS.get(receives), "all jobs without another channel" if channel["default"] else ""]
    parts += map(_describe_rule, channel["rules"])
    parts.append("the cluster" if channel["default"] or channel["cluster"] else "")
    return separator.join(filter(None, parts)) or ("nothing" if channel.get("unused") else "jobs that name it")


def _describe_rule(rule: dict[str, Any]) -> str:
    parts = [
        f"jobs {', '.join(rule['jobs'])}".rstrip(),
        f"with tags {format_pairs(rule['tags'])}" if rule["tags"] else "",
        f"with metadata {format_pairs(rule['metadata'])}" if rule["metadata"] else "",
        f"in group {' or '.join(rule['groups'])}" if rule["groups"] else "",
        f"of owner {rule['owner']}" if rule["owner"] else "",
    ]
    return " ".join(filter(None, parts))


def set_channel(context: CommandContext, arguments: Namespace) -> None:
    name = arguments.channel
    try:
        old, etag = context.client.read_channel(name)
    except NotFound:
        old, etag = None, ""
    new = _apply_options(context, {**(old or {})}, arguments)
    first = not old and _is_default_candidate(new) and not context.client.channels()
    saved = context.client.put_channel(name, new | {"default": True} if first else new, etag=etag, create=old is None)
    message = f"Channel {name} sends to {saved['target']}. Try it: dkron channel test {name}"
    if saved["fault"]:
        context.note(f"dkron: channel {name} can't send yet: {saved['fault']}")
        message = f"Channel {name} is saved."
    if first:
        role = "is also a default channel" if arguments.receives else "gets the alerts for all jobs and the cluster"
        message += f"\nAs the first channel, it {role}. --no-default ends that."
    context.output.print_result(saved, message)
    _print_warnings(context, saved)


def _is_default_candidate(channel: dict[str, Any]) -> bool:
    """Return whether a new channel should become the default channel if it is the cluster's first."""
    selects_jobs = channel.keys() & {"default", "cluster", "rules"} or channel.get("receives") == "urgent"
    return not selects_jobs and not any(channel.get(kind) for kind in _EXPLICIT_DEFAULT_KINDS)


def _apply_options(context: CommandContext, old: dict[str, Any], arguments: Namespace) -> dict[str, Any]:
    """Return a copy of the stored channel `old` with the changes that the options ask for. Raises CommandError."""
    options = vars(arguments)
    given = {path: options[path] for path in (*_INPUTS_BY_FIELD, *_COMMON_FIELDS) if options[path] is not None}
    cleared = dict(_CLEARABLE_FIELDS[choice] for choice in arguments.clear)
    kind = next((name for name, kind in CHANNEL_KINDS.items() if kind.inputs[0].path in given), old.get("type", ""))
    for path, (input_kind, input) in _INPUTS_BY_FIELD.items():
        if input_kind != kind and path in given | cleared:
            raise UsageError(f"{input.flag} is only for channels with {CHANNEL_KINDS[input_kind].inputs[0].flag}")
        if path in given and input.type == "options":
            given[path] = _merge_notifier_options(context, old, arguments)
        elif path in given:
            given[path] = _read_input(input, given[path])
    escalation = {"escalate.to": arguments.escalate_to, "escalate.after": arguments.escalate_after}
    given |= {path: value for path, value in escalation.items() if value is not None}
    if arguments.escalate_after and not (arguments.escalate_to or old.get("escalate")):
        raise UsageError("--escalate-after needs --escalate-to, which says who is notified")
    rule = {field: options[option] for option, field in _RULE_FIELDS.items() if options[option]}
    if rule:
        given["rules"] = [rule | {field: dict(rule[field]) for field in ("tags", "metadata") if field in rule}]

    new = {**old}
    if kind != old.get("type"):
        # The kind changes, so the settings of the previous kind must go.
        new = {field: value for field, value in old.items() if field not in _INPUTS_BY_FIELD}
        new |= dict.fromkeys(CHANNEL_KINDS)
    for path, value in (given | cleared).items():
        outer, _, field = path.partition(".")
        new[outer] = {**(new.get(outer) or {}), field: value} if field else value
    return new


def _merge_notifier_options(context: CommandContext, old: dict[str, Any], arguments: Namespace) -> dict[str, str]:
    """Return the options of the channel's notifier plug-in, updated from the command line. Raises CommandError."""
    name = arguments.notifier or old.get("notifier", "")
    known = {notifier["name"]: notifier["options"] for notifier in context.client.notifiers()}
    secrets = {option["name"] for option in known.get(name, ()) if option["type"] == "secret"}
    given = {key: _read_secret(text, key) if key in secrets else text for key, text in arguments.notifier_config}
    refuse_unread_files(option=[pair for pair in given.items() if pair[0] not in secrets])
    return {**old["notifier_config"], **given} if old.get("notifier") == name else given


def _read_input(input: ChannelInput, value: Any) -> Any:
    """Return the value of an option, which may have to be read from a file or standard input. Raises CommandError."""
    if input.type == "pairs":
        return _read_pairs(input, value)
    if input.secret:
        return _read_secret(value, "URL").strip() if input.type == "url" else _read_secret(value, input.label.lower())
    return read_input_file(value[1:]) if input.type == "lines" and value.startswith("@") else value


def _read_secret(text: str, label: str) -> str:
    """Read a secret of one line, given as the text itself, `@FILE`, or `-` for standard input. Raises CommandError."""
    first, *more = _read_secret_lines(text, label)
    if more:
        name = display_name(text.removeprefix("@"))
        raise UsageError(f"{name} has several lines: it must contain only the {label}")
    return first


def _read_secret_lines(text: str, label: str) -> list[str]:
    """Return the non-empty lines of a secret. Raises CommandError if it is unreadable or empty."""
    if text == "-" and sys.stdin.isatty():
        from getpass import getpass

        return [getpass(f"{label}: ")]
    if text != "-" and text[:1] != "@":
        return [text]
    name = text.removeprefix("@")
    lines = [line for line in read_input_file(name).split("\n") if line.strip()]
    if not lines:
        raise UsageError(f"{display_name(name)} is empty: it must contain the {label}")
    return lines


def _read_pairs(input: ChannelInput, given: list[str]) -> dict[str, str]:
    values: dict[str, str] = {}
    for text in given:
        for line in "\n".join(_read_secret_lines(text, input.label.lower())).splitlines():
            name, colon, value = line.partition(":")
            if not colon:
                raise UsageError(f"{input.flag}: {name[:40]!r} has no colon: write 'NAME: VALUE'")
            values[name.strip()] = value.strip()
    return values


def delete_channel(context: CommandContext, arguments: Namespace) -> None:
    deleted = context.client.delete_channel(arguments.channel)
    context.output.print_result(deleted, f"Deleted channel {arguments.channel}.")
    warn_of_deleted_users(context, "channel", arguments.channel)


def test_channel(context: CommandContext, arguments: Namespace) -> None:
    try:
        channel = context.client.test_channel(arguments.channel)
    except Unavailable as error:
        # 502 means that the server couldn't deliver the message, so the exit code must not say that the server is down.
        if error.status != 502:
            raise
        raise CommandError(str(error), ExitCode.FAILED) from error
    context.output.print_result(channel, f"Sent a test message to {channel['target']}.")
