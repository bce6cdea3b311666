"""The dashboard has a text for each value of a comparison."""

import pytest

from dkronpy.features.migration.api.cutovers import MigrationSide
from dkronpy.features.migration.compare.assessment import ComparisonStatus
from dkronpy.features.migration.model.migration import OldScheduler
from tests.unit.features.dashboard.test_texts import keys


@pytest.mark.parametrize(
    ("name", "values"), [("STANDINGS", ComparisonStatus), ("SCHEDULERS", OldScheduler), ("SIDES", MigrationSide)]
)
def test_every_value_has_a_text(name, values) -> None:
    assert keys("views/compare/parts.js", name) >= {str(value) for value in values}
