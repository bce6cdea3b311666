"""A planned switch to the standby, and back, while more fires are due than either cluster can run."""

import time
from collections.abc import Callable

import pytest

from tests.cluster.features.test_standby import KEY
from tests.support.callbacks import (
    Call,
    assert_called_or_missed,
    callback_job,
    create_for_period,
    have_all_outcomes,
    receiving,
)
from tests.support.processes import HOST, Agent
from tests.support.waiting import until

pytestmark = [pytest.mark.full, pytest.mark.timeout(400)]

JOBS = 4000
SECONDS = 60


def test_no_fire_is_called_twice_and_urgent_jobs_miss_none(make_agent: Callable[..., Agent]) -> None:
    east, west = (make_agent(name, options=[KEY]) for name in ("east", "west"))
    east.start().job("urgent", "true")
    east.terminate()
    for one, other in ((east, west), (west, east)):
        one.options.append(f"--standby-of=http://{HOST}:{other.port}")
        one.start()
    calls: list[Call] = []
    with receiving(calls.append) as url:
        first = int(time.time()) + JOBS // 150
        jobs = [callback_job("urgent", "* * * * * *", url) | {"notify": {"level": "urgent"}}]
        jobs += [callback_job(f"job{n}", "* * * * * *", url) | {"catchup": {"window": "15s"}} for n in range(JOBS)]
        due = create_for_period(
            lambda job: east.call("POST", "/v1/jobs", job).json, jobs, range(first, first + SECONDS)
        )
        for number, target in enumerate((west, east), 1):
            time.sleep(max(first + number * SECONDS / 3 - time.time(), 0))
            assert not target.post("/v1/standby/promote")["standby"]
        time.sleep(max(first + SECONDS - time.time(), 0))
        until(lambda: have_all_outcomes(east.get("/v1/jobs"), due), 120, "each fire has an outcome")

    assert_called_or_missed(east.get("/v1/jobs"), calls, due)
    assert sum(call.job == "urgent" for call in calls) == due["urgent"] > 0
