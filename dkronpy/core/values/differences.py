"""The old and new values of an object, as an act keeps them: without secrets, and limited in size."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from itertools import takewhile
from operator import eq
from typing import Any, Final, cast

import msgspec

MAX_VALUES: Final = 6000
"""The most bytes of an act's values as JSON. With them, an act fits into the 8 KB that syslog daemons take."""
MASK: Final = "***"
"""Stands for a value that is not shown."""
_MORE: Final = "…"
"""Stands for what was cut from a text or a list."""
_LEAST: Final = 200
"""The bytes that a field gets at least, as long as there are any left."""
_EMPTY: Final[tuple[Any, ...]] = (None, "", (), [], {})

FieldValues = Mapping[str, Any]
"""The fields of an object, as users write them. Any of them, also within other objects, may be `Concealed`."""


@dataclass(frozen=True, slots=True)
class Concealed:
    """A secret. An act says that it has changed, but only keeps what is `shown`."""

    value: Any
    shown: Any = MASK


class Difference(msgspec.Struct, frozen=True, gc=False):
    """The values of a field before and after an act; None where it had none. `field` is a path such as `tags.team`."""

    field: str
    old: Any
    new: Any


def concealed(values: Mapping[str, Any]) -> dict[str, Concealed]:
    """Return secrets of which acts only keep the names."""
    return {name: Concealed(value) for name, value in values.items()}


def differences(old: FieldValues | None, new: FieldValues | None) -> tuple[tuple[Difference, ...], bool]:
    """Return the fields that differ, and whether any were shortened or left out. None stands for an absent object."""
    before, after = (dict(by_path(values or {})) for values in (old, new))
    whole = [
        Difference(field, _shown(before.get(field)), _shown(after.get(field)))
        for field in {**before, **after}
        if before.get(field) != after.get(field) and not (before.get(field) in _EMPTY and after.get(field) in _EMPTY)
    ]
    return (tuple(whole), False) if _size(whole) <= MAX_VALUES else (_fitted(whole), True)


def by_path(values: FieldValues, prefix: str = "") -> Iterator[tuple[str, Any]]:
    """Yield each value that is not an object itself, with its path."""
    for name, value in values.items():
        if isinstance(value, dict):
            yield from by_path(cast("FieldValues", value), f"{prefix}{name}.")
        else:
            yield prefix + name, value


def _shown(value: object) -> Any:
    """Return a value as it is read back from JSON."""
    return msgspec.json.decode(msgspec.json.encode(value.shown if isinstance(value, Concealed) else value))


def _size(value: object) -> int:
    return len(msgspec.json.encode(value))


# ---- Values that are too large. Small ones stay whole, and the others share the room that is left.


def _fitted(whole: list[Difference]) -> tuple[Difference, ...]:
    room, kept = MAX_VALUES - 1, dict[str, Difference]()
    for index, one in enumerate(sorted(whole, key=_size)):
        share = min(room, max(room // (len(whole) - index), _LEAST)) - 1
        short = one if _size(one) <= share else _shortened(one, share)
        if _size(short) <= share:
            kept[one.field] = short
            room -= _size(short) + 1
    return tuple(kept[one.field] for one in whole if one.field in kept)


def _shortened(one: Difference, room: int) -> Difference:
    """Leave out what both values have in common, and then their ends."""
    old, new = one.old, one.new
    if isinstance(old, list) and isinstance(new, list):
        old, new = _only_in(one.old, one.new), _only_in(one.new, one.old)
    elif isinstance(old, str) and isinstance(new, str) and old[:1] == new[:1]:
        same = sum(1 for _ in takewhile(bool, map(eq, old, new)))
        old, new = _MORE + old[same:], _MORE + new[same:]
    room -= _size(Difference(one.field, 0, 0))
    old = _beginning(old, max(room // 2, room - _size(new)))
    return Difference(one.field, old, _beginning(new, room - _size(old)))


def _only_in(entries: list[Any], others: list[Any]) -> list[Any]:
    known = set(map(msgspec.json.encode, others))
    own = [entry for entry in entries if msgspec.json.encode(entry) not in known]
    return own if len(own) == len(entries) else [*own, _MORE]


def _beginning(value: Any, room: int) -> Any:
    """Return about as much of a text or a list as fits into so many bytes."""
    if not isinstance(value, (str, list)):
        return value
    whole: Any = value
    short, length = whole, len(whole)
    while length and _size(short) > room:
        length = max(min(length - 1, length * room // _size(short)), 0)
        short = whole[:length] + (_MORE if isinstance(whole, str) else [_MORE])
    return short
