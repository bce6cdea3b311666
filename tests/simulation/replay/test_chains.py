"""A replay agrees with the decisions about dependent jobs."""

import pytest

from dkronpy.core.model.dependency import ParentMatch
from tests.conftest import seeds
from tests.simulation.chains.test_drawn_graphs import play
from tests.simulation.chains.test_several_roots import meet_after_different_runs
from tests.simulation.replay.test_replay import replayed


@pytest.mark.slow
@pytest.mark.parametrize("seed", seeds(2, full=30))
def test_drawn_graphs(seed: int) -> None:
    assert replayed(play(seed).world).deviations == []


@pytest.mark.parametrize("match", ParentMatch)
def test_branches_that_have_taken_different_runs_of_a_frequent_job(match: ParentMatch) -> None:
    chain, _ = meet_after_different_runs(match)
    assert replayed(chain).deviations == []
