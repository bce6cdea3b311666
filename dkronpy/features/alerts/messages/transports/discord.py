"""Delivers messages to a web hook of Discord, as embeds."""

from __future__ import annotations

import math
import re
from typing import Final
from urllib.parse import parse_qsl, urlencode, urlsplit

from dkronpy.cluster.config import Settings
from dkronpy.features.alerts.messages.http import Json, Refused, post
from dkronpy.features.alerts.messages.markup import Markdown, main_links, without_links
from dkronpy.features.alerts.messages.message import Link, Message, Section
from dkronpy.features.alerts.messages.shortening import fitted, length
from dkronpy.features.alerts.messages.transports import Courier, Letter
from dkronpy.features.alerts.model.channel import Channel
from dkronpy.util.plain_text import one_line

_EMBEDS, _FIELDS, _BUTTONS = 10, 25, 5
_DESCRIPTION, _VALUE, _TOTAL, _URL = 4096, 1024, 6000, 512
"""The most characters of an embed's text, a field's value, all embeds together, and a button's URL."""
_QUERY: Final = {"wait": "true", "with_components": "true"}
"""Without these, Discord does not say if it drops the message, and ignores the buttons."""
_MARKDOWN: Final = Markdown()


class DiscordCourier(Courier):
    async def deliver(self, channel: Channel, letter: Letter, settings: Settings) -> None:
        parts = urlsplit(channel.discord)
        url = parts._replace(query=urlencode(dict(parse_qsl(parts.query)) | _QUERY)).geturl()
        try:
            await post(url, fitted(letter.message, _body, _fits), "Discord")
        except Refused as error:
            if "unknown webhook" in str(error).lower():  # Discord restricts those who keep calling a deleted one
                error.retry_after = math.inf
            raise


COURIER: Final = DiscordCourier


def _body(message: Message) -> Json:
    links = [*filter(_suits_a_button, main_links(message))][:_BUTTONS]
    buttons = [{"type": 2, "style": 5, "label": link.text, "url": link.url} for link in links]
    sections = (*without_links(message, links).sections, Section(text=" ".join(message.notes)))
    embeds = [embed for embed in map(_embed, sections) if embed["description"] or embed["fields"]]
    return {
        "content": f"**{_MARKDOWN.line(message.title)}**",
        "embeds": [{**embed, "color": int(message.colour[1:], 16)} for embed in embeds],
        "components": [{"type": 1, "components": buttons}] if buttons else [],
        "allowed_mentions": {"parse": []},
    }


def _suits_a_button(link: Link) -> bool:
    """Discord refuses the whole message if a button's host has no domain."""
    return len(link.url) <= _URL and re.search(r"\.[a-z]{2,}$", urlsplit(link.url).hostname or "") is not None


def _embed(section: Section) -> Json:
    facts = ((label, _MARKDOWN.line(one_line(value))) for label, value in section.facts)
    return {
        "description": _MARKDOWN.text(section),
        "fields": [{"name": label, "value": value, "inline": True} for label, value in facts if value],
    }


def _fits(body: Json) -> bool:
    embeds = body["embeds"]
    descriptions = [length(embed["description"]) for embed in embeds]
    fields = [field for embed in embeds for field in embed["fields"]]
    return (
        len(embeds) <= _EMBEDS
        and all(len(embed["fields"]) <= _FIELDS for embed in embeds)
        and all(description <= _DESCRIPTION for description in descriptions)
        and all(length(field["value"]) <= _VALUE for field in fields)
        and sum(descriptions) + sum(length(field["name"] + field["value"]) for field in fields) <= _TOTAL
    )
