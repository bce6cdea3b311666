"""Draws chains and their edits, and writes them as a user's file would."""

import random
from collections.abc import Iterator
from itertools import count
from typing import Any

from tests.simulation.chains.touched.story import CHAIN, RENAMED, Step, Version

ROLE = "finance"
NOTHING_TO_DO_CODE = 3


class Author:
    """Writes one version after the other. No label is used for two steps."""

    def __init__(self, rng: random.Random) -> None:
        self._rng = rng
        self._labels = (f"s{number}" for number in count(1))

    def draw(self) -> Version:
        steps = [Step(next(self._labels))]
        for _ in range(self._rng.randint(1, 4)):
            steps.append(self._draw_step(steps, 1))
        for on, chance in (("failure", 0.5), ("always", 0.8)):
            if self._rng.random() < chance:
                steps.append(Step(next(self._labels), on=on))
        return tuple(steps)

    def edit(self, old: Version, number: int) -> Version:
        rng = self._rng
        while True:
            steps = [*old]
            for _ in range(rng.choice([1, 1, 2])):
                self._change(steps, number)
            if rng.random() < 0.4:
                steps = [step._replace(changed=number) for step in steps]
            new = tuple(_without_stray_parents(steps))
            # An approval on the first step would be that of the whole chain.
            if new != old and 2 <= len(new) <= 8 and not (new[0].is_handler or new[0].needs_approval):
                return new

    def _draw_step(self, earlier: list[Step], number: int) -> Step:
        rng = self._rng
        step = Step(next(self._labels), number, rng.choice([*["success"] * 8, "failure", "always"]))
        if step.is_handler:
            return step
        labels = [each.label for each in earlier if not each.is_handler]
        after = rng.sample(labels, min(rng.choice([0, 0, 1, 2]), len(labels)))
        return step._replace(after=tuple(after), needs_approval=rng.random() < 0.2)

    def _change(self, steps: list[Step], number: int) -> None:
        rng = self._rng
        index = rng.randrange(len(steps))
        step = steps[index]
        match rng.choice(["add", "add", "remove", "swap", "rename", "replace", "command"]):
            case "add":
                steps.insert(index, self._draw_step(steps[:index], number))
            case "remove":
                del steps[index]
            case "swap":
                steps[index - 1], steps[index] = step, steps[index - 1]
            case "command":
                steps[index] = step._replace(changed=number)
            case kind:
                label = step.label + RENAMED if kind == "rename" else next(self._labels)
                steps[index] = step._replace(label=label, changed=number)
                for place, each in enumerate(steps):
                    steps[place] = each._replace(after=tuple(label if one == step.label else one for one in each.after))


def _without_stray_parents(steps: list[Step]) -> Iterator[Step]:
    for index, step in enumerate(steps):
        earlier = {each.label for each in steps[:index]}
        yield step._replace(after=tuple(label for label in step.after if label in earlier))


def write_file(version: Version, former_labels: dict[str, str], **chain_fields: Any) -> dict[str, Any]:
    steps = []
    for step in version:
        fields: dict[str, Any] = {"name": step.label, "command": step.command, "on": step.on, "strict": False}
        if step.after:
            fields["depends_on"] = [*step.after]
        if step.needs_approval:
            fields["approval"] = {"role": ROLE, "timeout": "20s"}
        if step.label in former_labels:
            fields["renamed_from"] = f"{CHAIN}-{former_labels[step.label]}"
        if steps:
            fields["catchup"] = {"window": "8s"}  # A long freeze outlasts it.
        steps.append(fields)
    return {"name": CHAIN, "nothing_to_do": NOTHING_TO_DO_CODE, **chain_fields, "steps": steps}
