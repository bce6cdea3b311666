"""Formats messages in the markup of chat services. Text from users and job output is escaped, so that it can't inject
formatting, links or mentions."""

from __future__ import annotations

import re
from abc import ABC, abstractmethod
from collections.abc import Collection, Iterator
from html import escape
from typing import Final

from msgspec.structs import replace

from dkronpy.features.alerts.messages.message import MAX_TEXT, Link, Message, Section, harmless
from dkronpy.util.plain_text import one_line, plain

_MENTION_PATTERN: Final = re.compile(
    r"<(?=!(?:channel|here|all|everyone|group|subteam)\b|@[\w!&])"
    r"|(?:(?<![^\W_])@|&#0*64;|&#x0*40;|&commat;)(?=(?:channel|here|all|everyone)(?![^\W_]))",
    re.IGNORECASE,
)


def without_mentions(text: str) -> str:
    """Disable mentions such as `@channel` or `<@U123>` by inserting a zero-width space. Unlike `defuse_markup`, leave
    all other text unchanged."""
    return _MENTION_PATTERN.sub("\\g<0>\u200b", text)


def main_links(message: Message) -> tuple[Link, ...]:
    """Return the links to show as buttons. The last section with links has the ones about the whole message."""
    return next((section.links for section in reversed(message.sections) if section.links), ())


def without_links(message: Message, links: Collection[Link]) -> Message:
    sections = (replace(one, links=tuple(link for link in one.links if link not in links)) for one in message.sections)
    return replace(message, sections=tuple(sections))


class Dialect(ABC):
    """The markup language of a chat service. Callers lay out a section's table (`facts`) themselves."""

    bold, bullet = "**", "-"

    @abstractmethod
    def escaped(self, line: str) -> str: ...

    @abstractmethod
    def code(self, lines: str) -> str: ...

    @abstractmethod
    def link(self, link: Link) -> str: ...

    def line(self, text: str) -> str:
        return self.escaped(harmless(one_line(text, MAX_TEXT)))

    def head(self, section: Section) -> str:
        """Return the section's title and introduction."""
        title = self.line(section.title)
        return "\n".join(filter(None, (title and self.bold + title + self.bold, self.line(section.text))))

    def paragraphs(self, section: Section) -> Iterator[str]:
        """Yield the section's list, job output, advice and links. Some paragraphs are empty."""
        if section.items:
            items = (f"{self.bullet} {self.line(one_line(item))}" for item in section.items)
            yield "\n".join(filter(None, (self.line(section.caption), *items)))
        if section.output:
            yield self.code(_without_fences(harmless(plain(section.output))))
        yield self.line(section.advice)
        yield " · ".join(map(self.link, section.links))

    def text(self, section: Section) -> str:
        return "\n\n".join(filter(None, (self.head(section), *self.paragraphs(section))))


def for_slack(text: str) -> str:
    return escape(text, quote=False)


class Mrkdwn(Dialect):
    """Slack's markup language, mrkdwn."""

    bold, bullet = "*", "•"

    def escaped(self, line: str) -> str:
        return for_slack(_without_fences(line))

    def code(self, lines: str) -> str:
        return f"```{for_slack(lines)}```"

    def link(self, link: Link) -> str:
        return f"<{for_slack(link.url)}|{for_slack(link.text)}>"


class Markdown(Dialect):
    def escaped(self, line: str) -> str:
        return re.sub(r"[\\`*_~|\[\]<>]|^[#+-]", r"\\\g<0>", line)

    def code(self, lines: str) -> str:
        return f"```\n{lines}\n```"

    def link(self, link: Link) -> str:
        return f"[{link.text}]({link.url.replace('(', '%28').replace(')', '%29')})"


def _without_fences(text: str) -> str:
    # Three backticks would open or close a code block.
    return text.replace("```", "'''")
