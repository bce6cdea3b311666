"""The response objects of /v1/timeline, which shows runs and upcoming fires (due times) as bars."""

from collections.abc import Iterable, Sequence
from typing import Annotated, Any, Final

import msgspec
from msgspec import UNSET, UnsetType

from dkronpy.api.base.schemas import Timestamp, one_of, seconds_or_null, time_or_null
from dkronpy.core.model.job import Concurrency
from dkronpy.core.model.runs.execution import ExecutionState
from dkronpy.core.values.times import format_rfc3339
from dkronpy.core.values.units import TimeNs
from dkronpy.features.whatif.timeline.bars import Bar
from dkronpy.features.whatif.timeline.overlaps import Overlap
from dkronpy.features.whatif.timeline.tracks import FUTURE_STATE, POSSIBLE_STATE, TimelineBuilder, TrackKind

MAX_OVERLAPS: Final = 50
MAX_NAMES: Final = 20
MAX_TIMES: Final = 300
Kind = Annotated[str, one_of(*TrackKind)]


class TimelineBarSchema(msgspec.Struct, frozen=True, gc=False, rename={"start": "from"}):
    """A run or fire, or several of one state that are too dense to tell apart. What has not ended lasts as long as its
    job usually does."""

    start: Timestamp
    to: Timestamp
    state: Annotated[str, one_of(*ExecutionState, FUTURE_STATE, POSSIBLE_STATE)]
    """`coming`: a fire that is not due yet. `possible`: the same, but it may get another node or group. A run on
    several nodes has the worst of their states. `missed` includes fires that were skipped for lack of a node."""
    count: int
    lane: int
    """From 0 to 3. Bars that overlap have different lanes, as far as there are enough."""
    job: str | UnsetType
    """Missing if the bar has runs of several jobs."""
    usual_seconds: float | UnsetType
    """How long that job usually takes. Missing if none of its runs has succeeded."""
    id: str | UnsetType
    """The execution, if the bar has only one."""
    reason: str | UnsetType
    """Why that execution waits or did not run."""


class TimelinePeriodSchema(msgspec.Struct, frozen=True, gc=False, rename={"start": "from"}):
    """The time from `from` until just before `to`."""

    start: Timestamp
    to: Timestamp


class TimelineRowSchema(msgspec.Struct, frozen=True):
    """A job, node or concurrency group, with the runs of the jobs that your roles show."""

    name: str
    note: str
    """For a job: when it runs, in words."""
    usual_seconds: float | None
    """For a job: the median duration of its last five successful runs, or the longest while there are fewer."""
    places: int
    """How many runs may be in flight at once before that counts as an overlap."""
    bars: list[TimelineBarSchema]
    """In the order of time."""
    overlaps: list[TimelinePeriodSchema]
    known_from: Timestamp | None
    """If there are too many runs: the time before which they are missing."""
    known_until: Timestamp | None
    """If there are too many fires: the time from which they are missing."""


class TimelinePageSchema(msgspec.Struct, frozen=True, rename={"start": "from"}):
    """Some rows of a timeline, by name."""

    by: Kind
    start: Timestamp
    to: Timestamp
    now: Timestamp
    total: int
    """The number of rows on all pages."""
    rows: list[TimelineRowSchema]


class ComingOverlapSchema(msgspec.Struct, frozen=True):
    """Jobs that will overlap if they take their usual time: a `job` with itself, more runs than a `group` has slots,
    or jobs that are sure to share a `node` for a minute or more."""

    kind: Kind
    where: list[str]
    """The job, the group, or up to 20 nodes."""
    places: int
    jobs: list[str]
    """Up to 20."""
    jobs_total: int
    times: list[TimelinePeriodSchema]
    """The first 300."""
    times_total: int
    job: str
    """The job whose fire begins the first of these times."""
    concurrency: Concurrency
    """What that job does if it overlaps with itself."""
    free_at: Timestamp
    """When that fire would find a free slot."""


class ComingOverlapsSchema(msgspec.Struct, frozen=True, rename={"start": "from"}):
    """The overlaps in the future part of a period. At least seven days are searched."""

    start: Timestamp
    to: Timestamp
    known_until: Timestamp | None
    """If there are too many fires: the time from which overlaps may be missing."""
    total: int
    on_nodes: int
    """How many of these are on nodes, where no run waits or is skipped."""
    overlaps: list[ComingOverlapSchema]
    """Up to 50: first those of jobs and groups, then those of nodes, each in the order of time."""


class TimelinePreviewSchema(msgspec.Struct, frozen=True):
    """A job with another schedule."""

    changes: dict[str, Any]
    """The fields that differ, as a body for `PATCH /v1/jobs/{job}`: `schedule`, `schedules`, both or none."""
    description: str
    """When the job would run, in words."""
    bars: list[TimelineBarSchema]
    """Its fires in the period."""
    before: ComingOverlapsSchema
    """The overlaps in which it takes part."""
    after: ComingOverlapsSchema


def describe_bar(bar: Bar, snapshot: TimelineBuilder) -> TimelineBarSchema:
    first = bar.first
    run = first.run if bar.count == first.count else None
    usual = seconds_or_null(snapshot.expected_duration(bar.job)) if bar.job else None
    return TimelineBarSchema(
        start=format_rfc3339(first.start),
        to=format_rfc3339(bar.end),
        state=first.state,
        count=bar.count,
        lane=bar.lane,
        job=bar.job or UNSET,
        usual_seconds=usual or UNSET,
        id=UNSET if run is None else run.id,
        reason=UNSET if run is None else run.reason or UNSET,
    )


def describe_periods(periods: Iterable[tuple[TimeNs, TimeNs]]) -> list[TimelinePeriodSchema]:
    return [TimelinePeriodSchema(format_rfc3339(start), format_rfc3339(end)) for start, end in periods]


def describe_overlaps(
    snapshot: TimelineBuilder, start: TimeNs, end: TimeNs, overlaps: Sequence[Overlap], known_until: TimeNs | None
) -> ComingOverlapsSchema:
    items = [
        ComingOverlapSchema(
            kind=tracks[0].kind,
            where=[track.name for track in tracks[:MAX_NAMES]],
            places=tracks[0].slots,
            jobs=sorted(jobs)[:MAX_NAMES],
            jobs_total=len(jobs),
            times=describe_periods((overlap.cause.start, overlap.end) for overlap in times[:MAX_TIMES]),
            times_total=len(times),
            job=times[0].cause.job,
            concurrency=snapshot.jobs[times[0].cause.job].concurrency,
            free_at=format_rfc3339(times[0].slot_free_at),
        )
        for tracks, jobs, times in overlaps[:MAX_OVERLAPS]
    ]
    on_nodes = sum(each.tracks[0].kind is TrackKind.NODE for each in overlaps)
    period = format_rfc3339(start), format_rfc3339(end)
    return ComingOverlapsSchema(*period, time_or_null(known_until), len(overlaps), on_nodes, items)
