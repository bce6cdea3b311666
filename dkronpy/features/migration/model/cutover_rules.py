"""Defines the rules of a cutover, which moves a job between its old scheduler and this cluster, in either direction.

Each fire must run on exactly one side, but the sides can't change at the same moment. So the job first gets a revision
under which its fires wait. Then the old job is stopped or resumed, which yields the cutover time. Finally, backdated
revisions assign the waiting fires to their sides. `Job.shadow` marks the old scheduler's."""

from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import Final

import msgspec
from msgspec.structs import replace

from dkronpy.core.model.job import CUTOVER_CATCHUP_WINDOW_NS, Catchup, CatchupPolicy, Concurrency, CutoverMarker, Job
from dkronpy.core.model.job_state import JobState
from dkronpy.core.model.nodes.member import Member
from dkronpy.core.planner.placement.targeting import capable_members, matching_node_names
from dkronpy.core.planner.timing.backlog import first_fire_between
from dkronpy.core.planner.timing.fires import count_fires, readable_schedule
from dkronpy.core.values.units import MINUTE, SECOND, DurationNs, TimeNs
from dkronpy.features.migration.model.migration import CutoverResult

MAX_CLOCK_SKEW_NS: Final = 2 * SECOND
"""How far the old scheduler's clock may be behind. The old job is only changed this long after the fires began to wait,
so that the old scheduler has passed every fire that this cluster has already decided."""
MIN_TIME_TO_NEXT_FIRE_NS: Final = 10 * SECOND
MAX_JOB_BYTES: Final = 60_000
"""Larger jobs can't be cut over, because one commit must hold several revisions of the job."""
UNKNOWN_DURATION_NS: Final = 10 * MINUTE
"""How long a job without a successful run is assumed to take."""

# ---- Before the fires wait.


def find_refusal_reason(job: Job, nodes: Sequence[Member], *, paused: bool) -> str:
    """Return why the job can't be cut over, or "". `nodes` are the members that accept runs."""
    if len(msgspec.json.encode(job)) > MAX_JOB_BYTES:
        return f"its definition has more than {MAX_JOB_BYTES} bytes: move its script into a file"
    if not job.shadow or job.disabled:
        return ""
    if paused:
        return "scheduling is paused here, so nobody would run it: run dkron unpause first"
    if not matching_node_names(job.tags, capable_members(job, nodes)):
        return "no live node here has its tags and can run it: start one, or change its tags"
    return ""


def find_postponement_reason(job: Job, now: TimeNs, *, in_flight: bool) -> str:
    """Return why this is a bad moment for a cutover, or "". `in_flight` says whether the job or a dependent has a run
    in flight here that must not overlap."""
    if in_flight:
        return "a run is in flight here, and the job does not allow overlap"
    fire = first_fire_between(job, now, now + MIN_TIME_TO_NEXT_FIRE_NS)
    # Waiting only helps if a longer pause follows. A job that fires every few seconds would be postponed for ever.
    if fire is not None and first_fire_between(job, fire, fire + 2 * MIN_TIME_TO_NEXT_FIRE_NS) is None:
        return "it is about to run"
    return ""


# ---- While they wait.


def build_waiting_revision(job: Job, now: TimeNs) -> Job:
    """Return the revision under which the job's fires wait."""
    return replace(job, since=max(now, job.since + 1), handover=CutoverMarker(open=True))


def waiting_since(job: Job, state: JobState) -> TimeNs | None:
    """Return the time after which all fires wait, or None until the leader has adopted the job's revision."""
    # The leader may have decided some more fires before it saw the revision.
    return max((job.since, *state.settled)) if state.adopted == job.since else None


class CombinedCutoverResult(msgspec.Struct, frozen=True):
    """The overall result for one job: either `refused`, `waiting`, or a cutover time for each node with the job."""

    cutover_times: dict[str, TimeNs] = {}
    refused: str = ""
    waiting: str = ""


def combine_results(results: Mapping[str, CutoverResult], *, begun: bool) -> CombinedCutoverResult:
    """Combine the nodes' results. Once the cutover has `begun`, a refusal only cancels it if all nodes refuse, because
    the others may already have changed their schedulers."""
    present = {node: result for node, result in results.items() if not result.absent}
    if not present:
        where = f" on {', '.join(results)}" if any(results) else ""
        fix = "import it again, or use --by-hand"
        return CombinedCutoverResult(refused=f"the old scheduler{where} doesn't have the job: {fix}")
    refused = _summarize_reasons({node: result.refused for node, result in present.items()})
    waiting = _summarize_reasons({node: result.waiting for node, result in present.items()})
    if refused and (not begun or all(result.refused for result in present.values())):
        return CombinedCutoverResult(refused=refused)
    if refused or waiting:
        return CombinedCutoverResult(waiting=refused or waiting)
    return CombinedCutoverResult({node: result.cut for node, result in present.items()})


def _summarize_reasons(by_node: Mapping[str, str]) -> str:
    """Return the first reason with its node, and how many more nodes have one."""
    reasons = [f"{node}: {text}" if node and node not in text else text for node, text in by_node.items() if text]
    if len(reasons) > 1:
        return f"{reasons[0]} (and {len(reasons) - 1} more)"
    return reasons[0] if reasons else ""


# ---- Afterwards.


def estimate_duration(states: Iterable[JobState]) -> DurationNs:
    """Return a generous estimate of how long one run of a chain takes, given the states of its jobs."""
    return sum(2 * max(state.durations) if state.durations else UNKNOWN_DURATION_NS for state in states)


def build_final_revisions(
    job: Job, cutover_times: Mapping[str, TimeNs], now: TimeNs, exclusive_for: DurationNs = 0
) -> list[Job]:
    """Return the revisions that end a cutover, oldest first. `cutover_times` are by node, and none may be later than
    `now`. If there are none, the cutover is cancelled and the job stays on its side. `exclusive_for` is how long one
    run takes if the job's runs must not overlap."""
    plain = replace(job, handover=None)
    # Revisions need distinct times, and `job.since + 1` is reserved for the first backdated one.
    last = replace(plain, shadow=job.shadow != bool(cutover_times), since=max(now, job.since + 2))
    if not job.awaits_cutover:
        return [last]
    starts = sorted({job.since + 1, *(time for time in cutover_times.values() if job.since < time < last.since)})
    is_rollback = last.shadow and not job.shadow
    would_overlap = is_rollback and _would_overlap(plain, cutover_times.values(), now, exclusive_for)
    backdated = [
        _build_backdated_revision(plain, start, cutover_times, would_overlap=would_overlap)
        for start, end in zip(starts, [*starts[1:], last.since], strict=True)
        if first_fire_between(plain, start, end + 1) is not None
    ]
    return [*backdated, last]


def _would_overlap(job: Job, cutover_times: Collection[TimeNs], now: TimeNs, exclusive_for: DurationNs) -> bool:
    """Whether the fires that have waited for a rollback could still be running when the old scheduler starts the job.
    Neither side can hold back the other's runs."""
    if not exclusive_for or (schedule := readable_schedule(job)) is None:
        return False
    late_runs = count_fires(job, schedule, job.since, max(cutover_times))
    if job.catchup.policy is CatchupPolicy.LATEST:
        late_runs = min(late_runs, 1)
    end = now + MIN_TIME_TO_NEXT_FIRE_NS + late_runs * exclusive_for
    return first_fire_between(job, min(cutover_times), end) is not None


def _build_backdated_revision(
    job: Job, start: TimeNs, cutover_times: Mapping[str, TimeNs], *, would_overlap: bool
) -> Job:
    """Return the revision for the fires between `start` and the next cutover time."""
    # The cutover has delayed these fires and releases them all at once, so they may start late and queue up.
    policy = CatchupPolicy.ALL if job.catchup.policy is CatchupPolicy.NONE else job.catchup.policy
    late = replace(
        job,
        since=start,
        handover=CutoverMarker(would_overlap=would_overlap),
        catchup=Catchup(max(job.catchup.longest_window, CUTOVER_CATCHUP_WINDOW_NS), policy),
        concurrency=Concurrency.ALLOW if job.may_overlap else Concurrency.QUEUE,
    )
    switched = {node for node, cutover_time in cutover_times.items() if cutover_time <= start}
    if not switched or len(switched) == len(cutover_times):
        return replace(late, shadow=job.shadow != bool(switched))
    elsewhere = tuple(sorted(cutover_times.keys() - switched if job.shadow else switched))
    return replace(late, shadow=False, handover=CutoverMarker(elsewhere=elsewhere, would_overlap=would_overlap))
