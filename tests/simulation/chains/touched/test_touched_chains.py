"""Drawn chains that users touch while they run. `report.py` counts the findings by law, and tells a seed's story."""

import pytest

from tests.conftest import seeds
from tests.simulation.chains.touched.laws import check
from tests.simulation.chains.touched.users import play

REORDERED_SEED = 230
"""Here the steps are reordered while a rerun waits."""


@pytest.mark.parametrize("seed", sorted({*range(5), REORDERED_SEED, *seeds(10, full=300)}))
def test_a_chain_keeps_its_laws_whatever_users_do(seed: int) -> None:
    story = play(seed)
    assert check(story) == [], story.tell()


@pytest.mark.parametrize("seed", seeds(2, full=50))
def test_a_chain_whose_file_stays_keeps_its_laws_despite_kills_and_failovers(seed: int) -> None:
    story = play(seed, ["kill", "kill_step", "fail_over"])
    assert len(story.ledger) >= 5
    assert check(story) == [], story.tell()
