"""The words for what became of a fire or a run."""

from __future__ import annotations

from dkronpy.api.runs.explain_words import standing
from dkronpy.core.model.dependency import Dependency, Parent
from dkronpy.core.model.runs.execution import ParentRun


def test_the_oldest_run_of_each_parent_counts() -> None:
    dependency = Dependency((Parent("load"), Parent("check")))
    met = [ParentRun("check", 1, at=1), ParentRun("check", 2, at=2)]
    words = "Done: check, which ended on 1. Still waiting for load."
    assert standing(dependency, met, str) == words
