"""What `admission.py` has to know about the chains among its documents, before it has read their steps."""

from collections import defaultdict
from collections.abc import Callable, Container, Iterator, Mapping, Sequence
from typing import Any

from dkronpy.api.base.known_names import KnownNames
from dkronpy.client.short_form import MAX_STEPS, WORK_OPTIONS, split_off_head
from dkronpy.core.model.apply_request import ApplyRequest
from dkronpy.core.model.job import Job
from dkronpy.core.values.fields import SpecError
from dkronpy.core.values.scalars import object_or_empty
from dkronpy.util.plain_text import join_names


def add_heads(documents: Sequence[object], is_whole: Callable[[str], bool]) -> tuple[list[object], list[int]]:
    """Return the documents with a head for each chain that only has its steps, as in a backup of 0.6.0. The heads come
    last. Also return the positions of their first steps."""
    objects: dict[int, dict[str, Any]] = {index: each for index, each in enumerate(documents) if isinstance(each, dict)}
    heads = {str(each.get("name")) for each in objects.values() if each.get("steps")}
    steps = defaultdict[str, list[str]](list)
    for each in sorted(
        (each for each in objects.values() if each.get("chain")), key=lambda it: not it.get("first_step")
    ):
        steps[str(each["chain"])].append(str(each.get("name")))
    completed, positions = [*documents], list[int]()
    for index, each in objects.items():
        if (
            each.get("first_step")
            and (chain := str(each.get("chain"))) in steps
            and chain not in heads
            and is_whole(chain)
        ):
            head, completed[index] = split_off_head(each, steps[chain])
            completed.append(head)
            positions.append(index)
            heads.add(chain)
    return completed, positions


class ChainDocuments:
    def __init__(self, documents: Sequence[object], stored: Mapping[str, Job]) -> None:
        self._stored = stored
        self._heads = {str(each.get("name")): each for each in map(object_or_empty, documents) if each.get("steps")}

    @property
    def is_too_large(self) -> bool:
        return any(len(_as_list(head["steps"])) > MAX_STEPS for head in self._heads.values())

    def with_variables(self, known: KnownNames, chain: str) -> KnownNames:
        """A step can name the variables of its chain's schedules like those of the cluster."""
        if chain in self._heads:
            envs = [object_or_empty(each).get("env") for each in _as_list(self._heads[chain].get("schedules"))]
        else:
            envs = [entry.env for entry in self._stored[chain].schedules] if chain in self._stored else []
        names = {name for env in envs for name in object_or_empty(env)}
        return known._replace(variables={*known.variables, *names}) if names and known.variables is not None else known

    def list_broken(self, rejected: Container[str]) -> Iterator[tuple[str, str]]:
        """Yield (job, message) for the head and all steps of each chain of which one is `rejected`."""
        for name, head in self._heads.items():
            parts = [name, *map(str, _as_list(head["steps"]))]
            if lost := [each for each in parts if each in rejected]:
                yield from ((each, f"the chain {name} can't be restored without {lost[0]}") for each in parts)


def without_steps(document: object, old: Job, request: ApplyRequest) -> object:
    """Return the document of a job that takes the place of the `old` chain, if that is meant. Raises SpecError."""
    data = object_or_empty(document)
    if "steps" in data or not any(map(data.get, ("executor", *WORK_OPTIONS))):
        return document
    if data.get("renamed_from") in old.steps or (old.applied_set and old.applied_set == request.applied_set):
        return data | {"steps": []}
    problem = f"there is a chain {old.name}, with the steps {join_names(old.steps)}"
    raise SpecError([("name", f"{problem}: if this job replaces them, write steps: []. Or choose another name")])


def _as_list(value: object) -> list[object]:
    return value if isinstance(value, list) else []
