"""The job field `rollout`, which lets the nodes of a run take turns."""

import re
from typing import Annotated, Any

from pydantic import BeforeValidator, Field, WithJsonSchema

from dkronpy.core.values.document import Document
from dkronpy.core.values.scalars import as_int

_PERCENTAGE = "(100|[1-9][0-9]?) ?%"


def _parse_share(value: Any) -> int | str:
    if isinstance(value, str) and (found := re.fullmatch(_PERCENTAGE, value.strip())):
        return f"{found[1]}%"
    if type(number := as_int(value)) is not int or not 1 <= number <= 1_000_000:
        raise ValueError("must be a number of nodes such as 2, or a percentage from 1% to 100%")
    return number


_SHARE_SCHEMA = {"anyOf": [{"type": "integer", "minimum": 1}, {"type": "string", "pattern": f"^{_PERCENTAGE}$"}]}


class Rollout(Document, frozen=True, gc=False, omit_defaults=True):
    """How many nodes of a run work at a time, and after how many failures the rest is skipped."""

    at_once: Annotated[int | str, BeforeValidator(_parse_share), WithJsonSchema(_SHARE_SCHEMA)] = 1
    """A number of nodes, or a percentage of the run's nodes such as `25%`, which is rounded down to at least one."""
    stop_after: Annotated[int, Field(ge=1, le=1_000_000)] | None = None
    """The number of failed nodes after which those that still wait are skipped. By default, the rollout goes on."""

    def slots(self, nodes: int) -> int:
        """Return how many of this number of nodes work at a time."""
        if isinstance(self.at_once, int):
            return self.at_once
        return max(nodes * int(self.at_once.removesuffix("%")) // 100, 1)
