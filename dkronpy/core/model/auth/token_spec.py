"""The body of a request for a token."""

from typing import Annotated, Final

from pydantic import Field

from dkronpy.core.values.document import Document
from dkronpy.core.values.fields import (
    Duration,
    List,
    Name,
    Time,
)
from dkronpy.core.values.units import SECOND, TimeNs

MAX_TOKEN_ROLES: Final = 20


class TokenSpec(Document, frozen=True, gc=False, omit_defaults=True):
    """A new token, which is valid until a time, for a while, or for ever."""

    name: Name
    roles: Annotated[List[Name], Field(min_length=1, max_length=MAX_TOKEN_ROLES)]
    expires_at: Time = None
    expires_in: Duration | None = None

    def check(self) -> None:
        if self.expires_at is not None and self.expires_in is not None:
            raise ValueError("expires_at and expires_in exclude each other: give one of them")
        if self.expires_in is not None and self.expires_in < SECOND:
            raise ValueError("expires_in must be at least 1s")

    def expiry_time(self, now: TimeNs) -> TimeNs:
        """Return when a token created at `now` expires, or 0 if it never does."""
        return self.expires_at or (0 if self.expires_in is None else now + self.expires_in)
