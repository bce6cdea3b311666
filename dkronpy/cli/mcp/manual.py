"""The tool that searches and reads the manual."""

import math
import re
from collections.abc import Iterator
from typing import Annotated, Final

from pydantic import Field

from dkronpy.cli.mcp.answers import paginate
from dkronpy.cli.mcp.arguments import Skip
from dkronpy.console.context import UsageError
from dkronpy.util.manual import list_pages, read_page
from dkronpy.util.plain_text import to_single_line

_MAX_HITS: Final = 8


def read_manual(
    search: Annotated[str, Field(description="A few keywords, in the manual's own terms", max_length=200)] = "",
    page: Annotated[str, Field(description="Such as docs/guides/alerts.md, or with #section")] = "",
    skip: Skip = 0,
) -> str:
    """Search dkronpy's manual, or read a page or section of it. Without arguments, list the pages."""
    if search:
        hits = paginate(_search(search.lower().split(), page.partition("#")[0]), skip, _MAX_HITS)
        return hits or "Nothing matches. Try other words, or list the pages."
    if not page:
        return paginate(list_pages(), skip)
    name, _, anchor = page.partition("#")
    if not (sections := [text for each, text in _split_sections(name) if anchor in ("", each)]):
        raise UsageError(f"the manual has no {page}: search it, or list its pages by giving no arguments")
    return paginate("\n".join(sections).splitlines(), skip)


def _split_sections(page: str) -> Iterator[tuple[str, str]]:
    """Yield the anchor and the text of each section."""
    for section in re.split(r"\n(?=#{2,} )", read_page(page) or ""):
        if section:
            title = section.partition("\n")[0].lower()
            yield "-".join(re.sub(r"[^\w\s-]", "", title).split()), section


def _search(words: list[str], only_page: str) -> Iterator[str]:
    """Yield the sections that have any of the words, each with its best line. Rare words and headings count most."""
    pages = [only_page] if only_page else list_pages()
    sections = {f"{page}#{anchor}": text for page in pages for anchor, text in _split_sections(page)}
    lowered = [text.lower() for text in sections.values()]
    rarity = {word: math.log(1 + len(lowered) / (1 + sum(word in text for text in lowered))) for word in words}

    def score(text: str) -> float:
        return sum(weight for word, weight in rarity.items() if word in text.lower())

    best_lines = {address: max(text.splitlines(), key=score) for address, text in sections.items() if score(text)}
    for address in sorted(best_lines, key=lambda each: -(2 * score(sections[each]) + score(each + best_lines[each]))):
        yield f"{address}: {to_single_line(best_lines[address], 240)}"
