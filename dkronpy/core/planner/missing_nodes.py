"""Finds the nodes for a run. If there are none, decides how long the run waits and what is recorded in the end.

A run waits for its job's `wait_for_target`. Without that, it waits only for a matching node that is expected back, and
only until the job's catch-up window ends. The catch-up policy applies to fires, not to triggers.

If only some of its nodes are away, a run starts on the others. Each absent node gets an execution that stays unsent for
just as long, so that every node has an outcome."""

from collections.abc import Container, Sequence
from typing import Final

from msgspec.structs import replace

from dkronpy.core.model.job import MIN_DEFAULT_WINDOW_NS, CatchupPolicy, Job, RetryTarget
from dkronpy.core.model.job_state import JobState, last_finished_execution
from dkronpy.core.model.runs.execution import (
    CATCH_UP_REASONS,
    Execution,
    ExecutionState,
    Reason,
    ReasonDetails,
    SlotLimits,
    Trigger,
    parse_execution_id,
)
from dkronpy.core.planner.placement.targeting import UNIVERSAL_EXECUTORS, CandidateNodes, node_count
from dkronpy.core.planner.run import MAX_EXECUTIONS_PER_RUN, max_executions_for
from dkronpy.core.planner.scheduler_state import SchedulerState
from dkronpy.core.planner.timing.fires import ON_TIME_TOLERANCE_NS, catchup_window, next_fire
from dkronpy.core.planner.why_not import WhyNot
from dkronpy.core.schedule import Schedule
from dkronpy.core.schedule.base import END_OF_SCHEDULES_NS
from dkronpy.core.values.units import MINUTE, DurationNs, TimeNs
from dkronpy.util.plain_text import join_names, join_with_and, sort_naturally

MAX_FIRES_AWAITING_NODE: Final = 1000
"""How many of a job's fires can wait for a node. When there are more, the oldest are given up."""
ROLLOUT_LOST_AFTER_NS: Final = 30 * MINUTE
"""A node of a rollout may reboot in its job. It keeps its slot for at least this long, before it counts as failed."""
_MAX_NODES_WITHOUT_SIZE_CHECK: Final = 50
"""A run on this many nodes always fits into one record of the store."""
_MAX_LISTED_NODES: Final = 5
_MAX_NAMED_DRAINED_NODES: Final = 100


def find_nodes(scheduler: SchedulerState, job: Job, run: Execution | None = None) -> tuple[list[str], WhyNot | None]:
    """Return the nodes for a new run of the job, or why there are none. `run` is used to estimate the record's size.
    A rerun needs all of its `required_nodes`. Other runs start on those that are there. A chain needs none."""
    if job.steps:
        return [], None
    try:
        matches = scheduler.nodes.candidates.for_job(job, run.only if run else None)
    except ValueError as error:
        # Tags are checked when a job is written. A job that entered the store another way must not stop the plan.
        return [], WhyNot(Reason.NO_TARGET, f"tags: {error}")
    if run is not None and (wanted := required_nodes(scheduler, job, run)):
        unfit: list[str] = sorted(set(wanted).difference(matches.alive, dict(matches.absent)))
        away = [node for node in wanted if node not in matches.in_session and node not in unfit]
        needs_all = run.origin is not None and bool(run.origin.nodes)
        if len(unfit) == len(wanted) or (unfit and needs_all):
            detail = f"{join_names_with_verb(unfit, 'has', 'have')} left, or can no longer run the job"
            return [], WhyNot(Reason.NO_TARGET, detail)
        nodes = [node for node in wanted if node in matches.in_session]
        if away and (needs_all or not nodes):
            return [], WhyNot(Reason.NO_TARGET, absent_nodes=away)
    elif matches.has_choice:
        avoided = scheduler.nodes.deprioritized(job.name, scheduler.now) | scheduler.load.busy_nodes
        if job.concurrency_groups and (groups := scheduler.queue.node_groups(job)):
            avoided |= scheduler.runs.slots.find_crowded(groups, matches.in_session, matches.limit)
        nodes = matches.pick(scheduler.rng, avoided)
    else:
        nodes = matches.pick(scheduler.rng)
    if not nodes:
        away = matches.absent_labels or unknown_last_node(scheduler.state(job.name), scheduler.nodes.candidates)
        return [], WhyNot(Reason.NO_TARGET, executor_obstacle(job, matches.refusing), away)
    if len(nodes) > (max_nodes := _max_nodes(scheduler, job, run, nodes)):
        detail = f"{len(nodes)} nodes match; a run can have at most {max_nodes}"
        if max_nodes < MAX_EXECUTIONS_PER_RUN:
            detail += " with such long variables and names"
        return [], WhyNot(Reason.TOO_MANY_TARGETS, detail)
    return nodes, None


def required_nodes(scheduler: SchedulerState, job: Job, run: Execution) -> Sequence[str]:
    """Return the nodes that a request names, or that `same_node` asks for. Without any, the job's tags pick them."""
    named = () if run.origin is None else run.origin.nodes or run.named_nodes
    if named or not job.same_node or run.only is not None:
        return named
    nodes = [node for parent in (run.origin.parents if run.origin else ()) for node in parent.nodes]
    if job.is_handler and run.shared is not None:
        nodes = [*run.shared.nodes]
    if not nodes and job.parents and (last := last_finished_execution(scheduler.state(job.parents[0]))):
        return [parse_execution_id(last.id)[2]]
    return nodes


def _max_nodes(scheduler: SchedulerState, job: Job, run: Execution | None, nodes: Sequence[str]) -> int:
    if run is None or len(nodes) <= _MAX_NODES_WITHOUT_SIZE_CHECK:
        return MAX_EXECUTIONS_PER_RUN
    group = max(job.concurrency_groups, key=len, default="")
    if (limits := slot_limits(scheduler, job, run, len(nodes))) is not None:
        run = replace(run, limits=limits, waited_for=Reason.GROUP_FULL)
    return max_executions_for(replace(run, concurrency_group=group), nodes)


def slot_limits(scheduler: SchedulerState, job: Job, run: Execution, nodes: int) -> SlotLimits | None:
    """Return how a run on this number of nodes takes turns. A rerun's percentage includes the nodes it leaves out."""
    groups = scheduler.queue.node_groups(job) if job.concurrency_groups else ()
    if job.rollout is None:
        return SlotLimits(groups=groups) if groups else None
    kept = 0 if run.origin is None else len(run.origin.kept)
    return SlotLimits(job.rollout.slots(nodes + kept), job.rollout.stop_after or 0, groups)


def find_absent_nodes(scheduler: SchedulerState, job: Job, run: Execution, picked: Sequence[str]) -> list[str]:
    """Return the absent nodes that a run needs in addition to those that `find_nodes` has picked."""
    if job.steps:
        return []
    if required := required_nodes(scheduler, job, run):
        return sorted(set(required).difference(picked))
    if not (awaited := scheduler.nodes.candidates.for_job(job, run.only).awaited):
        return []
    count = node_count(job, run.only) or MAX_EXECUTIONS_PER_RUN
    if len(picked) >= count:
        return []
    taken = set(picked)
    absent = [node for node in awaited if node not in taken and scheduler.nodes.roster.is_expected(node, run.decided)]
    # Absent nodes must not make the run too large for those that are present.
    room = min(count, _max_nodes(scheduler, job, run, [*picked, *absent])) - len(picked)
    return absent[: max(room, 0)]


def find_drained_nodes(scheduler: SchedulerState, job: Job, run: Execution, chosen: int) -> tuple[str, ...]:
    """Return the nodes that a run with this number of `chosen` ones leaves out because they are drained."""
    if not scheduler.nodes.drained or required_nodes(scheduler, job, run):
        return ()
    if chosen >= (node_count(job, run.only) or MAX_EXECUTIONS_PER_RUN):
        return ()
    return tuple(sort_naturally(scheduler.nodes.candidates.for_job(job, run.only).drained)[:_MAX_NAMED_DRAINED_NODES])


def executor_obstacle(job: Job, refusing: Sequence[tuple[str, str]]) -> ReasonDetails | None:
    """Return the obstacle for a job that nodes refuse or whose executor they may lack. `refusing` has (node, reason)
    pairs. Return None if only the job's tags can be the cause."""
    if job.executor in UNIVERSAL_EXECUTORS and not refusing:
        return None
    by_reason: dict[str, list[str]] = {}
    for node, reason in refusing:
        by_reason.setdefault(reason, []).append(node)
    phrases = [f"on {_join_names(nodes)}, {reason}" for reason, nodes in by_reason.items()]
    refusals = "; ".join(phrases[:_MAX_LISTED_NODES])
    return ReasonDetails(executor=job.executor, tagged=bool(job.tags), refusals=refusals)


def unknown_last_node(state: JobState, candidates: CandidateNodes) -> Sequence[str]:
    """Return the node that ran the job last, as a sequence, if gossip doesn't know that node. It may still come back: a
    restarted server may not have met it yet, and gossip forgets a failed node after a day."""
    last = last_finished_execution(state)
    node = "" if last is None or last.external_id else parse_execution_id(last.id)[2]
    return (node,) if node and not candidates.knows(node) else ()


def node_wait_deadline(
    scheduler: SchedulerState, job: Job, missing: WhyNot, run: Execution, now: TimeNs, *, since: TimeNs
) -> TimeNs:
    """Return until when a run that was due at `since` waits for a node. It doesn't wait if that time has come."""
    if job.wait_for_target or not missing.absent_nodes:
        return now + job.wait_for_target
    # The limit of `@after` may end beyond any time that can be shown.
    return min(since + _node_wait_of(scheduler, job, run), END_OF_SCHEDULES_NS)


def max_node_wait(job: Job, schedule: Schedule | None, fire: TimeNs | None) -> DurationNs:
    """Return how long a fire waits for a node that is expected back. None stands for a run that a user starts."""
    return job.wait_for_target or _window(job, schedule, fire)


def _node_wait_of(scheduler: SchedulerState, job: Job, run: Execution) -> DurationNs:
    return job.wait_for_target or start_window(scheduler, job, run)


def start_window(scheduler: SchedulerState, job: Job, run: Execution) -> DurationNs:
    """Return how long a run may be kept from starting. By default, a step has the window of the fire that has started
    its chain, and a run for a later time has that of a one-time job."""
    if run.trigger is Trigger.SCHEDULE:
        return _window(job, scheduler.schedule(job), run.fire)
    if job.catchup.window is None:
        if run.is_planned:
            return job.catchup.longest_window
        if root := _scheduled_root(scheduler, job, run):
            return max(catchup_window(root, scheduler.schedule(root), run.chain_time), MIN_DEFAULT_WINDOW_NS)
    return _window(job, None, None)


def _window(job: Job, schedule: Schedule | None, fire: TimeNs | None) -> DurationNs:
    if fire is None:
        window = job.catchup.shortest_window
    elif job.catchup.policy is CatchupPolicy.NONE and (schedule is None or schedule.grace is None):
        window = 0
    else:
        window = catchup_window(job, schedule, fire)
    return max(window, ON_TIME_TOLERANCE_NS)


def _scheduled_root(scheduler: SchedulerState, job: Job, run: Execution) -> Job | None:
    """Return the job whose schedule has started the run or its chain, if any."""
    if run.trigger is Trigger.SCHEDULE:
        return job
    if run.is_for_past or run.chain.by_hand:
        return None
    return next((root for root in map(scheduler.jobs.get, run.chain.ancestors) if root and not root.parents), None)


def unsent_deadline(scheduler: SchedulerState, job: Job, execution: Execution) -> TimeNs:
    """Return until when an unsent execution waits for its node. It must not keep the job's next fire from starting on
    the other nodes."""
    since = execution.due if _is_timed_by_fire(execution) else execution.released_at
    until = since + _node_wait_of(scheduler, job, execution)
    if job.may_overlap and job.catchup.policy is not CatchupPolicy.LATEST:
        return until
    root = _scheduled_root(scheduler, job, execution)
    schedule = root and scheduler.schedule(root)
    following = root and schedule and next_fire(root, schedule, execution.chain_time)
    return min(until, following or until)


def _is_timed_by_fire(execution: Execution) -> bool:
    """Return whether the window began with the fire. That of a run that has queued for other runs begins at its
    start."""
    waited_for = execution.waited_for
    return execution.trigger is Trigger.SCHEDULE and (not waited_for or waited_for in CATCH_UP_REASONS)


def is_dispatch_expired(scheduler: SchedulerState, job: Job, execution: Execution, now: TimeNs) -> bool:
    """Return whether it is too late to send a first attempt that its node never got. The catch-up policy has already
    allowed the run, so it is ignored, and a run that was dispatched at the end of its window survives a failover."""
    if not _is_timed_by_fire(execution):
        return False
    window = max(catchup_window(job, scheduler.schedule(job), execution.fire), ON_TIME_TOLERANCE_NS)
    resendable = job.wait_for_target or min(window, MIN_DEFAULT_WINDOW_NS)
    is_in_window = not job.wait_for_target and now <= execution.due + window
    return not is_in_window and now > execution.released_at + resendable


def awaits_its_node(scheduler: SchedulerState, execution: Execution) -> bool:
    """Return whether a dispatched fire should keep waiting for its absent node, as it would if it had been due just
    after the node disappeared. Giving up is final, even if the node later shows that the run never started."""
    job = scheduler.job_of(execution)
    if job is None or execution.state is not ExecutionState.DISPATCHED or execution.key in scheduler.kills:
        return False
    is_first_unsent = execution.is_unsent and execution.attempt == 1
    if not is_first_unsent and (
        execution.trigger is not Trigger.SCHEDULE or (job.retries and job.retry.on is RetryTarget.ANY)
    ):
        return False
    try:
        matches = scheduler.nodes.candidates.for_job(job, execution.only)
    except ValueError:  # The tags are invalid: see `find_nodes`.
        return False
    if execution.node in matches.in_session:  # The candidates have not been updated since the node left.
        return True
    if is_first_unsent:
        return execution.node in matches.awaited and scheduler.now < unsent_deadline(scheduler, job, execution)
    until = execution.fire + _node_wait_of(scheduler, job, execution)
    return scheduler.now < until and not matches.in_session and (execution.node, "") in matches.absent


def is_node_away(execution: Execution, live_nodes: Container[str]) -> bool:
    """Return whether an execution's turn has come, but its start or its result waits for an absent node."""
    if execution.state not in (ExecutionState.DISPATCHED, ExecutionState.RUNNING) or execution.reported:
        return False
    if not execution.node or execution.reason:  # The gate holds it back.
        return False
    return execution.is_unsent or execution.node not in live_nodes


def contact_limit(scheduler: SchedulerState, execution: Execution, lost_after: DurationNs) -> DurationNs:
    """Return how long an execution's node may be out of contact before the execution is lost."""
    has_rollout_slot = execution.limits is not None and execution.limits.at_once and execution.was_sent
    is_given_up = execution.key in scheduler.kills or scheduler.nodes.roster.has_left(execution.node)
    is_awaited = has_rollout_slot and not is_given_up
    return max(lost_after, ROLLOUT_LOST_AFTER_NS) if is_awaited else lost_after


def waiting_placeholder(run: Execution, missing: WhyNot, until: TimeNs) -> Execution:
    """Return the placeholder of a run that waits for a node."""
    if missing.absent_nodes:
        missing = WhyNot(missing.reason, f"{join_names_with_verb(missing.absent_nodes, 'is', 'are')} away")
    return missing.apply_to(run, ExecutionState.QUEUED, not_before=until)


def give_up_waiting(run: Execution, job: Job, missing: WhyNot, now: TimeNs) -> Execution:
    """Return the record of a run that got no node in time."""
    if not missing.absent_nodes:
        return missing.apply_to(run, ExecutionState.SKIPPED, finished=now)
    reason = Reason.NOT_WANTED if _forbids_late_start(job, run.trigger) else missing.reason
    away = WhyNot(reason, f"{join_names_with_verb(missing.absent_nodes, 'was', 'were')} away")
    return away.apply_to(run, ExecutionState.MISSED, finished=now)


def _forbids_late_start(job: Job, trigger: Trigger) -> bool:
    return trigger is Trigger.SCHEDULE and job.catchup.policy is CatchupPolicy.NONE and not job.wait_for_target


def join_names_with_verb(names: Sequence[str], singular: str, plural: str) -> str:
    """Return the names and the fitting form of a verb: `a is`, `a and b are`, `a, b, c, d, e and 7 more are`."""
    return f"{_join_names(names)} {singular if len(names) == 1 else plural}"


def _join_names(names: Sequence[str]) -> str:
    return join_names(names, _MAX_LISTED_NODES) if len(names) > _MAX_LISTED_NODES else join_with_and(names)
