"""Turns systemd's timers and their services into jobs.

Source: systemd.timer(5), systemd.service(5), systemd.exec(5), and `systemd-analyze verify` of systemd 252 where they
are unclear. Settings without an equivalent are reported by name.
"""

import os
from collections.abc import Iterable, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Final

from dkronpy.core.model.names import UniqueNameGenerator
from dkronpy.core.values.scalars import as_bool
from dkronpy.core.values.units import SECOND, TimeNs, format_duration
from dkronpy.features.migration.importer.changes import ChangeKind
from dkronpy.features.migration.importer.imported_job import UNLIMITED_CATCHUP_WINDOW, ImportedJob, SourceFires
from dkronpy.features.migration.model.definitions import fingerprint
from dkronpy.features.migration.model.migration import Counterpart, OldScheduler
from dkronpy.features.migration.sources.systemd import unit_files
from dkronpy.features.migration.sources.systemd.oncalendar import OnCalendar, parse_on_calendar
from dkronpy.features.migration.sources.systemd.unit_commands import SpecifierExpander
from dkronpy.features.migration.sources.systemd.unit_files import SystemdUnit, UnitError, UnitSetting
from dkronpy.features.migration.sources.systemd.unit_paths import SYSTEM_UNIT_DIRS, UnitSearchPath, find_search_path
from dkronpy.features.migration.sources.systemd.unit_service import add_service, read_locale, report_left_out

_TIMING_SETTINGS: Final = (*unit_files.TRIGGER_SETTINGS, "AccuracySec", "RandomizedDelaySec", "Persistent", "Unit")
"""The settings that are needed to recognise a timer's runs in a copy of the journal."""
_SUPPORTED_SETTINGS: Final = frozenset({*_TIMING_SETTINGS, "FixedRandomDelay", "RandomizedOffsetSec"})
_EVENT_SETTINGS: Final = ("OnClockChange", "OnTimezoneChange")


def read_timers(paths: Iterable[Path], prefix: str, now: TimeNs) -> list[ImportedJob]:
    """Return the job of each timer, as systemd would load it: a file in /etc replaces one in /usr/lib. Its service must
    be in the same directory or in one of systemd's on the same machine. A name alone is a timer of this machine.

    Raises OSError if a timer can't be read."""
    names = UniqueNameGenerator(prefix)
    jobs: list[ImportedJob] = []
    seen: set[Path] = set()
    for argument in paths:
        by_name = str(argument) == argument.name and not os.path.lexists(argument)
        search_path = UnitSearchPath(SYSTEM_UNIT_DIRS) if by_name else find_search_path(argument)
        path = search_path.find(argument.name) or argument
        unit = path.with_name(argument.name)
        if unit in seen:
            continue
        seen.add(unit)
        draft = ImportedJob(names.generate(argument.stem), {}, "systemd", str(path))
        try:
            if argument.suffix != ".timer":
                raise UnitError(f"{argument} is not a timer: name files that end with .timer")
            if argument.stem.endswith("@"):
                fix = f"name its instances, such as {argument.stem}NAME.timer"
                raise UnitError(f"{argument} is a template, which systemd doesn't start by itself: {fix}")
            _convert_timer(draft, search_path.load(argument.name, path), search_path, now)
        except ValueError as error:
            draft.problem = str(error)
        jobs.append(draft.build())
    return jobs


def _convert_timer(draft: ImportedJob, timer: SystemdUnit, search_path: UnitSearchPath, now: TimeNs) -> None:
    if not timer.sections.get("Timer"):
        raise UnitError(f"{timer.path} has no settings in a section [Timer]: write that line above them")
    expand = SpecifierExpander(timer)
    is_machine_known = len(search_path.folders) > 1  # a directory that stands alone may be from anywhere
    _set_schedule(draft, timer, expand, now, timer.machine.read_zone() if is_machine_known else "")
    service = _load_service(timer, search_path, expand)
    add_service(draft, service, read_locale(timer.machine) if is_machine_known else {})
    draft.document["concurrency"] = "forbid"
    if description := _description(timer) or _description(service):
        draft.document["displayname"] = description
    draft.document["metadata"] = {"imported_from": str(timer.path)}
    report_left_out(draft, timer, "Timer", _SUPPORTED_SETTINGS)
    draft.counterpart = _build_counterpart(timer, service, search_path.folders[0], expand)


def _build_counterpart(
    timer: SystemdUnit, service: SystemdUnit, folder: Path, expand: SpecifierExpander
) -> Counterpart | None:
    """Return the reference by which the cluster finds the timer later; None for a user timer whose owner is unknown."""
    if timer.owner is None and folder.match("systemd/user"):
        return None
    settings = (f"{key}={each.read(expand)}" for key in _TIMING_SETTINGS for each in timer.all("Timer", key))
    user = timer.owner.name if timer.owner else ""
    sections = {
        f"[{name}]": {key: [each.text for each in values] for key, values in unit.sections.get(name, {}).items()}
        for name, unit in (("Timer", timer), ("Service", service))
    }
    return Counterpart(
        OldScheduler.SYSTEMD, timer.name, user=user, schedule="; ".join(settings), definition=fingerprint(sections)
    )


def _description(unit: SystemdUnit) -> str:
    text = unit.last("Unit", "Description").text
    try:
        return SpecifierExpander(unit)(text)
    except UnitError:  # such as "fill up to 80 % of the disk"
        return text


def _load_service(timer: SystemdUnit, search_path: UnitSearchPath, expand: SpecifierExpander) -> SystemdUnit:
    name = timer.last("Timer", "Unit", f"{timer.name.removesuffix('.timer')}.service").read(expand)
    if not name.endswith(".service"):
        raise UnitError(f"{timer.path} starts {name}, which is no service: write a job for each service that it starts")
    if path := search_path.find(name):
        return search_path.load(name, path)
    fix = "copy it from the timer's machine" if search_path.machine.is_copy else "put it"
    raise UnitError(f"{timer.path}: can't find {name}, which the timer starts: {fix} into the same directory")


def _set_schedule(
    draft: ImportedJob, timer: SystemdUnit, expand: SpecifierExpander, now: TimeNs, machine_zone: str
) -> None:
    settings = {key: values for key in unit_files.TRIGGER_SETTINGS if (values := timer.all("Timer", key))}
    draft.schedule = "; ".join(f"{each.key}={each.text}" for values in settings.values() for each in values)
    if not settings and not any(_is_true(timer, key) for key in _EVENT_SETTINGS):
        raise UnitError(f"{timer.path} has no time, so systemd doesn't start it: add OnCalendar=")
    expressions = settings.get("OnCalendar", ())
    calendars = [each.read(lambda text: parse_on_calendar(expand.unquoted(text))) for each in expressions]
    entries = [
        (text, calendar.zone)
        for calendar in calendars
        for text in replace(calendar, zone=calendar.zone or machine_zone).to_schedules(now)
    ]
    needs_zone = not all(calendar.zone for calendar in calendars)
    if calendars and not any(calendar.fires(now, 1) for calendar in calendars):
        note = "all times of its OnCalendar have passed, so the job never fires, as in systemd"
        draft.add_change(ChangeKind.PAST, note)
    elif needs_zone and not machine_zone:
        text = "the time zone of the timer's machine is unknown, so it uses the server's"
        draft.add_change(ChangeKind.ZONE, text)
    repeats = [each for key in unit_files.INTERVAL_SETTINGS for each in settings.get(key, ())]
    entries += [(_convert_interval(draft, each), "") for each in repeats]
    if starts := [key for key in unit_files.STARTUP_SETTINGS if key in settings]:
        text = f"{', '.join(starts)}: jobs can't run when the machine, systemd or a timer starts"
        if entries:
            draft.add_change(ChangeKind.LEFT_OUT, text)
        else:
            draft.add_change(ChangeKind.NO_TIMES, f"{text}: it becomes @manually")
    if len(entries) > 1:
        draft.document["schedules"] = [{"schedule": text, "timezone": zone} for text, zone in entries]
    else:
        text, zone = entries[0] if entries else ("@manually", "")
        draft.document |= {"schedule": text, "timezone": zone}
    if needs_zone and not draft.document.get("timezone"):
        draft.document["timezone"] = machine_zone
    delayed = _set_spread(draft, timer)
    if calendars and _is_true(timer, "Persistent"):
        draft.document["catchup"] = {"window": UNLIMITED_CATCHUP_WINDOW, "policy": "latest"}
    if not repeats and not delayed:
        draft.source_fires = _source_fires(calendars, machine_zone)


def _source_fires(calendars: Sequence[OnCalendar], zone: str) -> SourceFires:
    return lambda after, count: sorted({time for each in calendars for time in each.fires(after, count, zone)})[:count]


def _convert_interval(draft: ImportedJob, setting: UnitSetting) -> str:
    """Return the `@every` schedule that replaces an interval counted from the unit's last start or end."""
    span = max(setting.read(unit_files.parse_time_span) // SECOND, 1) * SECOND
    since = "the last start" if setting.key == "OnUnitActiveSec" else "the end of the last run"
    shown = f"{setting.key}={setting.text}"
    note = f"{shown} counted from {since}; here it counts from 1970, so runs and restarts shift nothing"
    draft.add_change(ChangeKind.EVERY, note)
    return f"@every {format_duration(span)}"


def _set_spread(draft: ImportedJob, timer: SystemdUnit) -> bool:
    """Convert the timer's random delays into the job's `spread`. Return whether the timer has any."""
    delay_settings = ("RandomizedDelaySec", "RandomizedOffsetSec")
    spans = {
        key: timer.last("Timer", key, "0").read(unit_files.parse_time_span) // SECOND * SECOND for key in delay_settings
    }
    keys = [key for key, span in spans.items() if span]
    if keys:
        draft.document["spread"] = format_duration(sum(spans.values()))
        fixed = keys == ["RandomizedOffsetSec"] or _is_true(timer, "FixedRandomDelay")
        how = "depended on the timer and the machine" if fixed else "changed for each fire"
        note = f"{' and '.join(keys)} {how}; here it is derived from the job's name and never changes"
        draft.add_change(ChangeKind.CHANCE, note)
    if accuracy := timer.last("Timer", "AccuracySec").text:
        note = f"AccuracySec={accuracy} let systemd start it later to save power; here it starts on time"
        draft.add_change(ChangeKind.MEANING, note)
    return bool(keys)


def _is_true(timer: SystemdUnit, key: str) -> bool:
    return as_bool(timer.last("Timer", key).text) is True
