"""Delivers messages to an incoming web hook of Slack, as blocks.

Links are not buttons: Slack shows a warning beside a button unless an app answers the click."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from dkronpy.cluster.config import Settings
from dkronpy.features.alerts.messages.http import Json, post, size
from dkronpy.features.alerts.messages.markup import Mrkdwn
from dkronpy.features.alerts.messages.message import Message, Section, harmless
from dkronpy.features.alerts.messages.shortening import clipped, fitted, length
from dkronpy.features.alerts.messages.transports import Courier, Letter
from dkronpy.features.alerts.model.channel import Channel
from dkronpy.util.plain_text import one_line

_HEADER, _TEXT, _FIELD, _FIELDS = 150, 3000, 2000, 10
"""The most characters of a header, a text and a field, and the most fields of a block."""
_BLOCKS, _BYTES = 20, 12_000
"""Slack documents 50 blocks and no total size, but users report that it refuses more than this."""
_MRKDWN: Final = Mrkdwn()


class SlackCourier(Courier):
    async def deliver(self, channel: Channel, letter: Letter, settings: Settings) -> None:
        await post(channel.slack, fitted(letter.message, _body, _fits), "Slack")


COURIER: Final = SlackCourier


def _body(message: Message) -> Json:
    """`text` is what phones show. Only an attachment can have a colour."""
    blocks = [block for section in message.sections for block in _blocks(section)]
    if message.notes:
        blocks.append({"type": "context", "elements": [_text("\n".join(map(_MRKDWN.line, message.notes)))]})
    title = clipped(harmless(message.title), _HEADER)
    return {
        "text": _MRKDWN.line(message.title),
        "blocks": [{"type": "header", "text": {"type": "plain_text", "text": title, "emoji": False}}],
        "attachments": [{"color": message.colour, "blocks": blocks}] if blocks else [],
        "unfurl_links": False,
    }


def _blocks(section: Section) -> Iterator[Json]:
    if head := _MRKDWN.head(section):
        yield {"type": "section", "text": _text(head)}
    fields = [_text(f"*{_MRKDWN.line(label)}*\n{_MRKDWN.line(one_line(value))}") for label, value in section.facts]
    for start in range(0, len(fields), _FIELDS):
        yield {"type": "section", "fields": fields[start : start + _FIELDS]}
    for paragraph in filter(None, _MRKDWN.paragraphs(section)):
        yield {"type": "section", "text": _text(paragraph)}


def _text(text: str) -> Json:
    """`verbatim` keeps Slack from making mentions and links of plain words."""
    return {"type": "mrkdwn", "text": text, "verbatim": True}


def _fits(body: Json) -> bool:
    blocks = [block for attachment in body["attachments"] for block in attachment["blocks"]]
    texts = [block["text"] for block in blocks if "text" in block]
    texts += [text for block in blocks for text in block.get("elements", ())]
    return (
        len(blocks) <= _BLOCKS
        and size(body) <= _BYTES
        and all(length(text["text"]) <= _TEXT for text in texts)
        and all(length(field["text"]) <= _FIELD for block in blocks for field in block.get("fields", ()))
    )
