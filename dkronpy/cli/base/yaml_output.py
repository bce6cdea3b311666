"""Writes the YAML output of `dkron` commands. It is a module of its own, because PyYAML is slow to import."""

from __future__ import annotations

from enum import StrEnum
from typing import Final

import yaml

from dkronpy.util.files.documents import INVISIBLE_CHARS, SCALAR_RESOLVERS

_Dumper: Final[type[yaml.SafeDumper]] = getattr(yaml, "CSafeDumper", yaml.SafeDumper)


def to_yaml(data: object) -> str:
    """Return one YAML document. Keys keep their order; texts of several lines become blocks."""
    return yaml.dump(
        data, None, _BlockDumper, sort_keys=False, allow_unicode=True, default_flow_style=False, width=2**31 - 1
    )


class _BlockDumper(_Dumper):
    """Writes texts of several lines as literal blocks."""


def _represent_text(dumper: yaml.SafeDumper, text: str) -> yaml.Node:
    style = None
    if "\n" in text:
        style = "|"
    elif text.strip(INVISIBLE_CHARS) != text:
        style = '"'  # quotes protect invisible characters at either end
    return dumper.represent_scalar("tag:yaml.org,2002:str", text, style=style)


_BlockDumper.add_representer(str, _represent_text)
_BlockDumper.add_multi_representer(StrEnum, lambda dumper, choice: _represent_text(dumper, choice.value))
# The dumper must quote every text that dkronpy's YAML reader would take for another type, such as a number.
for _kind, _pattern, _first in SCALAR_RESOLVERS:
    _BlockDumper.add_implicit_resolver(f"tag:yaml.org,2002:{_kind}", _pattern, _first)
