"""Renders a page of the manual as HTML, in the dashboard's style. Its links are relative, so they work as they are."""

import re
from html import escape
from itertools import pairwise
from typing import Final

from dkronpy.util.manual import read_page

_PAGE: Final = """<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>{title} · dkronpy</title>
<link rel="icon" href="{files}/icon.svg" type="image/svg+xml">
<link rel="stylesheet" href="{files}/frame.css">
<link rel="stylesheet" href="{files}/styles.css">
<script src="{files}/theme.js"></script>
</head>
<body class="manual-page">
<nav class="crumbs" aria-label="Path"><a href="{root}">Dashboard</a> / <a href="{root}docs/README.md">Manual</a></nav>
<main>
{body}</main>
</body>
</html>
"""


def render_page(name: str, static_folder: str) -> str | None:
    """Return the page `/ui/{name}`, or None if the manual has no such page."""
    from markdown_it import MarkdownIt  # slow to load, and most servers never need it

    if (text := read_page(name)) is None:
        return None
    markdown = MarkdownIt("commonmark", {"html": False}).enable("table")
    tokens = markdown.parse(text)
    for token, following in pairwise(tokens):
        if token.type == "heading_open":
            token.attrSet("id", _anchor_of(following.content))
        elif token.type == "table_open":
            token.attrSet("tabindex", "0")  # so that keys can scroll a wide one
    root = "../" * name.count("/")
    title = escape(text.partition("\n")[0].lstrip("# "))
    body = markdown.renderer.render(tokens, markdown.options, {})
    return _PAGE.format(title=title, root=root, files=root + static_folder, body=body)


def _anchor_of(heading: str) -> str:
    """Return the anchor that a repository's file view gives a heading, since the manual's links name those."""
    return re.sub(r"[^\w\- ]", "", heading.lower()).replace(" ", "-")
