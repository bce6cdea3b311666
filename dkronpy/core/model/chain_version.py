"""A chain is a job, its *head*, which the leader runs by starting its steps. The head says when, the steps what.

A *version* lists the steps, each with the *stamp* of its definition. The head is written after its steps, and a run
keeps the version that it began with. So no run sees half of an apply."""

from collections.abc import Iterable, Iterator, Sequence
from operator import attrgetter
from typing import Final

from msgspec.structs import replace

from dkronpy.client.short_form import HEAD_FIELDS
from dkronpy.core.model.dependency import ParentOutcome, StepCondition
from dkronpy.core.model.job import Job
from dkronpy.core.model.runs.chain_record import ChainStep

PINNED_FIELDS: Final = (
    "executor", "executor_config", "tags", "every_node", "same_node", "rollout", "wait_for_target", "catchup",
    "parameters", "parent_job", "depends_on", "chain", "first_step", "on", "undoes", "nothing_to_do", "retries",
    "retry", "processors", "timezone", "approval", "private_parents",
)  # fmt: skip
"""What a step does in a run is fixed when the run begins. Its other fields, such as `disabled`, apply at once."""
_pinned_values: Final = attrgetter(*PINNED_FIELDS)
_DEFAULTS: Final = Job("")


def with_stamp(job: Job, old: Job | None) -> Job:
    """Return an edited job with the stamp of the `old` one, unless it is a step whose pinned fields have changed."""
    if old is not None and job.chain and _pinned_values(job) == _pinned_values(old):
        return replace(job, stamped=old.stamped)
    return replace(job, stamped=job.since if job.chain else 0)


def as_pinned(live: Job, pinned: Job) -> Job:
    """Return a step as a run sees it that began with the definition `pinned`. Of two safeguards, both hold."""
    fields = dict(zip(PINNED_FIELDS, _pinned_values(pinned), strict=True))
    fields["approval"] = pinned.approval or live.approval
    fields["private_parents"] = tuple(sorted({*pinned.private_parents, *live.private_parents}))
    return replace(live, **fields, stamped=pinned.stamp)


def as_first_step(step: Job, head: Job) -> Job:
    """Return the first step with the parents of its chain, whose data and files it gets, and with its window."""
    private = (*step.private_parents, *head.private_parents)
    return replace(
        step, parent_job=head.parent_job, depends_on=head.depends_on, private_parents=private, catchup=head.catchup
    )


def as_retired(step: Job, by: str) -> Job:
    """Return a step that its chain no longer has, and that the leader deletes once no run needs it."""
    return replace(
        step, retired_by=by, first_step=False, parent_job="", depends_on=None, on=StepCondition.SUCCESS, undoes=()
    )


def build_version(head: Job, steps: Sequence[Job]) -> tuple[ChainStep, ...]:
    """Return the version with these steps. They keep their order, except that each comes after its parents."""
    by_name = {step.name: step for step in steps}
    labels = {step.job: step.label for step in head.version}
    positions: dict[str, int] = {}
    version: list[ChainStep] = []

    def add(step: Job) -> None:
        parents = [each for each in (step.dependency.parents if step.dependency else ()) if each.job in by_name]
        for parent in parents:
            if parent.job not in positions:
                add(by_name[parent.job])
        label = step.name.removeprefix(f"{head.name}-")
        outcomes = {positions[each.job]: each.on.value for each in parents if each.on is not ParentOutcome.SUCCESS}
        after = tuple(positions[parent.job] for parent in parents)
        on = step.on.value if step.is_handler else ""
        positions[step.name] = len(version)
        label = labels.get(step.name, label) if label == step.name else label
        undoes = tuple(positions[name] for name in step.undoes if name in positions)
        version.append(ChainStep(label, step.name, step.stamp, after, outcomes, on, undoes))

    for step in steps:
        if step.name not in positions:
            add(step)
    return tuple(version)


def find_unfinished_steps(head: Job, steps: Iterable[Job]) -> list[str]:
    """Return the stored steps that differ from the head's version, because an apply was stopped before its end."""
    stamps = {step.job: step.stamp for step in head.version}
    stored = {step.name: step.stamp for step in steps if not step.retired_by}
    return sorted({name for name, _ in stamps.items() ^ stored.items()})


def find_later_steps(version: Sequence[ChainStep], first: Iterable[int]) -> set[int]:
    """Return these positions, and those of all steps that follow one of them."""
    found = {*first}
    for position, step in enumerate(version):
        if not found.isdisjoint(step.after):
            found.add(position)
    return found


def find_earlier_steps(version: Sequence[ChainStep], position: int) -> set[int]:
    """Return the positions of all steps that the one at this position follows."""
    found = {*version[position].after}
    for earlier in reversed(range(position)):
        if earlier in found:
            found.update(version[earlier].after)
    return found


def find_head_fields(step: Job, old: Job | None) -> Iterator[tuple[str, str]]:
    """Yield (field, message) for each field that an edit gives a step, although only its chain can have it."""
    if not step.chain:
        return
    for field in HEAD_FIELDS if step.first_step else ("schedule", "schedules"):
        kept = () if old is None or step.first_step else (getattr(old, field),)
        if getattr(step, field) not in (getattr(_DEFAULTS, field), "@manually", *kept):
            yield field, f"belongs to the whole chain: change the job {step.chain} instead"


def list_last_steps(steps: Sequence[Job]) -> list[Job]:
    """Return the steps with which the work of a chain ends."""
    version = build_version(_DEFAULTS, steps)
    followed = {version[parent].job for step in version if step.is_main for parent in step.after}
    last = {step.job for step in version if step.is_main} - followed
    return [step for step in steps if step.name in last]
