"""The planner's one answer to why a run can't start. A record keeps it as a `Reason` with its `ReasonDetails`."""

from collections.abc import Sequence
from dataclasses import dataclass

from msgspec.structs import replace

from dkronpy.core.model.runs.execution import Execution, ExecutionState, Reason, ReasonDetails
from dkronpy.core.model.runs.explanation import describe_obstacle
from dkronpy.core.values.units import TimeNs


@dataclass(frozen=True, slots=True)
class WhyNot:
    """The reason why a run can't start now. `detail` is plain text if no program needs to read it. `absent_nodes` are
    matching nodes that are unavailable but may come back."""

    reason: Reason
    detail: ReasonDetails | str | None = None
    absent_nodes: Sequence[str] = ()

    def apply_to(
        self, run: Execution, state: ExecutionState, *, not_before: TimeNs = 0, finished: TimeNs | None = None
    ) -> Execution:
        """Return a copy of the run's record with the given state and this reason."""
        obstacle = None
        error = self.detail or ""
        if isinstance(error, ReasonDetails):
            obstacle = error
            error = describe_obstacle(error)
        return replace(
            run,
            state=state,
            reason=self.reason,
            error=error,
            obstacle=obstacle,
            not_before=not_before,
            finished=finished,
        )
