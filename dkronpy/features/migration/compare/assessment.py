"""Turns a job's stored comparison with its old scheduler into the status and summary that `dkron compare` shows.

The "sides" are this cluster and the old scheduler. Each machine's scheduler has its own entry in `record.lanes`, which
comes from polling the node on that machine, or from an uploaded log file (`copied`)."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from enum import StrEnum
from typing import Final

from dkronpy.core.model.job import Job
from dkronpy.core.model.job_state import JobState
from dkronpy.core.values.units import HOUR, SECOND, DurationNs, TimeNs, format_approximate_duration
from dkronpy.features.migration.compare import readiness
from dkronpy.features.migration.compare.causes import MAX_ZONE_OFFSET_NS
from dkronpy.features.migration.compare.matching import classify_unmatched
from dkronpy.features.migration.compare.merging import MAX_MACHINES
from dkronpy.features.migration.compare.messages import REMARK_MESSAGES, describe_mismatch
from dkronpy.features.migration.compare.rules import picks_random_nodes, timing_checksum
from dkronpy.features.migration.model import comparison as model
from dkronpy.features.migration.model.migration import Migration

_Machines = dict[str, model.MachineComparison]
DEFAULT_AGREEMENT_NS: Final = 7 * 24 * HOUR
"""For how long the sides must agree, unless the user says otherwise."""


class ComparisonStatus(StrEnum):
    """Where a comparison stands, the worst first."""

    DIFFERS = "differs"
    """The schedulers differed recently, the old job has changed, or the job doesn't work in dkronpy."""
    UNWATCHED = "unwatched"
    """The old scheduler's records can't be read."""
    NO_COUNTERPART = "no_counterpart"
    """The job is a shadow (it starts no runs), but is not linked to a job in an old scheduler."""
    WAITING = "waiting"
    """The schedulers have not agreed for long enough, or the job has yet to succeed after its cutover."""
    GREEN = "green"
    """The schedulers have agreed for `--agreed-for` (seven days by default), and on at least one fire."""


_STATUSES_WORST_FIRST: Final = list(ComparisonStatus)
_SEVERE_KINDS: Final = (model.MismatchKind.TWICE, model.MismatchKind.MISSED)


@dataclass(frozen=True)
class Assessment:
    """The status of one job's comparison. `mismatch` is the difference that the summary describes."""

    status: ComparisonStatus
    summary: str
    mismatch: model.Mismatch | None = None
    agreed_for: DurationNs = 0
    counts: model.ComparisonCounts = field(default_factory=model.ComparisonCounts)
    notes: Sequence[str] = ()
    machines: _Machines = field(default_factory=dict)
    """The machines that the assessment is based on."""
    mismatches: Sequence[model.Mismatch] = ()
    """The newest differences on these machines, oldest first."""

    @property
    def rank(self) -> tuple[int, int]:
        """A sort key that puts the worst assessment first."""
        kind = None if self.mismatch is None else self.mismatch.kind
        kind_rank = _SEVERE_KINDS.index(kind) if kind in _SEVERE_KINDS else len(_SEVERE_KINDS)
        return _STATUSES_WORST_FIRST.index(self.status), kind_rank


NO_COUNTERPART: Final = Assessment(
    ComparisonStatus.NO_COUNTERPART, "It has no counterpart to be compared with: import it with --shadow."
)


def assess_dependent(parents: Iterable[Assessment]) -> Assessment:
    """Return the assessment of a dependent job, which has the status of its worst parent."""
    worst = min(parents, key=lambda parent: (parent.rank, parent.agreed_for), default=None)
    if worst is None:
        return NO_COUNTERPART
    return Assessment(worst.status, "It follows its parents.", agreed_for=worst.agreed_for)


def assess(
    job: Job,
    migration: Migration,
    record: model.ComparisonRecord | None,
    states: Mapping[str, JobState],
    agreed_for: DurationNs,
    now: TimeNs,
) -> Assessment:
    """Return the assessment of a job without parents. `states` are those of the job and of the dependents that move
    with it. The sides must agree for the duration `agreed_for`."""
    if record is None or not record.lanes:
        if now - migration.since > HOUR:
            return Assessment(ComparisonStatus.UNWATCHED, _NOT_POLLED_MESSAGE)
        return Assessment(ComparisonStatus.WAITING, "The old scheduler has not been looked at yet.")
    machines, stand_ins = _select_machines(job, record)
    lone = [classify_unmatched(unmatched, migration.cut) for machine in machines.values() for unmatched in machine.lone]
    mismatches = sorted([m for m in (*record.mismatches, *lone) if m.node in machines], key=lambda m: m.at)
    differed = max([*(machine.differed for machine in machines.values()), *(unmatched.at for unmatched in lone)])
    edited = job.since if record.revision and timing_checksum(job) != record.timing else record.edited
    since = max(record.since, differed, edited)
    current = _drop_stale_machines(machines)
    watched = [machine for machine in current.values() if not machine.absent] or list(current.values())
    agreed = min(agreed_time(machine, since) for machine in watched)
    fired = any(machine.matched > since for machine in watched)
    remarks = {remark for machine in machines.values() for remark in machine.remarks}
    notes = [REMARK_MESSAGES[remark] for remark in sorted(remarks)]
    if not job.shadow and not migration.cut:
        notes.append("It is no shadow and was never taken, so it runs on both sides.")
    if job.shadow and record.unchecked:
        notes.append(f"Nobody has checked whether it can start on {record.unchecked}, so watch its first run there.")
    if stand_ins:
        notes.append(f"The records of {', '.join(stand_ins)} stand for a node with another name.")
    mismatch = None
    if differed > edited and not (agreed >= agreed_for and fired) and mismatches:
        mismatch = _pick_main_mismatch(mismatches, edited)

    problem = _find_problem(job, migration, record, len(stand_ins), current, now)
    if mismatch is None and not problem and not _is_cut_over(job, migration):
        mismatch = _compare_machines(current, _unobserved_nodes(job, migration, record, current), len(stand_ins))
    if mismatch is None or mismatch.kind not in _SEVERE_KINDS:
        mismatch = readiness.find_wait(job, record, now) or mismatch
    if mismatch is None and _is_cut_over(job, migration):
        mismatch = readiness.find_failure(job, states, migration.cut)
    if mismatch is not None:
        status = ComparisonStatus.DIFFERS
        summary = _describe_absence(migration, current, mismatch) or describe_mismatch(mismatch)
        notes += [problem] if problem else []
    elif problem:
        status = ComparisonStatus.UNWATCHED
        summary = problem
    elif not fired:
        status = ComparisonStatus.WAITING
        summary = f"No run on both sides {'since the job was edited' if edited else 'yet'}."
    elif agreed < agreed_for:
        status = ComparisonStatus.WAITING
        summary = f"Has agreed for {_format_span(agreed)} of {_format_span(agreed_for)}."
    elif migration.cut and (doubt := readiness.describe_doubt(job, states, migration.cut, agreed_for, now)):
        status = ComparisonStatus.WAITING
        summary = doubt
    else:
        status = ComparisonStatus.GREEN
        summary = f"Has agreed for {_format_span(agreed)}."
    is_changed = mismatch is not None and mismatch.kind is model.MismatchKind.DEFINITION  # perhaps disabled there
    if runs_nowhere(job, migration, record) and not is_changed:
        status = ComparisonStatus.DIFFERS
        summary = _RUNS_NOWHERE_MESSAGE
    counts = sum_counts(machines.values(), migration.cut)
    return Assessment(status, summary, mismatch, agreed if fired else 0, counts, notes, machines, mismatches)


def agreed_time(machine: model.MachineComparison, since: TimeNs) -> DurationNs:
    """Return how much of the time after `since` has records on both sides, and is decided."""
    expected = (model.FireRole.SHADOW, model.FireRole.BESIDE)
    until = min([machine.until, *(fire.at for fire in machine.fires if fire.role in expected and not fire.seen)])
    return max(0, until - since - sum(min(gap.length, gap.until - since) for gap in machine.gaps if gap.until > since))


def sum_counts(machines: Iterable[model.MachineComparison], cut: TimeNs) -> model.ComparisonCounts:
    """Return the sum of the machines' counts, including the fires and runs that are still unmatched."""
    machines = list(machines)
    fields = model.ComparisonCounts.__struct_fields__
    total = model.ComparisonCounts(**{name: sum(getattr(each.tally, name) for each in machines) for name in fields})
    for machine in machines:
        for unmatched in machine.lone:
            total.count(classify_unmatched(unmatched, cut).kind)
    return total


def _is_cut_over(job: Job, migration: Migration) -> bool:
    return migration.cut > 0 and not job.shadow


def _format_span(ns: DurationNs) -> str:
    return format_approximate_duration(ns // SECOND) if ns >= SECOND else "0s"


def _pick_main_mismatch(mismatches: Sequence[model.Mismatch], edited: TimeNs) -> model.Mismatch:
    """Return the most informative recent difference: a double run if there is one. An unmatched fire or run comes last,
    because it may yet turn out to be a fire that ran earlier or later."""
    newest = mismatches[-1]
    recent = [m for m in reversed(mismatches) if m.at > max(edited, newest.at - MAX_ZONE_OFFSET_NS)] or [newest]
    one_sided = (model.MismatchKind.ONLY_HERE, model.MismatchKind.ONLY_THERE)
    return min(recent, key=lambda m: (m.kind is not model.MismatchKind.TWICE, m.kind in one_sided and not m.detail))


# ---- Machines.

_NOT_POLLED_MESSAGE: Final = "Nobody has looked at the old scheduler for an hour: check the job's tags, or use --log."


def _select_machines(job: Job, record: model.ComparisonRecord) -> tuple[_Machines, list[str]]:
    """Return the machines to assess, and the stand-ins: machines from log files whose names match no node. Stand-ins
    replace the nodes on which the old job was never found."""
    machines = record.lanes
    by_name = bool(record.nodes) and not picks_random_nodes(job)
    stand_ins = [node for node, each in machines.items() if by_name and node and each.copied and not each.named]
    unseen = [node for node, machine in machines.items() if not machine.present]
    file_covers_all = any(machine.copied for machine in machines.values()) and (not by_name or "" in machines)
    if file_covers_all or (stand_ins and len(unseen) <= len(stand_ins)):
        machines = {node: machine for node, machine in machines.items() if machine.present} or machines
    return machines, sorted(stand_ins)


def _drop_stale_machines(machines: _Machines) -> _Machines:
    """Return the machines without the nodes that are no longer polled."""
    newest = max((machine.looked for machine in machines.values() if not machine.copied), default=0)
    return {node: machine for node, machine in machines.items() if machine.copied or machine.looked > newest - HOUR}


def _unobserved_nodes(job: Job, migration: Migration, record: model.ComparisonRecord, machines: _Machines) -> list[str]:
    """Return the job's target nodes whose machines have not been observed."""
    if picks_random_nodes(job) or not migration.counterpart.is_per_machine or "" in machines:
        return []
    return [node for node in record.nodes if node not in machines]


def _find_problem(
    job: Job, migration: Migration, record: model.ComparisonRecord, stand_ins: int, machines: _Machines, now: TimeNs
) -> str:
    """Return why the old schedulers can't all be watched, or ""."""
    if failing := sorted(node for node, machine in machines.items() if machine.problem):
        others = f" and {len(failing) - 1} more" if len(failing) > 1 else ""
        where = f" on {failing[0]}{others}" if failing[0] else ""
        return f"Can't be watched{where}: {machines[failing[0]].problem.rstrip('.')}."
    if record.crowded:
        return f"At most {MAX_MACHINES} machines can be watched: name some in the counterpart's nodes."
    stale = all(not machine.copied and now - machine.looked > HOUR for machine in machines.values())
    if stale and not _is_cut_over(job, migration):
        return _NOT_POLLED_MESSAGE
    unobserved = _unobserved_nodes(job, migration, record, machines)
    if len(unobserved) > stand_ins and not migration.counterpart.nodes:
        return f"There are no records of {', '.join(unobserved[:3])} yet: wait for the next look, or use --log."
    return ""


def _describe_absence(migration: Migration, machines: _Machines, mismatch: model.Mismatch) -> str:
    """Return a summary if no machine has ever had the job. Then the import was wrong, and the tags may be right."""
    is_about_absence = mismatch.cause in (model.MismatchCause.GONE, model.MismatchCause.NODE_MISSING_THERE)
    if not is_about_absence or any(machine.present or not machine.absent for machine in machines.values()):
        return ""
    where = f" in {migration.counterpart.place}" if migration.counterpart.place else ""
    return f"The job was never found{where}: import it again from where the old scheduler has it, and for that machine."


def _compare_machines(machines: _Machines, unobserved: Sequence[str], stand_ins: int) -> model.Mismatch | None:
    """Return a mismatch if the old scheduler has the job on other machines than this cluster's target nodes."""
    at = max(machine.until for machine in machines.values())
    if all(machine.absent for machine in machines.values()):
        return model.Mismatch(at, model.MismatchKind.ONLY_HERE, model.MismatchCause.GONE)
    if len(unobserved) > stand_ins:
        return model.Mismatch(
            at, model.MismatchKind.ONLY_HERE, model.MismatchCause.NODE_MISSING_THERE, detail=", ".join(unobserved[:3])
        )
    if len(unobserved) < stand_ins:
        foreign = sorted(node for node, machine in machines.items() if machine.copied and not machine.named)
        return model.Mismatch(
            at, model.MismatchKind.ONLY_THERE, model.MismatchCause.NODE_MISSING_HERE, detail=", ".join(foreign[:3])
        )
    return None


# ---- Detects that neither side runs a job, or that both do.

_RUNS_NOWHERE_MESSAGE: Final = (
    "Nothing runs it, because it is stopped there and a shadow here: use dkron give-back or dkron cut-over."
)
_MAX_RUN_GAP_NS: Final = 25 * HOUR
"""Runs that lie further apart say nothing about when the next one comes."""


def runs_nowhere(job: Job, migration: Migration, record: model.ComparisonRecord) -> bool:
    """Whether the job is a shadow although its old scheduler has stopped it, on any machine. That happens if a job is
    cut over, deleted and imported again."""
    if not job.shadow or job.disabled or migration.switch is not None:
        return False
    # What was seen before the newest cutover says nothing.
    machines = _drop_stale_machines(record.lanes).values()
    return any(machine.stopped and machine.until > migration.cut for machine in machines)


def runs_twice(job: Job, migration: Migration, record: model.ComparisonRecord, now: TimeNs) -> bool:
    """Whether both schedulers run the job, on any machine. An old scheduler that has had no records for an hour doesn't
    count, because it may have been shut down for good."""
    if not migration.cut or job.shadow or not job.is_scheduled:
        return False
    mismatches = [*record.mismatches, *(unmatched for machine in record.lanes.values() for unmatched in machine.lone)]
    doubles_by_node: dict[str, list[TimeNs]] = {}
    for mismatch in mismatches:
        if mismatch.cause is model.MismatchCause.STILL_ACTIVE and mismatch.at > migration.cut:
            doubles_by_node.setdefault(mismatch.node, []).append(mismatch.at)
    for node, machine in record.lanes.items():
        runs = sorted(doubles_by_node.get(node, ()))
        if runs and not machine.absent and machine.until > now - HOUR and not _has_stopped(machine, runs):
            return True
    return False


def _has_stopped(machine: model.MachineComparison, runs: list[TimeNs]) -> bool:
    """Whether only this cluster has run the job since the old scheduler's next run was expected."""
    # The old scheduler may have another schedule, so the first fire that it leaves out proves nothing.
    gap = runs[-1] - runs[-2] if len(runs) > 1 else 0
    return machine.matched > runs[-1] and (gap > _MAX_RUN_GAP_NS or machine.matched >= runs[-1] + gap)
