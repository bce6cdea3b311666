"""A job's state: its counters, its newest results, and how far the leader has scheduled it.

The state changes with every run, and only the leader writes it, apart from the counters of a restored job. It is stored
separately from the definition (`job.py`), so that runs never conflict with users' edits. A fire is decided once the
leader has committed whether it runs."""

from enum import StrEnum

import msgspec

from dkronpy.core.model.alert_state import DurationHistory, StagedNotificationLog
from dkronpy.core.model.outage import Flapping, Outage
from dkronpy.core.model.records import BackfillProgress
from dkronpy.core.model.runs.execution import ParentRun
from dkronpy.core.model.runs.statistics import ExecutionSummary, RunStatistics
from dkronpy.core.options.checks import CheckStatus
from dkronpy.core.values.units import DurationNs, TimeNs


class JobStatus(StrEnum):
    """The result of a job's newest finished run. A run that should have started but could not counts as failed. A
    success doesn't replace a failure with other parameters."""

    UNTRIGGERED = ""
    """No run has finished yet."""
    SUCCESS = "success"
    """Every node succeeded, on its last attempt."""
    FAILED = "failed"
    """No node succeeded."""
    PARTIALLY_FAILED = "partially_failed"
    """Some nodes succeeded."""


class AdoptionProgress(msgspec.Struct, frozen=True, gc=False):
    """The leader's progress in switching to the job's revisions up to `since`. It must first decide the fires of the
    older revisions, and has done so up to `decided`. Newer revisions join this adoption, unless one of them dates
    from `decided` or earlier."""

    since: TimeNs
    decided: TimeNs


class EarlyFires(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """Fires ahead of the cursor that are decided, and do not run again. They ran before they were due because a clock
    was ahead, or have overtaken other fires while the cluster was behind.

    The leader found the former when it set the cursor with the number `commit` back to the time `back`. Both are 0 for
    the latter. `core/planner/timing/exclusions.py` packs and unpacks `fires`."""

    commit: int
    back: TimeNs
    fires: bytes = b""


class EarlierWork(msgspec.Struct, frozen=True, gc=False):
    """What a job had to do at a one-time fire or trigger, before it was edited for a follow-up."""

    fire: TimeNs
    executor: str
    executor_config: dict[str, str]


class StandbyResults(msgspec.Struct, frozen=True, gc=False):
    """The results of a job's runs that have ended on a standby cluster after `since`. `state` holds only their counts,
    their newest status and problem, and finished parent runs. `changes` counts the updates of `state`."""

    since: TimeNs
    changes: int
    state: JobState

    @property
    def version(self) -> tuple[int, int]:
        """A sort key that is larger for newer results."""
        return self.since, self.changes


class JobState(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """A job's counters, its newest results, and how far the leader has scheduled it. As in Dkron, the counters count
    executions: every node and every attempt."""

    adopted: TimeNs = 0
    """The `since` of the revision that the leader schedules by. All fires of earlier revisions are decided."""
    decided: TimeNs = 0
    """All fires up to this time are decided, even if a backlog in `Cursor.sweeps` includes them."""
    adopting: AdoptionProgress | None = None
    settled: tuple[TimeNs, ...] = ()
    """Fires after `adopted` that were decided by an earlier revision, before the leader saw the new one."""
    early: EarlyFires | None = None
    success_count: int = 0
    error_count: int = 0
    last_success: TimeNs | None = None
    last_error: TimeNs | None = None
    missed_count: int = 0
    """Runs that should have started but could not: no suitable node was available, or it was too late."""
    last_missed: TimeNs | None = None
    last_good: ExecutionSummary | None = None
    """The execution that succeeded last."""
    last_bad: ExecutionSummary | None = None
    """The execution that failed last."""
    status: JobStatus = JobStatus.UNTRIGGERED
    status_run_id: int = msgspec.field(default=0, name="status_group")
    """The run that `status` describes. An older run that ends later does not replace it."""
    status_time: TimeNs = 0
    """The `chain_time` of that run, or 0 for a fire. A rerun for an earlier time does not replace the status. A run
    by hand keeps the time of the run before it, so that a rerun of the failed night can still mend the job."""
    status_for_past: bool = False
    """Whether that run made up for a past time. A run for a later time then replaces it, even if that began first."""
    status_work: str = ""
    """The `RunWork.key` of that run, if it has succeeded."""
    check: CheckStatus = CheckStatus.NONE
    """The worst Nagios status of that run. It is empty if the job is not a monitoring check."""
    purge: TimeNs = 0
    """If a deleted job had this name, the time up to which its history and edits still have to be deleted."""
    kept: bool = False
    """Whether that purge is delayed, so that the result of an ephemeral job can still be read."""
    trial: str = ""
    """If this is the state of a trial (see `runs/trial.py`), the definition that it runs, as JSON."""
    met: tuple[ParentRun, ...] = ()
    """Parents' runs that have met their condition and wait for those of other parents, oldest first."""
    backfill: BackfillProgress | None = None
    """The progress of the job's newest backfill."""
    spent: bool = False
    """Whether the job is ephemeral and has succeeded. It does not fire any more, and is about to be deleted."""
    figures: RunStatistics = RunStatistics()
    outage: Outage | None = None
    """The job's newest outage, also after it has ended."""
    flapping: Flapping | None = None
    """The series of closely spaced outages to which `outage` belongs."""
    told: StagedNotificationLog | None = None
    """The recipients who were notified of these outages."""
    pace: DurationHistory | None = None
    overlaps: int = 0
    """How many runs were skipped or replaced since the last success."""
    longest: DurationNs = 0
    """The duration of the longest successful run."""
    durations: tuple[DurationNs, ...] = ()
    """The durations of the newest successful runs, oldest first."""
    outputs: int = 0
    """How many successful runs in a row wrote output."""
    imported: tuple[TimeNs, str] = (0, "")
    """The end time and the id of the last run that was imported from another scheduler and counted."""
    shadow_until: TimeNs = 0
    """When the job last stopped being a shadow (see `Job.shadow`), or 0 if it never did."""
    leftovers: StandbyResults | None = None
    """On a standby cluster, the results that the active cluster has yet to merge into its state."""
    absorbed: StandbyResults | None = None
    """The newest results from a standby cluster that were merged into this state."""
    earlier_work: tuple[EarlierWork, ...] = ()
    """What the unfinished runs from before a follow-up have to do."""

    def has_earlier_work(self, fire: TimeNs) -> bool:
        return any(work.fire == fire for work in self.earlier_work)

    @property
    def ended_count(self) -> int:
        """The number of executions that have ended, and of runs that were missed."""
        return self.success_count + self.error_count + self.missed_count

    @property
    def has_adopted_deletion(self) -> bool:
        """Whether the last edit that the leader has adopted is a deletion, whose purge is still to come."""
        return 0 < self.purge == self.adopted

    @property
    def is_flapping(self) -> bool:
        return self.flapping is not None and self.flapping.is_active

    @property
    def is_broken_or_flapping(self) -> bool:
        return self.is_flapping or (self.outage is not None and not self.outage.ended)


EMPTY_STATE = JobState()


def last_finished_execution(state: JobState) -> ExecutionSummary | None:
    ended = [summary for summary in (state.last_good, state.last_bad) if summary is not None]
    return max(ended, key=lambda summary: summary.finished, default=None)
