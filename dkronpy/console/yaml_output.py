"""Writes the YAML output of `dkron` commands. It is a module of its own, because PyYAML is slow to import."""

from enum import StrEnum
from functools import cache
from io import StringIO
from typing import Any, Final, cast

import yaml

from dkronpy.util.files.documents import INVISIBLE_CHARS, SCALAR_RESOLVERS, VerbatimFloat

_TEXT_TAG: Final = "tag:yaml.org,2002:str"


def to_yaml(data: object) -> str:
    """Return one YAML document. Keys keep their order; texts of several lines become blocks."""
    is_script_job = isinstance(data, dict) and "script" in (data.get("executor_config") or ())
    dumper = _ScriptDumper if is_script_job else _BlockDumper
    start = yaml.StreamStartEvent(), yaml.DocumentStartEvent()
    events = *start, *_list_events(data, dumper(StringIO())), yaml.DocumentEndEvent(), yaml.StreamEndEvent()
    return yaml.emit(events, None, dumper, allow_unicode=True, width=2**31 - 1)


def _list_events(data: object, dumper: _BlockDumper | _ScriptDumper) -> list[yaml.Event]:
    """Return what `yaml.dump` would emit. That is several times slower, because it examines each repeated key again."""
    events: list[yaml.Event] = []

    def scalar(value: Any) -> yaml.Event:
        node = cast("yaml.ScalarNode", dumper.represent_data(value))
        # The tag is left out if a reader finds it by itself, in the plain form or in quotes.
        implicit = node.tag == dumper.resolve(yaml.ScalarNode, node.value, (True, False)), node.tag == _TEXT_TAG
        return yaml.ScalarEvent(None, node.tag, implicit, node.value, style=node.style)

    repeated = cache(scalar)

    def add(value: Any) -> None:
        if isinstance(value, dict):
            events.append(yaml.MappingStartEvent(None, None, True, flow_style=False))
            for key, item in cast("dict[Any, Any]", value).items():
                add(key)
                add(item)
            events.append(yaml.MappingEndEvent())
        elif isinstance(value, (list, tuple)):
            events.append(yaml.SequenceStartEvent(None, None, True, flow_style=False))
            for item in cast("list[Any]", value):
                add(item)
            events.append(yaml.SequenceEndEvent())
        else:  # Equal numbers may be written differently: 1, 1.0, true.
            events.append(scalar(value) if isinstance(value, int | float) else repeated(value))

    add(data)
    return events


class _BlockDumper(yaml.CSafeDumper):
    """Writes texts of several lines as literal blocks."""


class _ScriptDumper(yaml.SafeDumper):
    """Also writes blocks with tabs, emoji and trailing blanks, which the fast dumper quotes as one long line."""

    def analyze_scalar(self, scalar: str) -> yaml.emitter.ScalarAnalysis:
        analysis = super().analyze_scalar(scalar)
        if scalar[:1].strip() and scalar.replace("\t", "").replace("\n", "").isprintable():
            analysis.allow_block = True
        return analysis


def _represent_text(dumper: yaml.representer.SafeRepresenter, text: str) -> yaml.Node:
    style = None
    if "\x85" in text:
        style = '"'  # unless it is escaped, YAML reads this character as a line break
    elif "\n" in text:
        style = "|"
    elif text.strip(INVISIBLE_CHARS) != text:
        style = '"'  # quotes protect invisible characters at either end
    return dumper.represent_scalar(_TEXT_TAG, text, style=style)


def _represent_number(dumper: yaml.representer.SafeRepresenter, number: VerbatimFloat) -> yaml.Node:
    return dumper.represent_scalar("tag:yaml.org,2002:float", str(number))


for _dumper in (_BlockDumper, _ScriptDumper):
    _dumper.add_representer(str, _represent_text)
    _dumper.add_representer(VerbatimFloat, _represent_number)
    _dumper.add_multi_representer(StrEnum, lambda dumper, choice: _represent_text(dumper, choice.value))
    # The dumper must quote every text that dkronpy's YAML reader would take for another type, such as a number.
    for _kind, _pattern, _first in SCALAR_RESOLVERS:
        _dumper.add_implicit_resolver(f"tag:yaml.org,2002:{_kind}", _pattern, _first)
