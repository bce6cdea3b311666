"""Remembers who has a message that goes to several receivers, so that a retry only goes to the others."""

from collections.abc import Mapping, Sequence
from typing import Final

from dkronpy.features.alerts.messages.http import DeliveryError, PermanentDeliveryError

_MAX_REMEMBERED_MESSAGES: Final = 1000
type _Results = Mapping[str, DeliveryError | None]
"""By receiver: None if it has the message."""


class PartialDeliveries:
    def __init__(self) -> None:
        self._final_results: dict[str, _Results] = {}
        """By message id: the receivers that have taken or permanently rejected it."""

    def list_remaining(self, id: str, receivers: Sequence[str]) -> list[str]:
        return [receiver for receiver in receivers if receiver not in self._final_results.get(id, {})]

    def conclude(self, id: str, receivers: Sequence[str], attempt: _Results) -> None:
        """Record the results of an attempt for the remaining receivers. Raises DeliveryError if a receiver still lacks
        the message, or PermanentDeliveryError if no retry can change that."""
        results = {**self._final_results.pop(id, {}), **attempt}
        errors = [error for receiver in receivers if (error := results[receiver]) is not None]
        if not errors:
            return
        while len(self._final_results) >= _MAX_REMEMBERED_MESSAGES:
            del self._final_results[next(iter(self._final_results))]
        self._final_results[id] = {
            to: error for to, error in results.items() if error is None or isinstance(error, PermanentDeliveryError)
        }
        # A temporary error takes precedence, so that the caller tries again.
        first = min(errors, key=lambda error: isinstance(error, PermanentDeliveryError))
        if len(errors) == 1:
            raise first
        kind = PermanentDeliveryError if isinstance(first, PermanentDeliveryError) else DeliveryError
        raise kind(f"{first} (and {len(errors) - 1} more)")
