"""Turns systemd's timers and their services into jobs.

Source: systemd.timer(5), systemd.service(5), systemd.exec(5), and `systemd-analyze verify` of systemd 252 where they
are unclear. Settings without an equivalent are reported by name.
"""

from __future__ import annotations

import os
from collections.abc import Iterable, Sequence
from pathlib import Path
from typing import Final

from dkronpy.core.model.names import Names
from dkronpy.core.schedule import local_zone
from dkronpy.core.values.scalars import as_switch
from dkronpy.core.values.units import SECOND, format_duration
from dkronpy.features.migration.importer.changes import ChangeKind
from dkronpy.features.migration.importer.mapped import ANY_AGE, JobDraft, Mapped, SourceFires
from dkronpy.features.migration.model.move import Counterpart, OldScheduler
from dkronpy.features.migration.sources.systemd.oncalendar import Calendar, parse_calendar
from dkronpy.features.migration.sources.systemd.unit_commands import Specifiers
from dkronpy.features.migration.sources.systemd.unit_files import TIMES, Setting, Unit, UnitError, bare, time_span
from dkronpy.features.migration.sources.systemd.unit_places import SYSTEM, UnitPath, unit_path
from dkronpy.features.migration.sources.systemd.unit_service import add_service, report_left_out

_TIMER: Final = frozenset(
    {*TIMES, "Unit", "RandomizedDelaySec", "FixedRandomDelay", "RandomizedOffsetSec", "Persistent", "AccuracySec"}
)
_TIMING: Final = (*TIMES, "AccuracySec", "RandomizedDelaySec", "Persistent", "Unit")
"""What it takes to recognise a timer's runs in a copy of the journal."""
_STARTS: Final = ("OnActiveSec", "OnBootSec", "OnStartupSec")
_REPEATS: Final = ("OnUnitActiveSec", "OnUnitInactiveSec")
_EVENTS: Final = ("OnClockChange", "OnTimezoneChange")


def read_timers(paths: Iterable[Path], prefix: str, now: int) -> list[Mapped]:
    """Return the job of each timer, as systemd would load it: a file in /etc replaces one in /usr/lib. Its service must
    be in the same directory or in one of systemd's on the same machine. A name alone is a timer of this machine.

    Raises OSError if a timer can't be read."""
    names = Names(prefix)
    jobs: list[Mapped] = []
    seen: set[Path] = set()
    for given in paths:
        by_name = str(given) == given.name and not os.path.lexists(given)
        places = UnitPath(SYSTEM) if by_name else unit_path(given)
        path = places.find(given.name) or given
        unit = path.with_name(given.name)
        if unit in seen:
            continue
        seen.add(unit)
        draft = JobDraft(names.new(given.stem), "systemd", str(path))
        try:
            if given.suffix != ".timer":
                raise UnitError(f"{given} is not a timer: name files that end with .timer")
            if given.stem.endswith("@"):
                fix = f"name its instances, such as {given.stem}NAME.timer"
                raise UnitError(f"{given} is a template, which systemd doesn't start by itself: {fix}")
            _job(draft, places.load(given.name, path), places, now)
        except ValueError as error:
            draft.problem = str(error)
        jobs.append(draft.done())
    return jobs


def _job(draft: JobDraft, timer: Unit, places: UnitPath, now: int) -> None:
    if not timer.sections.get("Timer"):
        raise UnitError(f"{timer.path} has no settings in a section [Timer]: write that line above them")
    expand = Specifiers(timer)
    _when(draft, timer, expand, now)
    service = _service(timer, places, expand)
    add_service(draft, service)
    draft.document["concurrency"] = "forbid"
    if description := _description(timer) or _description(service):
        draft.document["displayname"] = description
    draft.document["metadata"] = {"imported_from": str(timer.path)}
    report_left_out(draft, timer, "Timer", _TIMER)
    draft.counterpart = _counterpart(timer, places.folders[0], expand)


def _counterpart(timer: Unit, folder: Path, expand: Specifiers) -> Counterpart | None:
    """Return None for a timer of users' systemd that is not in a home: it is unknown whose it is."""
    if timer.owner is None and folder.match("systemd/user"):
        return None
    settings = (f"{key}={one.read(expand)}" for key in _TIMING for one in timer.all("Timer", key))
    user = timer.owner.name if timer.owner else ""
    return Counterpart(OldScheduler.SYSTEMD, timer.name, user=user, schedule="; ".join(settings))


def _description(unit: Unit) -> str:
    text = unit.last("Unit", "Description").text
    try:
        return Specifiers(unit)(text)
    except UnitError:  # such as "fill up to 80 % of the disk"
        return text


def _service(timer: Unit, places: UnitPath, expand: Specifiers) -> Unit:
    """Return the service that a timer starts."""
    name = timer.last("Timer", "Unit", f"{timer.name.removesuffix('.timer')}.service").read(expand)
    if not name.endswith(".service"):
        raise UnitError(f"{timer.path} starts {name}, which is no service: write a job for each service that it starts")
    if path := places.find(name):
        return places.load(name, path)
    fix = "copy it from the timer's machine" if places.machine.is_copy else "put it"
    raise UnitError(f"{timer.path}: can't find {name}, which the timer starts: {fix} into the same directory")


def _when(draft: JobDraft, timer: Unit, expand: Specifiers, now: int) -> None:
    settings = {key: values for key in TIMES if (values := timer.all("Timer", key))}
    draft.schedule = "; ".join(f"{one.key}={one.text}" for values in settings.values() for one in values)
    if not settings and not any(_is_true(timer, key) for key in _EVENTS):
        raise UnitError(f"{timer.path} has no time, so systemd doesn't start it: add OnCalendar=")
    calendars = [one.read(lambda text: parse_calendar(bare(expand(text)))) for one in settings.get("OnCalendar", ())]
    entries = [(text, calendar.zone) for calendar in calendars for text in calendar.schedules(now)]
    there = timer.machine.copied_zone()
    if calendars and not any(calendar.fires(now, 1) for calendar in calendars):
        draft.note(ChangeKind.PAST, "all times of its OnCalendar have passed, so the job never fires, as in systemd")
    elif not all(calendar.zone for calendar in calendars):
        its = f"its machine's ({there})" if there else "its machine's"
        text = f"it has no time zone: systemd used {its}, and this server uses its own ({local_zone()})"
        draft.note(ChangeKind.ZONE, text)
    repeats = [one for key in _REPEATS for one in settings.get(key, ())]
    entries += [(_every(draft, one), "") for one in repeats]
    starts = [key for key in _STARTS if key in settings]
    if starts:
        text = f"{', '.join(starts)}: jobs can't run when the machine, systemd or a timer starts"
        draft.note(
            ChangeKind.LEFT_OUT if entries else ChangeKind.NO_TIMES,
            text if entries else f"{text}: it becomes @manually",
        )
    if len(entries) > 1:
        draft.document["schedules"] = [{"schedule": text, "timezone": zone} for text, zone in entries]
    else:
        text, zone = entries[0] if entries else ("@manually", "")
        draft.document |= {"schedule": text, "timezone": zone}
    delayed = _delays(draft, timer)
    if calendars and _is_true(timer, "Persistent"):
        draft.document["catchup"] = {"window": ANY_AGE, "policy": "latest"}
    if not repeats and not delayed:
        draft.source_fires = _source_fires(calendars, there)


def _source_fires(calendars: Sequence[Calendar], zone: str) -> SourceFires:
    return lambda after, count: sorted({time for one in calendars for time in one.fires(after, count, zone)})[:count]


def _every(draft: JobDraft, setting: Setting) -> str:
    """Return an interval that counts from 1970 for one that counts from the unit."""
    span = max(setting.read(time_span) // SECOND, 1) * SECOND
    since = "the last start" if setting.key == "OnUnitActiveSec" else "the end of the last run"
    shown = f"{setting.key}={setting.text}"
    draft.note(
        ChangeKind.EVERY, f"{shown} counted from {since}; here it counts from 1970, so runs and restarts shift nothing"
    )
    return f"@every {format_duration(span)}"


def _delays(draft: JobDraft, timer: Unit) -> bool:
    """Set `spread`. Return whether there is one."""
    spans = {
        key: timer.last("Timer", key, "0").read(time_span) // SECOND * SECOND
        for key in ("RandomizedDelaySec", "RandomizedOffsetSec")
    }
    keys = [key for key, span in spans.items() if span]
    if keys:
        draft.document["spread"] = format_duration(sum(spans.values()))
        fixed = keys == ["RandomizedOffsetSec"] or _is_true(timer, "FixedRandomDelay")
        how = "depended on the timer and the machine" if fixed else "changed for each fire"
        draft.note(
            ChangeKind.CHANCE, f"{' and '.join(keys)} {how}; here it is derived from the job's name and never changes"
        )
    if accuracy := timer.last("Timer", "AccuracySec").text:
        draft.note(
            ChangeKind.MEANING,
            f"AccuracySec={accuracy} let systemd start it later to save power; here it starts on time",
        )
    return bool(keys)


def _is_true(timer: Unit, key: str) -> bool:
    return as_switch(timer.last("Timer", key).text) is True
