"""POST /v1/comparisons/refresh."""

from aiohttp.test_utils import TestClient

from tests.support.agents.api_node import ApiNode


async def test_it_says_what_is_lacking(node: ApiNode, api: TestClient) -> None:
    assert await (await api.post("/v1/comparisons/refresh")).json() == {"lacking": ""}
    node.cluster.leader_name = None
    assert await (await api.post("/v1/comparisons/refresh")).json() == {"lacking": "no server leads"}
