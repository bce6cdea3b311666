"""A waiting run's values must still fit the job's parameters when it starts."""

import pytest
from msgspec.structs import replace

from dkronpy.core.model.parameter import Parameter, ParameterType
from dkronpy.core.values.units import HOUR
from tests.simulation.gate.test_cases import NIGHTLY, Day

COUNT = Parameter("N", ParameterType.INTEGER, max="1000")


@pytest.mark.parametrize(
    ("parameters", "outcome"),
    [
        ((replace(COUNT, max="900"), Parameter("M", default="1")), ("success", "")),
        ((replace(COUNT, max="10"),), ("skipped", "missing_data")),
        ((Parameter("M"),), ("skipped", "missing_data")),
    ],
)
def test_an_edit_of_the_parameters_while_a_run_waits(parameters, outcome):
    job = replace(NIGHTLY, schedule="@manually", parameters=(COUNT,))
    day = Day(job)
    day.trigger("job", at=day.now + 2 * HOUR, env={"N": "900"})
    day.until(1)
    day.put(replace(job, parameters=parameters))
    day.until(4)
    assert day.outcomes() == [outcome]
