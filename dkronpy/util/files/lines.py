"""Finds the line of a value in a YAML or JSON file, for error messages."""

from collections.abc import Sequence
from functools import cached_property
from typing import Any

import yaml


class Lines:
    """The lines of a text that `parse_documents` has accepted. It is only parsed again if a line is asked for."""

    def __init__(self, text: str) -> None:
        self._text = text

    @cached_property
    def _documents(self) -> list[yaml.Node]:
        try:
            return [*yaml.compose_all(self._text, yaml.CSafeLoader)]
        except yaml.YAMLError:  # Some JSON is no YAML, such as several values in a row.
            return []

    def find(self, path: Sequence[str | int]) -> int | None:
        """Return the line of the value to which a document's index and then keys and indexes lead, or else of the last
        value on the way. Return None if the text has no known lines."""
        line = None
        items: list[Any] = self._documents
        for key in path:
            # The items of a list are nodes, and those of an object are pairs of nodes.
            if isinstance(key, int):
                found: list[Any] = [(item, item) for item in items[key : key + 1] if isinstance(item, yaml.Node)]
            else:
                found = [item for item in items if not isinstance(item, yaml.Node) and item[0].value == key]
            if not found:
                break
            start, node = found[0]
            line = start.start_mark.line + 1
            items = [] if isinstance(node, yaml.ScalarNode) else node.value
        return line
