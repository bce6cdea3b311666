"""Which age limits apply, depending on how long the clock has been steady."""

from __future__ import annotations

import pytest

from dkronpy.cluster.leader.maintenance import trusted_limits
from dkronpy.core.model.retention import NO_LIMIT
from dkronpy.core.values.units import SECOND
from dkronpy.storage.history.contract import Retention

MINUTE, HOUR, DAY = 60 * SECOND, 3600 * SECOND, 86_400 * SECOND


@pytest.mark.parametrize(
    ("steady", "age", "failed_age"),
    [(0, NO_LIMIT, NO_LIMIT), (MINUTE, MINUTE, NO_LIMIT), (HOUR - 1, MINUTE, NO_LIMIT), (HOUR, MINUTE, 90 * DAY)],
)
def test_an_age_limit_applies_after_that_time_or_an_hour_of_steady_clock(
    steady: int, age: int, failed_age: int
) -> None:
    policy = Retention(5, MINUTE, 1000, 7, 90 * DAY)
    assert trusted_limits(policy, steady) == Retention(5, age, 1000, 7, failed_age)
    assert trusted_limits(Retention(5), steady) == Retention(5)
