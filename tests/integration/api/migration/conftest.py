"""Gives the node the writers of migrations, and a leader that has no old schedulers to ask."""

import pytest

from dkronpy.features.migration.feature import MigrationFeature
from dkronpy.features.migration.service import MigrationService
from tests.support.agents.api_node import ApiNode


@pytest.fixture
def _no_polling(monkeypatch: pytest.MonkeyPatch) -> None:
    async def refresh(service: MigrationService) -> str:
        return "" if service._host.leader() else "no server leads"

    monkeypatch.setattr(MigrationService, "refresh", refresh)


@pytest.fixture
def node(_no_polling: None, node: ApiNode) -> ApiNode:
    feature = node.host.get_feature(MigrationFeature)
    node.moves, node.comparisons = feature.migrations, feature.comparisons
    return node
