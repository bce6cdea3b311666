"""Delivers messages to an incoming web hook of Mattermost, as attachments. Its buttons can't be links."""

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

_BYTES: Final = 16_383
"""The most characters of a post. Attachments may be longer, but nobody would read them."""


class _MattermostMarkdown(Markdown):
    def escaped(self, line: str) -> str:
        """Mattermost makes a link of `<URL|text>` even after a backslash."""
        return super().escaped(line).replace("\\<", "&lt;")


_DIALECT: Final = _MattermostMarkdown()


class MattermostCourier(Courier):
    async def deliver(self, channel: Channel, letter: Letter, settings: Settings) -> None:
        body = fitted(letter.message, _body, lambda body: size(body) <= _BYTES)
        if letter.severity is Severity.HIGH:
            body["priority"] = {"priority": "urgent"}
        await post(channel.mattermost, body, "Mattermost")


COURIER: Final = MattermostCourier


def _body(message: Message) -> Json:
    attachments = [{"color": message.colour, **_attachment(section)} for section in message.sections]
    if message.notes:
        attachments.append({"text": "\n".join(map(_DIALECT.line, message.notes))})
    return {"text": f"#### {_DIALECT.line(message.title)}", "attachments": attachments}


def _attachment(section: Section) -> Json:
    return {
        "text": _DIALECT.text(section),
        "fields": [
            {"title": label, "value": _DIALECT.line(one_line(value)), "short": True} for label, value in section.facts
        ],
    }
