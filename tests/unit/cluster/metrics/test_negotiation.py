"""`/metrics` answers in a version of the text format that the scraper accepts."""

import pytest
from aiohttp.test_utils import make_mocked_request

from dkronpy.api.cluster.monitoring import MetricsRoutes
from dkronpy.cluster.metrics.node import Metrics


@pytest.mark.parametrize(
    "accept", ["", "*/*", "text/plain;version=0.0.4", "application/openmetrics-text;version=1.0.0,text/plain;q=0.5"]
)
async def test_version_0_0_4_unless_the_scraper_asks_for_a_later_one(accept: str) -> None:
    request = make_mocked_request("GET", "/metrics", headers={"Accept": accept})
    response = await MetricsRoutes(Metrics()).get(request)
    assert response.headers["Content-Type"] == "text/plain; version=0.0.4; charset=utf-8"
