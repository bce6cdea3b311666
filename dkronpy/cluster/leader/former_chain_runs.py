"""Gives the open runs that a leader of 0.6.0 has left their records. It only knew what each step had got from its
parents: as a run, as a trigger, or as half a join. `former_chains.py` commits the result."""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field

from msgspec.structs import asdict, replace

from dkronpy.core.model.chain_version import find_later_steps
from dkronpy.core.model.job import Job
from dkronpy.core.model.records import RunRecord, TriggerRecord
from dkronpy.core.model.runs.execution import (
    ChainContext,
    ChainStart,
    Execution,
    ExecutionKey,
    ExecutionState,
    ParentRun,
    ParentStatus,
    Reason,
    SharedContext,
    Trigger,
    TriggerOrigin,
)
from dkronpy.core.planner.chains.chain_run import begin_record
from dkronpy.core.planner.chains.parent_runs import as_parent_step, fit_into_record
from dkronpy.core.planner.run import Run, group_by_run
from dkronpy.core.planner.starting.chain_triggers import as_chain_trigger
from dkronpy.core.related_runs.former_runs import build_former_run
from dkronpy.core.values.units import TimeNs
from dkronpy.storage.catalog.job_names import state_of
from dkronpy.storage.catalog.keys import encode
from dkronpy.storage.catalog.mirror import Mirror
from dkronpy.storage.history.contract import ExecutionQuery, History
from dkronpy.storage.store.contract import Delete, Operation, Put


@dataclass
class _OpenRun:
    """What the store has of one run of a chain."""

    chain: ChainContext
    ancestry: dict[str, int] = field(default_factory=dict[str, int])
    env: dict[str, str] = field(default_factory=dict[str, str])
    runs: dict[str, Run] = field(default_factory=dict[str, Run])
    due: set[str] = field(default_factory=set[str])
    """The steps that have yet to end, without those after them."""
    parents: dict[str, ParentRun] = field(default_factory=dict[str, ParentRun])


def _identify(head: Job, chain: ChainContext, ancestry: Mapping[str, int]) -> int:
    """Return the id of the chain's run: that of its earliest step, or the time of the rerun."""
    if chain.shared is not None and chain.shared.run_id:
        return chain.shared.run_id
    return chain.rerun_at or next((ancestry[name] for name in (head.name, *head.steps) if name in ancestry), 0)


async def convert_runs(mirror: Mirror, history: History, head: Job, now: TimeNs) -> list[list[Operation]]:
    """Return the commits, in their order."""
    keys = mirror.keys
    commits: list[list[Operation]] = []
    found: dict[int, _OpenRun] = {}

    def find(chain: ChainContext, ancestry: Mapping[str, int], env: Mapping[str, str]) -> _OpenRun:
        each = found.setdefault(_identify(head, chain, ancestry), _OpenRun(chain))
        each.ancestry |= ancestry
        each.env |= env
        return each

    for name in head.steps:
        stored = defaultdict[int, list[Execution]](list)
        for key, execution in mirror.executions.get(name, {}).items():
            stored[key.run_id].append(execution.value)
        for run in map(Run, stored.values()):
            if run.placeholder is not None and not run.first.follows_step:
                waiting = _as_waiting_chain(mirror, head, run.first)
                commits.append([Delete(keys.run(name, run.run_id)), _put_run(mirror, waiting)])
                continue
            each = find(run.first.chain, run.first.chain.ancestors | {name: run.run_id}, run.env)
            each.runs[name] = run
            each.due.update(mirror.run_records[name, run.run_id].value.children if run.is_complete else (name,))
        for trigger in mirror.triggers_by_job.get(name, {}).values():
            if _is_between_steps(trigger) and trigger.chain is not None:
                each = find(trigger.chain, trigger.chain.ancestors, trigger.env)
                each.due.add(name)
                each.parents |= {parent.job: parent for parent in trigger.parents}
        for parent in (parent for parent in state_of(mirror, name).met if parent.job in head.steps):
            each = find(parent.chain, parent.ancestry, parent.parameters)
            each.due.add(name)
            each.parents[parent.job] = parent
    found = {run_id: each for run_id, each in found.items() if not each.due.isdisjoint(head.steps)}
    for run_id, each in found.items():
        await history.catch_up()
        ended = {name: run for name in head.steps if (run := await _read_ended(history, head, name, each))}
        commits.append([_put_run(mirror, _build_run(mirror, head, run_id, each, ended, now))])
        commits.extend([_put_step(mirror, head, run_id, run)] for run in each.runs.values())
    for stored in mirror.executions.get(head.name, {}).values():
        run = stored.value
        if (record := run.steps) is not None and not run.state.is_final and run.run_id not in found:
            commits.append([_put_run(mirror, replace(run, steps=replace(record, stop=Reason.UNKNOWN_OUTCOME)))])
    return commits


async def read_last_run(mirror: Mirror, history: History, head: Job) -> Execution | None:
    """Return the newest run of a chain that has ended and has no record, unless the chain has runs of its own."""
    await history.catch_up()
    if mirror.executions.get(head.name) or (await history.query(ExecutionQuery(job=head.name), limit=1)).executions:
        return None
    first = head.steps[0]
    runs = map(Run, group_by_run((await history.query(ExecutionQuery(job=first))).executions))
    if (last := next((run for run in runs if run.may_have_run), None)) is None:
        return None
    night = _OpenRun(last.first.chain, {first: last.run_id})
    ended = {name: run for name in head.steps if (run := await _read_ended(history, head, name, night))}
    return build_former_run(head, last.first, ended)


def _is_between_steps(trigger: TriggerRecord) -> bool:
    return trigger.kind is Trigger.PARENT and trigger.chain is not None and trigger.chain.shared is not None


def _as_waiting_chain(mirror: Mirror, head: Job, run: Execution) -> Execution:
    """Return a run that waits to begin, as one of the chain."""
    origin, approval = run.origin, run.approval
    if origin is not None and run.trigger is not Trigger.BACKFILL:
        record = TriggerRecord(run.fire, run.trigger, **asdict(origin))
        origin = as_chain_trigger(mirror.definitions[run.job], record).origin
    if head.approval is None and approval is not None:  # It was that of a later step, which asks again.
        run, approval = replace(run, reason=Reason.OVERLAP, not_before=0, error=""), None
    elif approval is not None and approval.revision >= max(mirror.definitions[name].revision for name in head.steps):
        approval = replace(approval, revision=head.revision)
    return replace(run, job=head.name, origin=origin, approval=approval)


async def _read_ended(history: History, head: Job, name: str, open_run: _OpenRun) -> Run | None:
    """Return the run of a step that has left the store."""
    root = next(step for step in (head.name, *head.steps) if step in open_run.ancestry)
    if name in open_run.runs or name in open_run.due:
        return None
    run_id = open_run.ancestry.get(name)
    query = ExecutionQuery(job=name, run_id=run_id, since=None if run_id else open_run.ancestry[root])
    cursor: str | None = ""
    while cursor is not None:
        page = await history.query(query, cursor=cursor or None)
        for run in map(Run, group_by_run(page.executions)):
            if run_id or run.first.chain.ancestors.get(root) == open_run.ancestry[root]:
                return run
        cursor = page.cursor
    return None


def _build_run(
    mirror: Mirror, head: Job, run_id: int, open_run: _OpenRun, ended: Mapping[str, Run], now: TimeNs
) -> Execution:
    root = next((name for name in head.steps if name in open_run.ancestry or name in ended), head.steps[0])
    due = (position for position, step in enumerate(head.version) if step.job in open_run.due)
    coming = {head.version[position].job for position in find_later_steps(head.version, due)}
    kept = {name: run for name, run in open_run.parents.items() if name not in open_run.runs}
    for position in find_later_steps(head.version, [head.steps.index(root)]):
        if (name := head.version[position].job) not in coming and name not in open_run.runs:
            unknown = ParentRun(name, open_run.ancestry.get(name, 0), status=ParentStatus.NOT_NEEDED)
            kept[name] = (
                as_parent_step(ended[name], mirror.definitions[name]) if name in ended else kept.get(name, unknown)
            )
    began = open_run.runs.get(root) or ended.get(root)
    first = began.first if began else Execution(root, run_id, fire=open_run.chain.time, decided=min(run_id, now))
    if (own := mirror.executions.get(head.name, {}).get(ExecutionKey(head.name, run_id, 1, ""))) is not None:
        first = own.value  # It began before a leader of 0.6.0 came back.
    start = ChainStart("" if root == head.steps[0] else root, kept=fit_into_record([*kept.values()]))
    chain = replace(first.chain, shared=None, side_runs=(), start=start)
    origin = replace(first.origin or TriggerOrigin(), chain=chain, nodes=(), kept=())
    if rerun_at := open_run.chain.rerun_at:
        chain = replace(chain, past_time=open_run.chain.past_time, rerun_at=rerun_at, backfill="")
        origin = replace(origin, chain=chain, rerun_of=first.rerun_of or first.run_id)
    if chain.backfill:
        origin = replace(origin, chain=replace(chain, backfill=head.name if chain.backfill == root else chain.backfill))
    run = Execution(
        head.name,
        run_id,
        attempt=1,
        state=ExecutionState.RUNNING,
        trigger=Trigger.MANUAL if rerun_at else first.trigger,
        fire=rerun_at or first.fire,
        decided=first.decided,
        started=first.started or first.decided,
        epoch=first.epoch,
        env=first.env | {name: value for name, value in open_run.env.items() if name in first.env or not began},
        origin=origin,
    )
    return replace(run, steps=begin_record(head, run))


def _put_run(mirror: Mirror, run: Execution) -> Put:
    record = RunRecord((replace(run, env={}, origin=None),), run.env, run.origin)
    return Put(mirror.keys.run(run.job, run.run_id), encode(record))


def _put_step(mirror: Mirror, head: Job, run_id: int, run: Run) -> Operation:
    stamp = next(step.stamp for step in head.version if step.job == run.job)
    shared = replace(run.first.shared or SharedContext(head.name), chain=head.name, run_id=run_id, stamp=stamp)
    origin = replace(run.origin or TriggerOrigin(), chain=replace(run.first.chain, shared=shared))
    record = mirror.run_records[run.job, run.run_id].value
    return Put(mirror.keys.run(run.job, run.run_id), encode(replace(record, origin=origin)))


def forget_progress(mirror: Mirror, heads: Sequence[Job]) -> Iterator[Operation]:
    """Yield what removes the messages from one step to the next, and passes those for a first step on to its chain."""
    keys = mirror.keys
    chain_of = {name: head.name for head in heads for name in head.steps}
    firsts = {head.steps[0]: head.name for head in heads}
    for name, chain in chain_of.items():
        triggers = mirror.triggers_by_job.get(name, {})
        yield from (Delete(keys.trigger(name, id)) for id, trigger in triggers.items() if _is_between_steps(trigger))
        state = state_of(mirror, name)
        if (met := tuple(run for run in state.met if chain_of.get(run.job) != chain)) != state.met:
            yield Put(keys.state(name), encode(replace(state, met=met)))
    for (name, run_id), stored in mirror.run_records.items():
        others = (child for child in stored.value.children if chain_of.get(child, "") != chain_of.get(name))
        if (children := tuple(firsts.get(child, child) for child in others)) != stored.value.children:
            yield Put(keys.run(name, run_id), encode(replace(stored.value, children=children)))
