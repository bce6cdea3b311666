"""Observes the systemd timers of migrated jobs, and stops or resumes them in a cutover (see `sources/contract.py`).

A timer triggers late, by its accuracy and its random delay. So it is only stopped once it has triggered every fire from
before the cutover began. The cutover time (`cut`) is a stopped timer's last trigger, or a resumed timer's start. Both
are read from systemd and its journal, so a repeated request gets the same time."""

import time
from collections import defaultdict
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Final

from msgspec.structs import replace

from dkronpy.core.model.job import Job
from dkronpy.core.planner.timing.fires import compile_schedule
from dkronpy.core.schedule.base import ShiftedSchedule
from dkronpy.core.values.scalars import as_bool
from dkronpy.core.values.times import format_rfc3339
from dkronpy.core.values.units import SECOND, DurationNs, TimeNs
from dkronpy.features.migration.model.definitions import DISABLED, fingerprint
from dkronpy.features.migration.model.migration import (
    Counterpart,
    CutoverResult,
    Fingerprint,
    MigratingJob,
    Observation,
)
from dkronpy.features.migration.sources.contract import SchedulerDriver
from dkronpy.features.migration.sources.journal import JournalEntry, JournalError, parse_journal
from dkronpy.features.migration.sources.systemd.importer import read_timers
from dkronpy.features.migration.sources.systemd.oncalendar import parse_on_calendar
from dkronpy.features.migration.sources.systemd.systemctl import ServiceManager, SystemctlError, TimerState
from dkronpy.features.migration.sources.systemd.unit_files import TRIGGER_SETTINGS, parse_time_span
from dkronpy.features.migration.sources.systemd.unit_journal import TimerLog, TimerTiming, unit_of
from dkronpy.features.migration.sources.systemd.unit_paths import SYSTEM_UNIT_DIRS

_JOURNAL_LAG_NS: Final = 2 * SECOND
"""How long an entry may take to reach the journal."""
_MAX_CUTOVER_WAIT_NS: Final = 60 * SECOND
"""A cutover doesn't begin if a pending fire could delay it for longer than systemd's default accuracy."""
_EXPECTED_ERRORS: Final = (SystemctlError, JournalError, ValueError)
_BY_HAND_HINT: Final = "switch it yourself, with --by-hand"


class SystemdDriver(SchedulerDriver):
    def observe(self, subjects: Sequence[MigratingJob]) -> list[Observation]:
        return [_observe(subject) for subject in subjects]

    def read_definitions(self, subjects: Sequence[MigratingJob]) -> list[dict[str, Fingerprint]]:
        return [_read_definition(subject.counterpart) for subject in subjects]

    def read_log(self, data: bytes, subjects: Sequence[MigratingJob], timezone: str) -> list[Observation]:
        machines: defaultdict[str, list[JournalEntry]] = defaultdict(list)
        try:
            for entry in parse_journal(data.splitlines()):
                machines[entry.fields.get("_HOSTNAME", "")].append(entry)
        except ValueError as error:
            raise ValueError(f"{error}: save the output of that command") from error
        observations: list[Observation] = []
        for machine, entries in machines.items():
            entries.sort(key=lambda entry: entry.time)
            copies = (_observe_entries(subject, entries, timezone) for subject in subjects)
            observations += (replace(copy, node=machine) for copy in copies if copy is not None)
        return observations

    def check_cutover(self, subjects: Sequence[MigratingJob], *, active: bool) -> list[CutoverResult]:
        return [_attempt(subject, _check_resume if active else _check_stop, begun=False) for subject in subjects]

    def cut_over(self, subjects: Sequence[MigratingJob], *, active: bool) -> list[CutoverResult]:
        return [_attempt(subject, _resume if active else _stop, begun=True) for subject in subjects]


DRIVER: Final = SystemdDriver()

# ---- What a timer is, and what it did.


def _read_definition(counterpart: Counterpart) -> dict[str, Fingerprint]:
    """Read the files of a timer and its service as an import does."""
    try:
        timer = ServiceManager(counterpart.user).read_timer(counterpart.name)
        folder = Path(f"~{counterpart.user}/.config/systemd/user") if counterpart.user else SYSTEM_UNIT_DIRS[0]
        (job,) = read_timers([folder.expanduser() / counterpart.name], "", time.time_ns())  # searches the other folders
    except SystemctlError, OSError:
        return {}
    parts: Fingerprint = {} if job.counterpart is None else job.counterpart.definition
    if job.problem and timer.is_active:  # the files could be imported, so they have changed
        parts = fingerprint(dict.fromkeys(counterpart.definition, job.problem))
    return {counterpart.name: parts | fingerprint({DISABLED: not timer.is_active})}


def _observe(subject: MigratingJob) -> Observation:
    until = time.time_ns() - _JOURNAL_LAG_NS
    try:
        manager = ServiceManager(subject.counterpart.user)
        timer = manager.read_timer(subject.counterpart.name)
        if timer.is_missing:
            return subject.absence(until)
        timing = timer.timing()
        since = max(subject.since, manager.journal_start())
        # A masked timer has no service.
        running = bool(timing.service) and manager.is_running(timing.service)
        log = manager.read_log(timer.name, timing.service, since - timing.max_start_delay)
    except _EXPECTED_ERRORS as error:
        return Observation(subject.job.name, problem=str(error))
    if running and log.runs and log.runs[-1].finished is None:
        log.runs[-1] = replace(log.runs[-1], running=True)
    runs = log.scheduled_runs(timing, since - timing.max_start_delay, active=timer.is_active)
    return subject.observation(since, until, runs, _common_zone(timing), stopped=not timer.is_active)


def _observe_entries(subject: MigratingJob, entries: Sequence[JournalEntry], zone: str) -> Observation | None:
    """Return what one machine's entries say about a timer; None if they don't mention it."""
    name = subject.job.name
    counterpart = subject.counterpart
    user = bool(counterpart.user)
    try:
        timing = _imported_timing(counterpart, zone)
    except ValueError as error:
        return Observation(name, problem=f"its counterpart's schedule can't be read: {error}")
    unit_entries = [entry for entry in entries if unit_of(entry, user=user) in (counterpart.name, timing.service)]
    if not unit_entries:
        return None
    log = TimerLog.from_entries(unit_entries, counterpart.name, user=user)
    runs = log.scheduled_runs(timing, entries[0].time - timing.max_start_delay, active=True)
    return subject.observation(entries[0].time - 1, entries[-1].time, runs, _common_zone(timing))


def _imported_timing(counterpart: Counterpart, zone: str) -> TimerTiming:
    """Parse the timer's settings as the import stored them: `OnCalendar=daily; AccuracySec=1h`. Raises ValueError."""
    pairs = [(key, text) for key, _, text in (setting.partition("=") for setting in counterpart.schedule.split("; "))]
    settings = {"Unit": f"{counterpart.name.removesuffix('.timer')}.service", "AccuracySec": "1min", **dict(pairs)}
    calendars = tuple(parse_on_calendar(text) for key, text in pairs if key == "OnCalendar")
    delay = sum(parse_time_span(settings.get(key, "0")) for key in ("AccuracySec", "RandomizedDelaySec"))
    relative = settings.keys() & TRIGGER_SETTINGS != {"OnCalendar"}
    persistent = as_bool(settings.get("Persistent", "")) is True
    return TimerTiming(settings["Unit"], calendars, zone, delay, relative, persistent)


def _common_zone(timing: TimerTiming) -> str:
    zones = {calendar.zone or timing.zone for calendar in timing.calendars}
    return zones.pop() if len(zones) == 1 else ""


# ---- Stops and resumes a timer.

_CutoverStep = Callable[[MigratingJob, ServiceManager, TimerState], CutoverResult]


def _attempt(subject: MigratingJob, step: _CutoverStep, *, begun: bool) -> CutoverResult:
    """Run a step. Once a cutover has `begun`, a failed step may have changed the timer, so it must be repeated."""
    name = subject.job.name
    try:
        manager = ServiceManager(subject.counterpart.user)
        timer = manager.read_timer(subject.counterpart.name)
        return CutoverResult(name, absent=True) if timer.is_missing else step(subject, manager, timer)
    except _EXPECTED_ERRORS as error:
        return CutoverResult.failure(name, str(error), refused=not begun)


def _check_stop(subject: MigratingJob, manager: ServiceManager, timer: TimerState) -> CutoverResult:
    job = subject.job
    now = time.time_ns()
    timing = timer.timing()
    if refused := _find_refusal_reason(manager, timer, active=False):
        return CutoverResult(job.name, refused=refused)
    manager.journal_start()  # fail early if the journal, which will have the cutover time, is unreadable
    if in_flight := _describe_run_in_flight(job, manager, timing):
        return CutoverResult(job.name, waiting=in_flight)
    if (fire := _pending_fire(job, timer, now)) and fire + timing.delay > now + _MAX_CUTOVER_WAIT_NS:
        return CutoverResult(job.name, waiting=_describe_pending_fire(timer, fire))
    cut = _to_job_time(job, timer.triggered_at)
    return CutoverResult(job.name, waiting=_describe_spread_delay(cut, now + _MAX_CUTOVER_WAIT_NS))


def _stop(subject: MigratingJob, manager: ServiceManager, timer: TimerState) -> CutoverResult:
    job = subject.job
    timing = timer.timing()
    if timer.is_active:
        if refused := _find_refusal_reason(manager, timer, active=False):
            return CutoverResult(job.name, refused=refused)
        if fire := _pending_fire(job, timer, subject.since):
            return CutoverResult(job.name, waiting=_describe_pending_fire(timer, fire))
        if manager.is_queued(timing.service):  # a later start would look like a manual one
            return CutoverResult(job.name, waiting=f"{timing.service} is about to start")
    if timer.properties["UnitFileState"] == "enabled":
        manager.control("disable", timer.name)  # first, so that no reboot starts it again
    if timer.is_active:
        manager.control("stop", timer.name)
    if in_flight := _describe_run_in_flight(job, manager, timing):
        return CutoverResult(job.name, waiting=in_flight)
    manager.flush_journal()
    log = manager.read_log(timer.name, timing.service, subject.since - _spread_shift(job))
    return _finish(subject, max(timer.triggered_at, log.last_trigger(manager.read_boot_time())))


def _check_resume(subject: MigratingJob, manager: ServiceManager, timer: TimerState) -> CutoverResult:
    job = subject.job
    now = time.time_ns()
    if refused := _find_refusal_reason(manager, timer, active=True):
        return CutoverResult(job.name, refused=refused)
    manager.journal_start()
    return CutoverResult(job.name, waiting=_describe_spread_delay(_to_job_time(job, now), now + _MAX_CUTOVER_WAIT_NS))


def _resume(subject: MigratingJob, manager: ServiceManager, timer: TimerState) -> CutoverResult:
    if not timer.is_active:
        if refused := _find_refusal_reason(manager, timer, active=True):
            return CutoverResult(subject.job.name, refused=refused)
        manager.forget_last_trigger(timer.name)  # first, so that it doesn't catch up after a reboot either
        if timer.properties["UnitFileState"] == "static":  # it has no [Install], so it was linked by hand
            manager.control("add-wants", "timers.target", timer.name)
        else:
            manager.control("enable", timer.name)
        manager.control("start", timer.name)
        timer = manager.read_timer(timer.name)
        if not timer.is_active:
            return CutoverResult(subject.job.name, waiting=f"{timer.name} doesn't start: see `systemctl status`")
    # The timer may have been started again since, as by a reboot.
    starts = manager.read_log(timer.name, timer.properties["Unit"], subject.since).starts
    return _finish(subject, min([timer.activated_at, *(start for start in starts if start > subject.since)]))


def _find_refusal_reason(manager: ServiceManager, timer: TimerState, *, active: bool) -> str:
    """Return why the timer can't be resumed, or without `active` stopped for good."""
    properties = timer.properties
    name = timer.name
    state = properties["UnitFileState"]
    if not manager.can_control:
        return f"only root may switch {name}: run the agent as root, or {_BY_HAND_HINT}"
    if properties["RefuseManualStart" if active else "RefuseManualStop"] == "yes":
        return f"{name} refuses to be {'started' if active else 'stopped'} on request: change that, or {_BY_HAND_HINT}"
    if not active:
        if state == "enabled" and Path(properties["FragmentPath"]).is_symlink():
            return f"disabling {name} would remove the link {properties['FragmentPath']} to its file: {_BY_HAND_HINT}"
        if state == "transient" or (state not in ("enabled", "masked") and properties["WantedBy"]):
            return f"{name} can't be disabled and enabled again, because it is {state}: {_BY_HAND_HINT}"
    elif properties["LoadState"] != "loaded":
        return f"{name} can't be started ({properties['LoadState']}): see `systemctl status`"
    elif not properties["TimersCalendar"] and timer.events <= {"OnUnitActiveUSec", "OnUnitInactiveUSec"}:
        return f"{name} only fires once its service has run: add OnActiveSec=, or {_BY_HAND_HINT}"
    return ""


def _pending_fire(job: Job, timer: TimerState, until: TimeNs) -> TimeNs:
    """Return the timer's next fire if it is due by `until`, so that the cluster won't run it. Otherwise return 0."""
    if not timer.is_active:
        return 0
    fire = next(timer.timing().fires(timer.triggered_at or timer.activated_at), 0)
    return fire if fire + _spread_shift(job) <= until else 0


def _describe_pending_fire(timer: TimerState, fire: TimeNs) -> str:
    return f"{timer.name} has yet to trigger its run of {format_rfc3339(fire)}"


def _describe_run_in_flight(job: Job, manager: ServiceManager, timing: TimerTiming) -> str:
    if not job.may_overlap and timing.service and manager.is_running(timing.service):
        return f"{timing.service} is still running"
    return ""


def _finish(subject: MigratingJob, moment: TimeNs) -> CutoverResult:
    """Return the result for a timer that has stopped, or resumed, with the fires after `moment`."""
    cut = max(subject.since, _to_job_time(subject.job, moment))
    if cut > subject.since and (waiting := _describe_spread_delay(cut, time.time_ns())):
        return CutoverResult(subject.job.name, waiting=waiting)
    return CutoverResult(subject.job.name, cut=cut)


def _to_job_time(job: Job, moment: TimeNs) -> TimeNs:
    """Convert a cutover time from the timer's schedule to the job's, whose fires `spread` shifts to later times."""
    cut = moment
    schedule = compile_schedule(job)
    latest = moment + _spread_shift(job)
    while (fire := schedule.next(cut)) is not None and fire <= latest:
        cut = fire
    return cut


def _spread_shift(job: Job) -> DurationNs:
    schedule = compile_schedule(job)
    return schedule.shift if isinstance(schedule, ShiftedSchedule) else 0


def _describe_spread_delay(cut: TimeNs, limit: TimeNs) -> str:
    return f"the job's `spread` delays its current run until {format_rfc3339(cut)}" if cut > limit else ""
