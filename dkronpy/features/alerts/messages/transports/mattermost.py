"""Delivers messages to an incoming web hook of Mattermost. Links stay in the text: its buttons can't open URLs."""

from __future__ import annotations

from typing import Final

from dkronpy.cluster.config import Settings
from dkronpy.features.alerts.messages.http import Json, post, size
from dkronpy.features.alerts.messages.markup import Markdown
from dkronpy.features.alerts.messages.message import Message, Section
from dkronpy.features.alerts.messages.shortening import fitted
from dkronpy.features.alerts.messages.transports import Courier, Letter, Severity
from dkronpy.features.alerts.model.channel import Channel
from dkronpy.util.plain_text import one_line

_MAX_BODY_BYTES: Final = 16_383
"""This is Mattermost's limit for the text of a post. Attachments may be longer, but nobody would read them."""


class _MattermostMarkdown(Markdown):
    def escaped(self, line: str) -> str:
        # Mattermost turns `<URL|text>` into a link even after a backslash.
        return super().escaped(line).replace("\\<", "&lt;")


_MARKUP: Final = _MattermostMarkdown()


class MattermostCourier(Courier):
    async def deliver(self, channel: Channel, outgoing: Letter, settings: Settings) -> None:
        body = fitted(outgoing.message, _build_body, lambda body: size(body) <= _MAX_BODY_BYTES)
        if outgoing.severity is Severity.HIGH:
            body["priority"] = {"priority": "urgent"}
        await post(channel.mattermost, body, "Mattermost")


TRANSPORT: Final = MattermostCourier


def _build_body(message: Message) -> Json:
    attachments = [{"color": message.colour, **_build_attachment(section)} for section in message.sections]
    if message.notes:
        attachments.append({"text": "\n".join(map(_MARKUP.line, message.notes))})
    return {"text": f"#### {_MARKUP.line(message.title)}", "attachments": attachments}


def _build_attachment(section: Section) -> Json:
    return {
        "text": _MARKUP.text(section),
        "fields": [
            {"title": label, "value": _MARKUP.line(one_line(value)), "short": True} for label, value in section.facts
        ],
    }
