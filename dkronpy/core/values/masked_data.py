"""Records where return data has a mask in place of a secret. People read `***` there, but no job may get that as data.

The record is the mask's spelling: its stars are written as JSON escapes. The runner encodes all return data anew, and
never escapes a star, so a job's own stars can't be mistaken for it. It stays with every copy of the data."""

from typing import Final

import msgspec

_MARKED_MASK: Final = r"\u002a" * 3


def mark_masks(data: str) -> str:
    """Return JSON in which `***` is known to be a mask."""
    return data.replace("***", _MARKED_MASK)


def has_mask(data: str) -> bool:
    return _MARKED_MASK in data


def _split_object(data: str) -> dict[str, msgspec.Raw]:
    return msgspec.json.decode(data, type=dict[str, msgspec.Raw]) if data.startswith("{") else {}


def list_masked_keys(data: str) -> list[str]:
    """Return the keys of a JSON object whose values have a mask."""
    return [key for key, raw in _split_object(data).items() if has_mask(bytes(raw).decode())] if has_mask(data) else []


def without_masked_values(data: str) -> str:
    """Return an object without the keys that have a mask, and null for any other JSON that has one."""
    if not has_mask(data):
        return data
    masked = list_masked_keys(data)
    kept = {key: raw for key, raw in _split_object(data).items() if key not in masked and "***" not in key}
    return msgspec.json.encode(kept if data.startswith("{") else None).decode()
