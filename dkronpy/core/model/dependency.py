"""Dependencies between jobs. A dependent job has no schedule: the runs of other jobs, its parents, start it."""

from collections import Counter, deque
from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import suppress
from enum import StrEnum
from graphlib import CycleError, TopologicalSorter
from typing import Annotated, Any, Final

from pydantic import Field, GetJsonSchemaHandler
from pydantic_core import CoreSchema

from dkronpy.client.short_form import MAX_STEPS
from dkronpy.core.values.document import Document
from dkronpy.core.values.fields import CHOICE, MAX_TEXT_CHARS, Duration, List
from dkronpy.core.values.units import DAY, SECOND

MAX_PARENTS: Final = 20
"""The limit for a job outside a chain. A step may follow all others."""


class ParentOutcome(StrEnum):
    """The way in which a parent's run must end to start the dependent job."""

    SUCCESS = "success"
    """Every node succeeded, on its last attempt."""
    FAILURE = "failure"
    """The parent ran, but did not succeed on every node."""
    COMPLETION = "completion"
    """The parent ran, with any result."""


class StepCondition(StrEnum):
    """When a step of a chain runs. A step with `failure` or `always` is a *handler*."""

    SUCCESS = "success"
    """If its parents have ended as `depends_on` says."""
    FAILURE = "failure"
    """Once the earlier steps have ended, if any of them has failed."""
    ALWAYS = "always"
    """Once the earlier steps have ended, in whatever way."""


class RequiredParents(StrEnum):
    """Whether a run needs all of the job's parents, or just one."""

    ALL = "all"
    """The job starts when every parent has a matching run."""
    ANY = "any"
    """Each run of any parent starts one run. A step of a chain runs once, when all its parents have ended."""


class ParentMatch(StrEnum):
    """Which waiting run of a parent is used, if no common ancestor decides that."""

    OLDEST = "oldest"
    """Each run is used once, oldest first, so the job runs as often as its slowest parent."""
    NEWEST = "newest"
    """The newest run is used, and older runs are dropped."""


class Parent(Document, frozen=True, gc=False, omit_defaults=True):
    """A parent and the outcome that its run must have. Users may write just the name, which means success."""

    job: Annotated[str, Field(min_length=1, max_length=MAX_TEXT_CHARS)]
    """The parent's name."""
    on: Annotated[ParentOutcome, CHOICE] = ParentOutcome.SUCCESS
    """How the parent's run must end."""

    @classmethod
    def expand_shorthand(cls, data: Any) -> Any:
        return {"job": data} if isinstance(data, str) else data

    @classmethod
    def __get_pydantic_json_schema__(cls, schema: CoreSchema, handler: GetJsonSchemaHandler) -> dict[str, Any]:
        return {"oneOf": [{"type": "string", "minLength": 1, "maxLength": MAX_TEXT_CHARS}, handler(schema)]}


class Dependency(Document, frozen=True, gc=False, omit_defaults=True):
    """The parents of a job, and how their runs start it."""

    parents: Annotated[List[Parent], Field(max_length=MAX_STEPS, json_schema_extra={"minItems": 1})]
    """The parent jobs, as names or objects. You can also write this list directly as `depends_on`."""
    require: Annotated[RequiredParents, CHOICE] = RequiredParents.ALL
    """Whether the job waits for `all` parents, or runs after `any` of them."""
    window: Duration = DAY
    """With `require: all`, how far apart the runs of parents without a common ancestor may end."""
    match: Annotated[ParentMatch, CHOICE] = ParentMatch.OLDEST
    """With `require: all`, which waiting run is used if the parents have no common ancestor."""

    @classmethod
    def expand_shorthand(cls, data: Any) -> Any:
        return {"parents": data} if isinstance(data, (str, list)) else data

    def check(self) -> None:
        if not self.parents:
            raise ValueError("has no parents: write parents: [extract, {job: check, on: completion}]")
        if duplicates := {name for name, count in Counter(self.names).items() if count > 1}:
            raise ValueError(f"names {', '.join(sorted(duplicates))} twice")
        if self.window < SECOND:
            raise ValueError("window must be at least 1s")

    @property
    def names(self) -> tuple[str, ...]:
        # Every walk of the graph asks, and a generator is slower.
        return tuple([parent.job for parent in self.parents])

    @property
    def needs_only_one_parent(self) -> bool:
        return self.require is RequiredParents.ANY or len(self.parents) == 1

    def required_outcome(self, parent: str) -> ParentOutcome | None:
        """Return the outcome that this parent's run must have; None if the job does not depend on it."""
        return next((each.on for each in self.parents if each.job == parent), None)


# ---- The graph of jobs and their parents: ancestors, loops, and an order in which parents come first.


class DependencyLoopError(ValueError):
    """Raised for jobs that would start each other forever. `path` lists them, from a job back to itself."""

    def __init__(self, path: Sequence[str]) -> None:
        super().__init__(f"a loop of parents: {' → '.join(path)}")
        self.path = tuple(path)


def find_ancestors(name: str, parents: Callable[[str], Collection[str]], limit: int | None = None) -> list[str]:
    """Return a job's ancestors, the nearest first, and stop searching once `limit` are found. `parents` returns the
    parents of a job, or nothing for an unknown job. Raises DependencyLoopError if the job is its own ancestor."""
    children: dict[str, str] = {}
    queue = [name]
    for job in queue:
        if limit is not None and len(queue) > limit:
            break
        for parent in parents(job):
            if parent == name:
                path = [name, job]
                while path[-1] != name:
                    path.append(children[path[-1]])
                raise DependencyLoopError(path)
            if parent not in children:
                children[parent] = job
                queue.append(parent)
    return queue[1:]


def topological_layers(jobs: Mapping[str, Collection[str]], max_width: int | None = None) -> list[list[str]]:
    """Group jobs into layers so that each job comes after its parents. `jobs` maps each job to its parents, and parents
    that are not in `jobs` are ignored. With `max_width`, a layer's dependents come before the jobs that didn't fit into
    it. Raises DependencyLoopError."""
    graph = {name: {parent for parent in parents if parent in jobs} for name, parents in jobs.items()}
    sorter = TopologicalSorter[str](dict.fromkeys(jobs, ()))  # Adding all jobs first keeps their order.
    for name, parents in graph.items():
        sorter.add(name, *parents)
    with suppress(CycleError):  # The jobs of a loop never become ready, and are reported below.
        sorter.prepare()
    layers: list[list[str]] = []
    ready = deque(sorter.get_ready())
    while layer := [ready.popleft() for _ in range(min(len(ready), max_width or len(ready)))]:
        layers.append(layer)
        sorter.done(*layer)
        ready.extendleft(reversed(sorter.get_ready()))
    placed = {name for layer in layers for name in layer}
    if remaining := {name: parents - placed for name, parents in graph.items() if name not in placed}:
        raise DependencyLoopError(_find_loop(remaining))
    return layers


def _find_loop(remaining: Mapping[str, Collection[str]]) -> list[str]:
    """Return a loop. Each of the given jobs must have a parent among them."""
    positions: dict[str, int] = {}
    name = next(iter(remaining))
    while name not in positions:
        positions[name] = len(positions)
        name = min(remaining[name])
    return [name, *[*positions][positions[name] :][::-1]]
