"""Which runs of parents start a dependent job together."""

from collections.abc import Sequence

from dkronpy.core.model.dependency import Dependency, Parent, ParentMatch
from dkronpy.core.model.runs.execution import ParentRun
from dkronpy.core.planner.chains.kinship import Kinship
from dkronpy.core.planner.chains.matching import MAX_WAITING_RUNS_PER_PARENT, Join

AB = Dependency((Parent("a"), Parent("b")), window=10)


def match_parent_runs(dependency: Dependency, met: Sequence[ParentRun], new: ParentRun):
    join = Join(dependency, Kinship(dependency, lambda _: None))
    waiting, cycles = join.match(met, new)
    return join.limit(waiting), tuple(sorted((run for cycle in cycles for run in cycle.runs), key=lambda run: run.job))


def feed(dependency: Dependency, *runs: tuple[str, int]) -> tuple[list[list[tuple[str, int]]], list[tuple[str, int]]]:
    """Return the sets of runs that start the job, and the runs that still wait. `runs` are (parent, when it ended)."""
    met: tuple[ParentRun, ...] = ()
    started: list[list[tuple[str, int]]] = []
    for group, (name, at) in enumerate(runs):
        met, found = match_parent_runs(dependency, met, ParentRun(name, group, at))
        if found:
            started.append([(run.job, run.at) for run in found])
    return started, [(run.job, run.at) for run in met]


def test_the_oldest_runs_count_together() -> None:
    assert feed(AB, ("a", 1), ("a", 2), ("b", 3), ("b", 4)) == ([[("a", 1), ("b", 3)], [("a", 2), ("b", 4)]], [])


def test_a_job_can_ask_for_the_newest_runs() -> None:
    newest = Dependency(AB.parents, window=10, match=ParentMatch.NEWEST)
    assert feed(newest, ("a", 1), ("a", 2), ("b", 3), ("b", 4)) == ([[("a", 2), ("b", 3)]], [("b", 4)])


def test_the_window_includes_its_end() -> None:
    assert feed(AB, ("a", 1), ("b", 11))[0] == [[("a", 1), ("b", 11)]]
    assert feed(AB, ("a", 1), ("b", 12)) == ([], [("b", 12)])


def test_a_run_that_is_too_old_is_dropped() -> None:
    assert feed(AB, ("a", 1), ("a", 5), ("b", 15)) == ([[("a", 5), ("b", 15)]], [])


def test_runs_are_ordered_by_their_end() -> None:
    assert feed(AB, ("a", 20), ("b", 30), ("b", 22), ("a", 25)) == (
        [[("a", 20), ("b", 30)], [("a", 25), ("b", 22)]],
        [],
    )
    assert feed(AB, ("a", 20), ("a", 10), ("b", 12))[0] == [[("a", 10), ("b", 12)]]


def test_three_parents() -> None:
    three = Dependency((Parent("a"), Parent("b"), Parent("c")), window=10)
    assert feed(three, ("a", 1), ("b", 8), ("c", 12)) == ([], [("b", 8), ("c", 12)])
    assert feed(three, ("a", 1), ("b", 8), ("c", 12), ("a", 18))[0] == [[("a", 18), ("b", 8), ("c", 12)]]


def test_a_dropped_run_can_leave_another_without_a_partner() -> None:
    assert feed(AB, ("a", 1), ("a", 40), ("b", 20)) == ([], [("a", 40)])


def test_runs_of_former_parents_are_dropped() -> None:
    met, started = match_parent_runs(AB, [ParentRun("z", 1, 1)], ParentRun("a", 2, 2))
    assert (met, started) == ((ParentRun("a", 2, 2),), ())


def test_the_number_of_waiting_runs_is_limited() -> None:
    _, waiting = feed(AB, *(("a", at) for at in range(MAX_WAITING_RUNS_PER_PARENT + 5)))
    assert [at for _, at in waiting] == list(range(5, MAX_WAITING_RUNS_PER_PARENT + 5))
