"""Describes a run as spans. They hold no text from jobs or users, not even errors, because it may contain secrets."""

from collections.abc import Iterator
from hashlib import blake2b
from typing import NamedTuple

from dkronpy.core.model.runs.execution import Execution, Reason, Trigger
from dkronpy.core.planner.run import Run
from dkronpy.core.values.units import TimeNs


class SpanOutline(NamedTuple):
    """A span of a run. `part` tells it from the run's other spans, and is empty for the run's own."""

    part: str
    name: str
    start: TimeNs
    end: TimeNs
    attributes: dict[str, str | int]
    failure: str = ""


def derive_id(run: Execution, job_created: TimeNs, part: str, size_bytes: int) -> int:
    """Return an id for a part of a run. `job_created` tells clusters apart that run the same job at the same time."""
    identity = f"{run.job}/{job_created}/{run.run_id}/{part}"
    return int.from_bytes(blake2b(identity.encode(), digest_size=size_bytes).digest())


def find_causes(run: Execution) -> tuple[str, list[str]]:
    """Return the `traceparent` whose trace the run continues, or "", and those of its other causes. A job with several
    parents follows the one that ended last. A rerun doesn't follow its parents, whose trace may be days old. A step
    belongs to the span of its chain's run."""
    if run.origin is None:
        return "", []
    parents = [each.traceparent for each in sorted(run.origin.parents, key=lambda each: each.at) if each.traceparent]
    if run.trigger is Trigger.PARENT and parents and not (run.follows_step and run.origin.traceparent):
        return parents[-1], parents[:-1]
    return run.origin.traceparent, parents


def outline_run(run: Run) -> SpanOutline:
    """Return the span of a run that has ended. It begins when the run was due."""
    first = run.first
    start = first.decided if first.trigger is Trigger.BACKFILL else min(first.fire, first.decided)
    state = run.status().value if run.may_have_run else first.state.value
    attributes: dict[str, str | int] = {
        "dkron.job": run.job,
        "dkron.run_id": str(run.run_id),
        "dkron.trigger": first.trigger.value,
        "dkron.state": state,
    }
    if not run.may_have_run:
        attributes["dkron.reason"] = first.reason
    has_failed = run.has_failed
    if first.steps is not None and first.reason:
        attributes |= {"dkron.state": (state := first.state.value), "dkron.reason": first.reason}
        has_failed = has_failed and first.reason not in (Reason.REJECTED, Reason.SUPERSEDED)
    return SpanOutline("", run.job, start, run.ended_at, attributes, state if has_failed else "")


def outline_parts(run: Run, due: TimeNs) -> Iterator[SpanOutline]:
    """Yield the spans within a run that has ended: each attempt, and the waiting before it."""
    first = run.first
    if first.approval is not None:
        answered = first.approval.at or run.ended_at
        yield from _wait("approval", due, answered, Reason.APPROVAL.value)
        due = answered
    attempts = {(each.attempt, each.node): each for each in run.executions.values() if each.attempt}
    began = min(map(_start_of, attempts.values()), default=run.ended_at)
    reason = first.waited_for if attempts else first.reason
    yield from _wait("start", due, began, "" if reason == Reason.APPROVAL else reason)
    for attempt in attempts.values() if first.steps is None else ():  # A chain has its steps instead.
        if previous := attempts.get((attempt.attempt - 1, attempt.retry_of or attempt.node)):
            yield from _wait(attempt.id, previous.finished or due, _start_of(attempt), "retry")
        yield _outline_attempt(attempt)


def _start_of(attempt: Execution) -> TimeNs:
    """Return when an attempt started, or else when it was given up."""
    return attempt.started or attempt.finished or attempt.decided


def _wait(before: str, start: TimeNs, end: TimeNs, reason: str) -> Iterator[SpanOutline]:
    if end > start:
        yield SpanOutline(f"wait/{before}", "waiting", start, end, {"dkron.reason": reason} if reason else {})


def _outline_attempt(attempt: Execution) -> SpanOutline:
    attributes: dict[str, str | int] = {
        "dkron.job": attempt.job,
        "dkron.execution_id": attempt.id,
        "dkron.node": attempt.node,
        "dkron.state": attempt.state.value,
    }
    if attempt.exit_code is not None:
        attributes["process.exit.code"] = attempt.exit_code
    has_failed = not attempt.success if attempt.state.may_have_run else attempt.should_have_run
    start, failure = _start_of(attempt), attempt.state.value if has_failed else ""
    return SpanOutline(attempt.id, f"attempt {attempt.attempt}", start, attempt.finished or start, attributes, failure)
