"""Shows the steps of a chain's run as its record has them."""

from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from msgspec.structs import replace

from dkronpy.core.model.chain_version import find_earlier_steps
from dkronpy.core.model.dependency import Parent, ParentOutcome
from dkronpy.core.model.job import Job
from dkronpy.core.model.runs.execution import ParentStatus
from dkronpy.core.related_runs.chain_progress import OPEN_STATES, StepProgress, StepRun, StepState
from dkronpy.core.related_runs.chain_reruns import ChainTry

_STATES: Final[dict[str, StepState]] = {
    ParentStatus.SUCCESS: StepState.SUCCESS,
    ParentStatus.NOTHING_TO_DO: StepState.SUCCESS,
    ParentStatus.FAILED: StepState.FAILED,
    ParentStatus.PARTIALLY_FAILED: StepState.FAILED,
    ParentStatus.SKIPPED: StepState.SKIPPED,
    ParentStatus.BLOCKED: StepState.BLOCKED,
    ParentStatus.NOT_NEEDED: StepState.NOT_NEEDED,
}


def list_recorded_steps(
    current: ChainTry, earlier: Sequence[ChainTry], jobs: Mapping[str, Job]
) -> Iterator[StepProgress]:
    """Yield the steps of the `current` try, each after its parents. `earlier` are the other tries, the newest first."""
    steps, statuses = current.steps, current.list_statuses()
    left_out = () if current.head.steps is None else current.head.steps.left_out
    names = {step.job for step in steps}
    states: dict[int, StepState] = {}
    for position, step in enumerate(steps):
        if position in left_out:
            continue
        runs = [_as_step_run(each, step.job) for each in (current, *earlier)]
        own = tuple(filter(None, runs[:1]))
        after = [at for at in step.after if at in states]
        causes: list[str] = []
        if step.job in statuses:
            state = _STATES[statuses[step.job]]
        elif own:
            state = own[0].state
        elif causes := [steps[at].job for at in after if states[at] in OPEN_STATES]:
            state = StepState.WAITING
        else:
            causes = [name for name in jobs.get(step.job, Job("")).parents if name not in names]
            state = StepState.WAITING_FOR_PARENT if causes else StepState.WAITING
        if state is StepState.BLOCKED:
            before = find_earlier_steps(steps, position)
            causes = [steps[at].job for at in sorted(before) if states.get(at) in (StepState.FAILED, StepState.SKIPPED)]
        states[position] = state
        parents = tuple(Parent(steps[at].job, ParentOutcome(step.outcomes.get(at, "success"))) for at in after)
        others = {run.run_id: run for run in runs[1:] if run is not None and not (own and run.key == own[0].key)}
        yield StepProgress(step.job, parents, state, tuple(causes), own, (*others.values(),), chain=current.head.job)


def _as_step_run(each: ChainTry, name: str) -> StepRun | None:
    run = each.runs.get(name)
    return None if run is None else StepRun.of([*run.executions.values()])


def without_heads(steps: Sequence[StepProgress]) -> list[StepProgress]:
    """Return the steps without the chains that have begun. The first and the last steps of those get their edges."""
    heads = {step.job: step for step in steps if any(each.chain == step.job for each in steps if step.record)}
    followed = {parent.job for step in steps for parent in step.parents if step.chain}
    last = {name: [each.job for each in steps if each.chain == name and each.job not in followed] for name in heads}

    def list_parents(step: StepProgress) -> tuple[Parent, ...]:
        parents = step.parents or (heads[step.chain].parents if step.chain in heads else ())
        return tuple(replace(parent, job=name) for parent in parents for name in last.get(parent.job, [parent.job]))

    return [replace(step, parents=list_parents(step)) for step in steps if step.job not in heads]
