"""Names and addresses from other systems."""

from __future__ import annotations

import fnmatch
import functools
import hashlib
import re
import unicodedata
from collections.abc import Iterable, Sequence
from typing import Any, Final

from dkronpy.core.model.outage import OWNER
from dkronpy.core.values.fields import MAX_NAME, check_name

# ---- Turns names from other systems into names of jobs.


def name_for(original: str) -> str:
    """Return the name in lower case, with `-` for characters that are not allowed. A name that is too long ends with a
    digest of the original, so that different names stay different."""
    try:
        return check_name(original)
    except ValueError:
        kept = spelled(original)
        if kept.strip("-") and len(kept) <= MAX_NAME:
            return kept
        return f"{kept[: MAX_NAME - 9]}-{hashlib.sha256(original.encode()).hexdigest()[:8]}"


def spelled(text: str) -> str:
    """Return the text in lower case, with `-` for each character that names can't have."""
    text = unicodedata.normalize("NFKC", text).lower()
    return "".join(char if char in "0123456789_-" or unicodedata.category(char) == "Ll" else "-" for char in text)


class Names:
    """Gives each job a unique name by adding a number if necessary. Never returns one of `taken`."""

    def __init__(self, prefix: str = "", taken: Iterable[str] = ()) -> None:
        self._prefix = prefix
        self._taken = set(taken)
        self._numbers: dict[str, int] = {}
        """The last number that each name got."""

    def new(self, wish: str) -> str:
        first = name_for(self._prefix + wish)
        number = self._numbers.get(first, 0) + 1
        while (name := _numbered(first, number)) in self._taken:
            number += 1
        self._numbers[first] = number
        self._taken.add(name)
        return name


def is_made_from(name: str, first: str) -> bool:
    """Return whether a job has this name because `first` was taken, or is called `first`."""
    number = name.rpartition("-")[2]
    return name == first or (number.isdecimal() and name == _numbered(first, int(number)))


def _numbered(name: str, number: int) -> str:
    tail = f"-{number}" if number > 1 else ""
    return name[: MAX_NAME - len(tail)] + tail


# ---- The variable MAILTO, with which crontabs and dsari's users name those who get a job's mail.

RECEIVERS: Final = ("owner_email", "notify")
"""The fields of a job that say who is told."""


def told(mailto: str) -> dict[str, Any]:
    """Return the fields of a job whose failures are mailed to the addresses in MAILTO. If it is empty, nobody is told.
    If it only names users of a machine, there are no fields."""
    receivers = re.split(r"[\s,]+", mailto.strip())
    if receivers == [""]:
        return {"notify": {"to": []}}
    addresses = [receiver for receiver in receivers if "@" in receiver]
    return {"owner_email": ", ".join(addresses), "notify": {"to": [OWNER]}} if addresses else {}


def is_named(name: str, patterns: Sequence[str]) -> bool:
    """Return whether one of the patterns fits the name. `*` stands for any text."""
    return bool(patterns) and _compiled(tuple(patterns)).match(name) is not None


@functools.lru_cache(maxsize=4096)
def _compiled(patterns: tuple[str, ...]) -> re.Pattern[str]:
    return re.compile("|".join(fnmatch.translate(one.replace("[", "[[]").replace("?", "[?]")) for one in patterns))


PROBE: Final = "dkron-drill"
"""The name of the job with which a drill counts runs. Its runs are not reported."""
