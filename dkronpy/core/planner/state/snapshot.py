"""The stored data from which a new leader builds its scheduler state. Runs and triggers are keyed by (job, run id)."""

from collections.abc import Collection, Iterable, Mapping, Sequence

import msgspec

from dkronpy.core.model.calendar import CalendarRecord
from dkronpy.core.model.job import Edit, Job
from dkronpy.core.model.job_state import JobState
from dkronpy.core.model.nodes.limits import NodeLimits
from dkronpy.core.model.records import Backfill, Cursor, ImportedRuns, Pause, TriggerRecord
from dkronpy.core.model.runs.execution import Execution, ExecutionKey
from dkronpy.core.model.runs.external_runs import HostReport
from dkronpy.core.planner.placement.roster import KnownNode


class SchedulerSnapshot(msgspec.Struct, frozen=True):
    """The content of the store when a server becomes the leader."""

    jobs: Mapping[str, Job]
    states: Mapping[str, JobState]
    executions: Iterable[Execution]
    triggers: Mapping[tuple[str, int], TriggerRecord]
    kills: Mapping[ExecutionKey, str]
    """Executions to end, and who asked for that."""
    edits: Mapping[str, Sequence[Edit]]
    """The edits of each job whose newest definition the previous leader had not switched to. The list begins with the
    edit that it was scheduling by, if there is one."""
    cursor: Cursor
    pause: Pause | None
    group_limits: Mapping[str, int] = {}
    """How many runs each concurrency group allows."""
    per_node_groups: Collection[str] = ()
    calendars: Mapping[str, CalendarRecord] = {}
    backfills: Mapping[str, Backfill] = {}
    dependents: Mapping[tuple[str, int], tuple[str, ...]] = {}
    """For each finished run, the dependent jobs that have yet to be triggered."""
    env: Mapping[str, str] = {}
    """The environment of every run in the cluster."""
    imported: Mapping[str, ImportedRuns] = {}
    """Runs of another system that are to be counted, by job."""
    reports: Mapping[tuple[str, str], HostReport] = {}
    """What hosts have reported about external runs, by job and id."""
    node_limits: Mapping[str, NodeLimits] = {}
    run_parts: Collection[ExecutionKey] = ()
    """The keys of the `RunPart`s. The `executions` already include what they say."""
    roster: Mapping[str, KnownNode] = {}
    former_steps: Mapping[tuple[str, int], Job] = {}
    """The replaced definitions of steps that are still needed, by job and stamp."""
    reports_sent: frozenset[ExecutionKey] = frozenset()
    """Executions whose reports (mails, webhooks) were delivered or given up."""
