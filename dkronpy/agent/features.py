"""Loads the parts that the features add to a server."""

from collections.abc import Iterator
from importlib import import_module
from importlib.util import find_spec
from typing import Final

from dkronpy.features import FEATURE_NAMES
from dkronpy.features.feature import Feature


def _load_features() -> Iterator[type[Feature]]:
    for name in FEATURE_NAMES:
        module = f"dkronpy.features.{name}.feature"
        if find_spec(module):  # A feature may consist of commands alone.
            import_module(module)
            yield from (feature for feature in Feature.__subclasses__() if feature.__module__ == module)


FEATURES: Final = [*_load_features()]

FEATURE_KINDS: Final = tuple(kind for feature in FEATURES for kind in feature.kinds)
"""The kinds of records that features store, for commands such as `dkron backup` that open the store themselves."""
