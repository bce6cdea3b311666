"""Distributes the tests among the processes of `pytest -n` (see `./test`)."""

from __future__ import annotations

import pytest
from xdist.scheduler import LoadScopeScheduling

from tests.support import programs

_DASHBOARD = "tests/cluster/dashboard/"


class ByServers(LoadScopeScheduling):
    """Keeps tests that share servers in one process, so that each server starts once."""

    def _split_scope(self, nodeid: str) -> str:
        file = nodeid.partition("::")[0]
        if file.startswith("tests/docs/"):  # each page has its own servers
            return nodeid
        if file.startswith(_DASHBOARD) and not file.endswith("test_scale.py"):
            return f"{_DASHBOARD} {file < _DASHBOARD + 'test_p'}"  # two halves, or they would outlast all other tests
        if file.startswith("tests/integration/") and (servers := programs.in_parameters(nodeid)):
            return servers[0]
        return file


@pytest.hookimpl
def pytest_xdist_make_scheduler(config: pytest.Config, log: object) -> ByServers:
    return ByServers(config, log)
