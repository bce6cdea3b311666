"""What the run of a chain records: the version that it began with, and what has become of each step."""

import msgspec

from dkronpy.core.model.runs.node_results import NodeResult
from dkronpy.core.values.units import TimeNs


class ChainStep(msgspec.Struct, frozen=True, gc=False, array_like=True, omit_defaults=True):
    """A step in one version of a chain. The last two fields are only set in the record of a run."""

    label: str
    """Its name within the chain, which stays if its job is renamed."""
    job: str
    stamp: TimeNs
    """The `Job.stamp` of its definition."""
    after: tuple[int, ...] = ()
    """The positions of the steps that it follows. They come before it."""
    outcomes: dict[int, str] = {}
    """For those of them that don't have to succeed, the `ParentOutcome`."""
    on: str = ""
    """The `StepCondition` of a handler."""
    undoes: tuple[int, ...] = ()
    """The positions of the steps whose work it takes back."""
    run_id: int = 0
    status: str = ""
    """A `ParentStatus`. While the run is open, only the steps have one that it keeps from an earlier try."""

    @property
    def is_main(self) -> bool:
        """Whether it does the chain's work, instead of cleaning up or rolling back."""
        return not self.on and "failure" not in self.outcomes.values()


class ChainRecord(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """One try of a chain."""

    steps: tuple[ChainStep, ...]
    left_out: tuple[int, ...] = ()
    """The positions of the steps that are no part of the run, because it began at a later one."""
    kept: tuple[int, ...] = ()
    """The positions of the steps whose runs of an earlier try still count."""
    variables: tuple[str, ...] = ()
    """Those of the run's variables that all steps get. The step at which it begins also gets the others."""
    stop: str = ""
    """The `Reason` why it starts no further steps. Handlers only still run if that is `cancelled`."""
    results: tuple[NodeResult, ...] = ()
    """What its last steps have left for the jobs that depend on the chain."""
