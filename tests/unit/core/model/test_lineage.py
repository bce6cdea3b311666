"""The graph of jobs and their parents."""

import random
from itertools import pairwise

import pytest

from dkronpy.core.model.dependency import DependencyLoopError, find_ancestors, topological_layers


def test_ancestors_come_nearest_first_and_once() -> None:
    graph = {"d": ["b", "c"], "b": ["a"], "c": ["a", "gone"], "a": []}
    assert find_ancestors("d", lambda name: graph.get(name, [])) == ["b", "c", "a", "gone"]
    assert find_ancestors("a", lambda name: graph.get(name, [])) == []


@pytest.mark.parametrize(
    ("graph", "path"),
    [
        ({"a": ["a"]}, "a → a"),
        ({"a": ["b"], "b": ["a"]}, "a → b → a"),
        ({"a": ["x", "d"], "d": ["c"], "c": ["b"], "b": ["a"], "x": []}, "a → b → c → d → a"),
    ],
)
def test_a_loop_is_listed_from_parent_to_dependent(graph: dict[str, list[str]], path: str) -> None:
    with pytest.raises(DependencyLoopError, match=f": {path}$"):
        find_ancestors("a", lambda name: graph[name])
    with pytest.raises(DependencyLoopError) as caught:
        topological_layers(graph)
    found = caught.value.path
    assert found[0] == found[-1]
    assert all(parent in graph[child] for parent, child in pairwise(found))


def test_jobs_outside_a_loop_are_not_in_its_path() -> None:
    with pytest.raises(DependencyLoopError) as caught:
        topological_layers({"top": [], "below": ["b"], "a": ["b", "top"], "b": ["a"]})
    assert set(caught.value.path) == {"a", "b"}


@pytest.mark.parametrize("seed", range(20))
def test_sorts_jobs_after_their_parents(seed: int) -> None:
    rng = random.Random(seed)
    names = [f"j{number}" for number in range(40)]
    graph = {name: rng.sample(names[:index], min(index, rng.randrange(4))) for index, name in enumerate(names)}
    graph["j0"] = ["elsewhere"]
    shuffled = dict(rng.sample(list(graph.items()), len(graph)))
    order = topological_layers(shuffled)
    place = {name: number for number, wave in enumerate(order) for name in wave}
    assert place.keys() == graph.keys()
    for name, parents in graph.items():
        assert place[name] == max((place[parent] + 1 for parent in parents if parent in place), default=0)


def test_narrow_layers_finish_chains_before_they_begin_others() -> None:
    graph = {f"{chain}{step}": [f"{chain}{step - 1}"] for step in range(3) for chain in "abc"}
    layers = [" ".join(layer) for layer in topological_layers(graph, 2)]
    assert layers == ["a0 b0", "a1 b1", "a2 b2", "c0", "c1", "c2"]
