"""What happened to a chain: what its users did, what they were told, and what the node ran. Times are in seconds.

A night is one run of the chain with all its reruns. It is known by the second that it runs for."""

from dataclasses import dataclass, field
from enum import StrEnum
from typing import NamedTuple

CHAIN = "etl"
RENAMED = "x"
"""Each rename appends this to a label."""


def identify(label: str) -> str:
    """Return what the labels of a step before and after a rename have in common."""
    return label.rstrip(RENAMED)


class Step(NamedTuple):
    label: str
    changed: int = 1
    """The version that last changed its command."""
    on: str = "success"
    after: tuple[str, ...] = ()
    """Its `depends_on`."""
    needs_approval: bool = False

    @property
    def command(self) -> str:
        return f"{CHAIN} v{self.changed} {self.label}"

    @property
    def is_handler(self) -> bool:
        return self.on != "success"

    def __str__(self) -> str:
        details = [f"on {self.on}"] * self.is_handler + [f"after {label}" for label in self.after]
        return f"{self.label}({', '.join([f'v{self.changed}', *details, *['approval'] * self.needs_approval])})"


type Version = tuple[Step, ...]


class Result(StrEnum):
    SUCCESS = "success"
    NOTHING_TO_DO = "nothing to do"
    FAILED = "failed"


@dataclass
class Entry:
    """An execution in the node's ledger."""

    night: int
    command: str
    start: float
    end: float
    result: Result = Result.SUCCESS
    run_id: int = 0

    @property
    def label(self) -> str:
        return self.command.split()[-1]


class Start(NamedTuple):
    """A fire, a run by hand or a rerun that the server has accepted. Each begins a try."""

    at: float
    night: int
    kind: str = "fire"
    """`fire`, `run` or `rerun`."""
    step: str = ""
    """The step from which it was asked for, if any."""


class Reading(NamedTuple):
    """The state that the API gave for a night."""

    at: float
    night: int
    state: str

    @property
    def has_ended(self) -> bool:
        return self.state not in ("running", "waiting")


@dataclass
class Story:
    versions: dict[int, Version] = field(default_factory=dict)
    in_force: list[tuple[float, frozenset[int]]] = field(default_factory=list)
    """From each time on, the versions with which a run may begin. An unfinished apply leaves several."""
    may_skip: bool = False
    """Whether the chain's `concurrency` can keep a run from beginning."""
    starts: list[Start] = field(default_factory=list)
    kills: list[tuple[float, int]] = field(default_factory=list)
    """When a night was killed as a whole."""
    approved: set[tuple[str, int]] = field(default_factory=set)
    """Steps, as `identify` names them, with the ids of their runs."""
    freezes: list[tuple[float, float]] = field(default_factory=list)
    deletions: list[float] = field(default_factory=list)
    restores: list[float] = field(default_factory=list)
    readings: list[Reading] = field(default_factory=list)
    ledger: list[Entry] = field(default_factory=list)
    notes: list[tuple[float, str]] = field(default_factory=list)
    """What the users did, in words. The checker doesn't read it."""

    def tell(self) -> str:
        lines = self.notes + [
            (each.start, f"    night {each.night}: {each.command}, {each.result} at {each.end:.2f}")
            for each in self.ledger
        ]
        shown: dict[int, str] = {}
        for at, night, state in self.readings:
            if shown.get(night) != state:
                shown[night] = state
                lines.append((at, f"    night {night} reads as {state}"))
        return "\n".join(f"{at:7.2f} {text}" for at, text in sorted(lines, key=lambda line: line[0]))
