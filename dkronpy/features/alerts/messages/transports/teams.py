"""Delivers messages to the web hook of a workflow in Microsoft Teams, as an Adaptive Card."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Final

from dkronpy.cluster.config import Settings
from dkronpy.features.alerts.messages.http import Json, NotSent, post, size
from dkronpy.features.alerts.messages.message import MAX_TEXT, Message, Section, Tone, harmless
from dkronpy.features.alerts.messages.shortening import fitted
from dkronpy.features.alerts.messages.transports import Courier, Letter
from dkronpy.features.alerts.model.channel import Channel
from dkronpy.util.plain_text import one_line, plain

_MAX_BODY_BYTES: Final = 20_000
"""Teams allows about 28 KB, including what it adds. The web hook accepts more, but the workflow then fails silently."""
_REFUSAL_PATTERN: Final = re.compile(rb"endpoint returned HTTP error (\d{3})")
"""The web hook of a Teams connector reports a failure with this text, although its status is 200."""


class TeamsCourier(Courier):
    async def deliver(self, channel: Channel, outgoing: Letter, settings: Settings) -> None:
        body = fitted(outgoing.message, _build_body, lambda body: size(body) <= _MAX_BODY_BYTES)
        response = await post(channel.teams, body, "Teams")
        if refused := _REFUSAL_PATTERN.search(response):
            raise NotSent(f"the web hook took the message, but Teams answered {refused[1].decode()}")


TRANSPORT: Final = TeamsCourier


def _build_body(message: Message) -> Json:
    head = {
        "type": "Container",
        "style": "good" if message.tone is Tone.GOOD else "attention",
        "bleed": True,
        "items": [_text_block(message.title, weight="Bolder", size="Medium")],
    }
    parts = [part for section in message.sections for part in _card_elements(section)]
    notes = [_text_block(one_line(note), isSubtle=True, size="Small") for note in message.notes]
    card = {
        "type": "AdaptiveCard",
        "version": "1.4",
        "body": [head, *parts, *notes],
        "msteams": {"width": "Full"},
    }
    attachment = {"contentType": "application/vnd.microsoft.card.adaptive", "contentUrl": None, "content": card}
    return {"type": "message", "summary": harmless(message.title), "attachments": [attachment]}


def _card_elements(section: Section) -> Iterator[Json]:
    if section.title:
        yield {**_text_block(one_line(section.title), weight="Bolder"), "separator": True}
    if section.text:
        yield _text_block(one_line(section.text, MAX_TEXT))
    if section.facts:
        facts = [{"title": label, "value": harmless(one_line(value))} for label, value in section.facts]
        yield {"type": "FactSet", "facts": facts}
    if section.items:
        lines = filter(None, (section.caption, *(f"• {one_line(item)}" for item in section.items)))
        yield {"type": "Container", "items": [{**_text_block(line), "spacing": "None"} for line in lines]}
    if section.output:
        code = (_text_block(line, fontType="Monospace", size="Small") for line in plain(section.output).split("\n"))
        yield {"type": "Container", "style": "emphasis", "items": [{**line, "spacing": "None"} for line in code]}
    if section.advice:
        yield _text_block(one_line(section.advice, MAX_TEXT))
    if section.links:
        actions = [{"type": "Action.OpenUrl", "title": link.text, "url": link.url} for link in section.links]
        yield {"type": "ActionSet", "actions": actions}


def _text_block(text: str, **style: object) -> Json:
    # Unlike a `TextBlock`, a `TextRun` does not interpret Markdown.
    return {"type": "RichTextBlock", "inlines": [{"type": "TextRun", "text": harmless(text) or " ", **style}]}
