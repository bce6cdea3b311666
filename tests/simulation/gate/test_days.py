"""No execution starts against the manual's table, and the checker notices if one does."""

import pytest

from dkronpy.core.planner.starting import gate
from tests.conftest import QUICK, seeds
from tests.simulation.gate.checker import Checker
from tests.simulation.gate.days import Days


@pytest.mark.parametrize("seed", sorted(seeds(3, full=300)))
def test_every_start_follows_the_table(seed):
    assert [*Checker(Days(seed).live()).findings()] == []


@pytest.mark.parametrize(
    ("rule", "row"),
    [
        ("_excluded", "blackout"),
        *([] if QUICK else [("_paused", "paused"), ("_disabled", "disabled"), ("_restored", "restore")]),
    ],
)
def test_the_checker_finds_a_missing_rule(monkeypatch, rule, row):
    monkeypatch.setattr(gate, "RULES", [each for each in gate.RULES if each.find.__name__ != rule])
    assert any(row in kind for seed in range(10) for kind, _ in Checker(Days(seed).live()).findings())
