"""The output processor that sends a message about an execution to an incoming web hook of Slack."""

from __future__ import annotations

import msgspec

from dkronpy.core.options.processors import Slack
from dkronpy.features.alerts.messages.http import send
from dkronpy.features.alerts.messages.markup import for_slack, without_mentions
from dkronpy.features.reports.processors.result import Result, entry, message_about
from dkronpy.util.plain_text import one_line, plain


class Team(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """An entry of `dkron-processor-slack.yml`."""

    webhook_url: str
    bot_name: str = ""


async def send_to_slack(options: Slack, result: Result) -> None:
    """Raises DeliveryError and HistoryError."""
    team = await entry("slack", options.team, Team)
    message = await message_about(result)
    (section,) = message.sections
    lines = [f"*{label}:* {_escape(one_line(value))}" for label, value in section.facts]
    if section.output:
        output = _escape(plain(section.output)).replace("```", "'''")
        lines.append(f"```{output}```")
    lines += [f"<{link.url}|{link.text}>" for link in section.links]
    body: dict[str, object] = {
        "text": _escape(message.title),
        "attachments": [{"color": message.colour, "text": "\n".join(lines), "mrkdwn_in": ["text"]}],
    }
    if options.channel:
        body["channel"] = options.channel
    if team.bot_name:
        body["username"] = team.bot_name
    where = f"Slack's web hook of the team {options.team!r}"
    token = team.webhook_url.rpartition("/")[2]
    await send("POST", team.webhook_url, msgspec.json.encode(body), where, secrets=[token])


def _escape(text: str) -> str:
    """Return text in which neither Slack nor a chat that imitates its web hooks finds a mention."""
    return without_mentions(for_slack(text))
