"""Dependent jobs and their parents."""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence
from enum import StrEnum
from typing import Annotated, Any, Final

from pydantic import Field, GetJsonSchemaHandler
from pydantic_core import CoreSchema

from dkronpy.core.values.document import Document
from dkronpy.core.values.fields import CHOICE, MAX_TEXT, Duration, List
from dkronpy.core.values.units import SECOND

# ---- What a dependent job waits for: its parents, the required outcomes, and the parents' runs that count so far.

MAX_PARENTS: Final = 20


class Outcome(StrEnum):
    """How a parent's run must end to count."""

    SUCCESS = "success"
    """Every node succeeded, on its last attempt."""
    FAILURE = "failure"
    """It ran, but did not succeed on every node."""
    COMPLETION = "completion"
    """It ran, whatever the result."""

    def met(self, *, success: bool) -> bool:
        """Whether a run with this result counts."""
        return self is Outcome.COMPLETION or success is (self is Outcome.SUCCESS)


class Require(StrEnum):
    """Whether a run needs all of the job's parents, or just one."""

    ALL = "all"
    """One run of each parent, all within the window, together start one run."""
    ANY = "any"
    """Each run of any parent starts one run."""


class Parent(Document, frozen=True, gc=False, omit_defaults=True):
    """A parent and the outcome that its run must have. Users may write just the name, which means success."""

    job: Annotated[str, Field(min_length=1, max_length=MAX_TEXT)]
    on: Annotated[Outcome, CHOICE] = Outcome.SUCCESS

    @classmethod
    def expanded(cls, data: Any) -> Any:
        return {"job": data} if isinstance(data, str) else data

    @classmethod
    def __get_pydantic_json_schema__(cls, schema: CoreSchema, handler: GetJsonSchemaHandler) -> dict[str, Any]:
        return {"oneOf": [{"type": "string", "minLength": 1, "maxLength": MAX_TEXT}, handler(schema)]}


class Dependency(Document, frozen=True, gc=False, omit_defaults=True):
    """The parents of a job, and how their runs start it."""

    parents: Annotated[List[Parent], Field(max_length=MAX_PARENTS, json_schema_extra={"minItems": 1})]
    require: Annotated[Require, CHOICE] = Require.ALL
    """`all`: one run of each parent together start one run. `any`: each run of a parent starts one."""
    window: Duration = 86_400 * SECOND
    """With `all`: how far apart the parents' runs may end to count together."""

    @classmethod
    def expanded(cls, data: Any) -> Any:
        return {"parents": data} if isinstance(data, (str, list)) else data

    def check(self) -> None:
        if not self.parents:
            raise ValueError("has no parents: write parents: [extract, {job: check, on: completion}]")
        if twice := {name for name in self.names if self.names.count(name) > 1}:
            raise ValueError(f"names {', '.join(sorted(twice))} twice")
        if self.window < SECOND:
            raise ValueError("window must be at least 1s")

    @property
    def names(self) -> tuple[str, ...]:
        """The parents' names."""
        return tuple(parent.job for parent in self.parents)

    @property
    def alone(self) -> bool:
        """Whether one parent's run is enough to start the job."""
        return self.require is Require.ANY or len(self.parents) == 1

    def condition(self, parent: str) -> Outcome | None:
        """Return the outcome that this parent's run must have; None if the job does not depend on it."""
        return next((each.on for each in self.parents if each.job == parent), None)


# ---- The graph of jobs and their parents: ancestors, loops, and an order in which parents come first.


class LoopError(ValueError):
    """Raised for jobs that would start each other forever. `path` leads from a job through its dependents back to
    it."""

    def __init__(self, path: Sequence[str]) -> None:
        super().__init__(f"a loop of parents: {' → '.join(path)}")
        self.path = tuple(path)


def ancestors(name: str, parents: Callable[[str], Collection[str]], most: int | None = None) -> list[str]:
    """Return the job's parents, their parents and so on, the nearest first. `parents` returns the parents of a job, and
    none for an unknown one. Ends the search once it has found `most` ancestors.

    Raises LoopError if the job is its own ancestor."""
    children: dict[str, str] = {}
    wave = [name]
    for job in wave:
        if most is not None and len(wave) > most:
            break
        for parent in parents(job):
            if parent == name:
                raise LoopError([name, *_down(job, name, children)])
            if parent not in children:
                children[parent] = job
                wave.append(parent)
    return wave[1:]


def _down(job: str, name: str, children: Mapping[str, str]) -> list[str]:
    path = [job]
    while path[-1] != name:
        path.append(children[path[-1]])
    return path


def generations(jobs: Mapping[str, Collection[str]]) -> list[list[str]]:
    """Group the jobs so that each is in a later group than its parents. `jobs` maps each job to its parents; parents
    that are not in `jobs` are ignored. Raises LoopError."""
    left = {name: {parent for parent in parents if parent in jobs} for name, parents in jobs.items()}
    children: dict[str, list[str]] = {}
    for name, parents in left.items():
        for parent in parents:
            children.setdefault(parent, []).append(name)
    layers: list[list[str]] = []
    wave = [name for name, parents in left.items() if not parents]
    while wave:
        layers.append(wave)
        following: list[str] = []
        for name in wave:
            del left[name]
            for child in children.get(name, ()):
                left[child].discard(name)
                if not left[child]:
                    following.append(child)
        wave = following
    if left:
        raise LoopError(_loop(left))
    return layers


def _loop(left: Mapping[str, Collection[str]]) -> list[str]:
    """Return a loop. Each of the given jobs must have a parent among them."""
    path = [next(iter(left))]
    while (parent := min(left[path[-1]])) not in path:
        path.append(parent)
    return [parent, *path[path.index(parent) :][::-1]]
