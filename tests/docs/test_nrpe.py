"""Prometheus and the dashboard for Grafana show what docs/guides/from-nrpe.md says."""

from pathlib import Path

import pytest

from tests.docs.page import ROOT, Block, Reader, typed
from tests.support.features.removable import needs_all_features


@pytest.mark.needs("prometheus")
@pytest.mark.timeout(600)
@needs_all_features
def test_prometheus_answers_as_the_page_says(tmp_path: Path) -> None:
    ask = Block(0, "sh", text="python3 -m tests.docs.prometheus_queries\n")
    Reader.in_checkout(tmp_path).type([*typed(ROOT / "docs/guides/from-nrpe.md"), ask], within=500)
