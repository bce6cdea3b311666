"""Keeps the list of the work that has failed in an outage (`Outage.work`). The outage lasts until that list is empty.

No schedule repeats the values of a request, which may be a typing error or last week's version. So once other work has
succeeded, such a failure *lapses* when a user has acknowledged it, or after a day."""

from collections.abc import Iterable, Sequence
from typing import Final

from msgspec.structs import replace

from dkronpy.core.model.job_state import JobState, JobStatus
from dkronpy.core.model.outage import FailedWork, Outage
from dkronpy.core.options.checks import CheckStatus
from dkronpy.core.planner.scheduler_state import SchedulerState
from dkronpy.core.values.units import DAY, TimeNs
from dkronpy.features.alerts.model.silence import Silence
from dkronpy.features.alerts.routing.work import RunWork

LAPSE_NS: Final = DAY
MAX_REQUESTED_WORK: Final = 20
"""An outage keeps the newest of the failed requests. The job's schedules limit the rest."""


def list_failed_work(scheduler: SchedulerState, name: str, outage: Outage | None) -> tuple[FailedWork, ...]:
    """Return what is unresolved. An outage lists nothing while its runs have had no variables."""
    if outage is None or not outage.is_broken() or outage.blocked_by:
        return ()
    job = scheduler.known_job(name)
    is_scheduled = job is not None and not (scheduler.head_of(job) or job).runs_only_on_request
    plain = FailedWork(is_scheduled=is_scheduled, run_id=outage.last, time=outage.last, noticed=outage.noticed)
    return outage.work or (plain,)


def is_unheard_of(known: Sequence[FailedWork], new: FailedWork, *, is_quiet: bool) -> bool:
    """Return whether a failure needs a message although the job is known to be broken: it is another schedule's, or
    the job has worked in between. Once the list is full, that also takes a while without a message (`is_quiet`)."""
    if not known or any(one.key == new.key for one in known):
        return False
    has_worked = all(one.is_overtaken for one in known)
    return new.is_scheduled or (has_worked and (is_quiet or len(known) < MAX_REQUESTED_WORK))


def add_failure(known: Sequence[FailedWork], new: FailedWork, *, by_hand: bool) -> tuple[FailedWork, ...]:
    """Return the list with the failure at its end. A rerun of the failed night still resolves a later try by hand."""
    same = next((one for one in known if one.key == new.key), None)
    if same is not None:
        time = same.time if by_hand else max(same.time, new.time)
        exact_key = new.exact_key if time == new.time else same.exact_key
        new = replace(new, time=time, exact_key=exact_key, is_scheduled=new.is_scheduled or same.is_scheduled)
    work = [*(one for one in known if one is not same), new]
    dropped = [one for one in work if not one.is_scheduled][:-MAX_REQUESTED_WORK]
    work = [one for one in work if one not in dropped]
    is_plain = len(work) == 1 and not (new.key or new.exact_key)
    return () if is_plain else tuple(work)


def find_unresolved(
    known: Iterable[FailedWork], success: RunWork, *, is_newest: bool, newest_counts: bool
) -> tuple[FailedWork, ...]:
    """Return the failures that are left after a success. It resolves the same work for its own time and for earlier
    ones, and for any time if `newest_counts`. Work that an edit has removed from the schedules is dropped."""
    left = list[FailedWork]()
    for failed in known:
        if success.repeats(failed):
            if not (newest_counts or failed.time <= success.failure.time):
                left.append(failed)
        elif not (newest_counts and failed.is_scheduled and failed.key not in success.scheduled_keys):
            left.append(replace(failed, is_overtaken=failed.is_overtaken or is_newest))
    return tuple(left)


def with_work(state: JobState, outage: Outage, work: tuple[FailedWork, ...]) -> JobState:
    """Return the state with an outage that points to the newest of these failures."""
    if work[-1].run_id != outage.last:
        outage = replace(outage, last=work[-1].run_id, cause="")
    return replace(state, outage=replace(outage, work=work))


def as_working(state: JobState) -> JobState:
    """Return the state with the status of the newest run's success, which unresolved work has kept it from showing."""
    return replace(state, status=JobStatus.SUCCESS, check=state.check and CheckStatus.OK)


def find_lapse_time(failed: FailedWork, silences: Iterable[Silence]) -> TimeNs | None:
    if failed.is_scheduled or not failed.is_overtaken:
        return None
    acknowledged = (silence.since for silence in silences if silence.taken and silence.since >= failed.noticed)
    return min((failed.noticed + LAPSE_NS, *acknowledged))
