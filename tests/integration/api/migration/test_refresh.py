"""POST /v1/comparisons/refresh."""

from pathlib import Path

from aiohttp.test_utils import TestClient, TestServer

from tests.support.agents.api_node import api_node


async def test_it_says_what_is_lacking(tmp_path: Path) -> None:
    async with api_node(tmp_path) as node, TestClient(TestServer(node.app)) as api:
        assert await (await api.post("/v1/comparisons/refresh")).json() == {"lacking": ""}
        node.cluster.leader_name = None
        assert await (await api.post("/v1/comparisons/refresh")).json() == {"lacking": "no server leads"}
