"""The names of time zones."""

from __future__ import annotations

import contextlib
import difflib
import functools
import os
import re
import struct
from collections.abc import Sequence
from datetime import UTC, datetime, timedelta, tzinfo
from importlib import resources
from io import BytesIO
from pathlib import Path
from typing import Final
from zoneinfo import TZPATH, ZoneInfo, ZoneInfoNotFoundError, available_timezones

from dkronpy.core.schedule.errors import ScheduleError

# ---- Suggests IANA names for other names of time zones: abbreviations, offsets, those of Windows.

_ABBREVIATIONS: Final = {
    "CET": "Europe/Berlin Europe/Paris",
    "CEST": "Europe/Berlin Europe/Paris",
    "WET": "Europe/Lisbon",
    "WEST": "Europe/Lisbon",
    "EET": "Europe/Athens Europe/Helsinki",
    "EEST": "Europe/Athens Europe/Helsinki",
    "BST": "Europe/London",
    "MSK": "Europe/Moscow",
    "EST": "America/New_York",
    "EDT": "America/New_York",
    "CST": "America/Chicago America/Mexico_City Asia/Shanghai",
    "CDT": "America/Chicago",
    "MST": "America/Denver America/Phoenix",
    "MDT": "America/Denver",
    "PST": "America/Los_Angeles Asia/Manila",
    "PDT": "America/Los_Angeles",
    "AKST": "America/Anchorage",
    "AKDT": "America/Anchorage",
    "HST": "Pacific/Honolulu",
    "AST": "America/Halifax America/Puerto_Rico",
    "ADT": "America/Halifax",
    "NST": "America/St_Johns",
    "NDT": "America/St_Johns",
    "IST": "Asia/Kolkata Europe/Dublin Asia/Jerusalem",
    "IDT": "Asia/Jerusalem",
    "PKT": "Asia/Karachi",
    "WIB": "Asia/Jakarta",
    "HKT": "Asia/Hong_Kong",
    "JST": "Asia/Tokyo",
    "KST": "Asia/Seoul",
    "AWST": "Australia/Perth",
    "ACST": "Australia/Adelaide Australia/Darwin",
    "ACDT": "Australia/Adelaide",
    "AEST": "Australia/Sydney Australia/Brisbane",
    "AEDT": "Australia/Sydney",
    "NZST": "Pacific/Auckland",
    "NZDT": "Pacific/Auckland",
    "WAT": "Africa/Lagos",
    "CAT": "Africa/Maputo",
    "EAT": "Africa/Nairobi",
    "SAST": "Africa/Johannesburg",
}
"""Large cities whose clocks show an abbreviation."""
_GERMAN: Final = {"MEZ": "CET", "MESZ": "CEST", "OEZ": "EET", "OESZ": "EEST"}
_UTC: Final = {"UTC", "Etc/UTC", "UCT", "Etc/UCT", "Universal", "Etc/Universal", "Zulu", "Etc/Zulu"}
_HINT: Final = "use an IANA name such as Europe/Berlin or UTC"
_OFFSET: Final = re.compile(r"(?:GMT|(?:ETC/)?UTC)?([+-])(\d{1,2})(?::?([0-5]\d))?", re.ASCII)
_POSIX: Final = re.compile(r"([A-Z]{3,5})[+-]?\d{1,2}([A-Z]{3,5})?(?:,.*)?", re.ASCII)
"""The form of the variable TZ, such as CET-1CEST."""


def known_zone(name: str) -> tzinfo | None:
    """Return the data of the zone with an IANA name such as ``Europe/Berlin``; None if there is none."""
    if name in _UTC:
        return UTC  # In containers, the file for UTC may be that of another zone, see host_zone.
    # right/… counts leap seconds, and posix/… duplicates the others.
    if re.fullmatch(r"(?!right/|posix/)[A-Za-z][A-Za-z0-9_+\-/]{0,63}", name):
        with contextlib.suppress(ZoneInfoNotFoundError, ValueError, OSError):  # OSError: the name is a directory
            return ZoneInfo(name)
    return None


def cities() -> list[str]:
    """Return the zones of large cities, and of countries."""
    return [*" ".join(_ABBREVIATIONS.values()).split(), *_windows_zones().values()]


def windows_zone(name: str) -> str | None:
    """Return the IANA name for a zone's name in Windows, such as ``W. Europe Standard Time``; None if it is unknown."""
    return _windows_zones().get(re.sub(r" (daylight|summer) time$", " standard time", name.strip().lower()))


@functools.cache
def _windows_zones() -> dict[str, str]:
    from tzlocal.windows_tz import win_tz  # only needed for such names

    return {name.lower(): zone for name, zone in win_tz.items()}


def advice(name: str) -> str:
    """Say which IANA name to write instead of an unknown one."""
    word = " ".join(name.split()).strip("\"'").replace("\N{MINUS SIGN}", "-")
    if offset := _OFFSET.fullmatch(word.upper().replace(" ", "")):
        return _for_offset(*offset.groups())
    if (zone := windows_zone(word)) is not None:
        return f"did you mean {zone}?"
    posix = _POSIX.fullmatch(word.upper())
    short = (posix[2] or posix[1]) if posix else word.upper()
    if zone := _ABBREVIATIONS.get(_GERMAN.get(short, short)):
        return f"name a city's zone instead, such as {_any_of(zone.split())}"
    names = {known.lower(): known for known in sorted(available_timezones()) if not known.startswith("Etc/GMT")}
    wanted = word.lower().replace(" ", "_")
    close = [wanted] if wanted in names else [lower for lower in names if lower.endswith("/" + wanted)]
    close = (close or difflib.get_close_matches(wanted, names, n=1, cutoff=0.75))[:3]
    return f"did you mean {_any_of([names[lower] for lower in close])}?" if close else _HINT


def _for_offset(sign: str, hours: str, minutes: str | None) -> str:
    """Name zones for an offset such as +05:30."""
    offset = timedelta(hours=int(hours), minutes=int(minutes or 0)) * (-1 if sign == "-" else 1)
    if not offset:
        return "did you mean UTC?"
    city = next((zone for zone in cities() if "Etc/" not in zone and _standard_offset(zone) == offset), None)
    city = f"a city's zone, such as {city}" if city else ""
    fixed = ""
    if int(minutes or 0) == 0 and timedelta(hours=-12) <= offset <= timedelta(hours=14):
        fixed = f"Etc/GMT{'-' if sign == '+' else '+'}{int(hours)}, which is UTC{sign}{int(hours)}"
    return f"write {', or '.join(filter(None, (fixed, city)))}" if fixed or city else _HINT


def _standard_offset(name: str) -> timedelta:
    """Return a zone's offset outside summer time."""
    zone = ZoneInfo(name)
    return min(datetime(2026, month, 1, tzinfo=UTC).astimezone(zone).utcoffset() or timedelta() for month in (1, 7))


def _any_of(names: list[str]) -> str:
    *most, last = names
    return f"{', '.join(most)} or {last}" if most else last


# ---- Find the IANA name of a host's time zone.

_WEEK: Final = 7 * 86_400
_PAST: Final = range(-2_208_988_800, 1_767_225_600, 6 * _WEEK)
"""Times from 1900 to 2025, by which to choose between zones that agree today."""
_COMING: Final = range(_PAST.stop, _PAST.stop + 20 * 52 * _WEEK, _WEEK)
"""Times from 2026 to 2045, when the clocks of the host and of its zone must agree."""


def host_zone(setting: str | None, localtime: Path, timezone: Path) -> str:
    """Return a host's time zone by the rules of the C library: ``setting`` is its variable TZ, and ``localtime`` the
    file /etc/localtime. Without both, the zone is the one named in the file /etc/timezone (``timezone``), else UTC.

    Raises ScheduleError, which says how to name the zone, if it has no IANA name."""
    written = _written(timezone)
    source, setting = "TZ", None if setting is None else setting.removeprefix(":")
    if setting in (None, "localtime", str(localtime)):
        if localtime.is_symlink() or localtime.is_file():
            return _of_file(localtime, written)
        source, setting = str(timezone), written
    if not setting:
        return "UTC"
    if setting.startswith("/"):
        return _of_file(Path(setting), written)
    return setting if known_zone(setting) else _of_rule(setting, source)


def _written(path: Path) -> str:
    """Return the name in a file such as /etc/timezone, which can have comments; "" if it has none."""
    try:
        lines = path.read_text(encoding="utf-8-sig", errors="replace").splitlines()
    except OSError:  # most often there is none
        return ""
    return next(filter(None, (line.partition("#")[0].strip() for line in lines)), "")


def _of_file(path: Path, written: str) -> str:
    """Return the zone of a file such as /etc/localtime: by the name of the file that it links to, else by its contents.
    ``written`` comes first if several names fit."""
    name = os.path.realpath(path).rpartition("zoneinfo/")[2].removeprefix("posix/")
    known = known_zone(name)
    # In a container, a file mounted over /etc/localtime may replace the one that it links to, usually UTC's.
    if known is not None and (known is not UTC or not path.exists()):
        return name
    try:
        with path.open("rb") as file:
            clock = ZoneInfo.from_file(file)
    except (OSError, ValueError) as error:
        raise _unknown(f"{path} can't be read ({error}): set TZ to the zone's name, such as Europe/Berlin") from error
    if all(_shown(clock, at)[0] == 0 for at in _COMING):
        return name if known else "UTC"
    if (found := _same_clock(clock, written, _PAST)) is None:
        raise _unknown(f"No zone has the clock of {path}: set TZ to the zone's name, such as Europe/Berlin")
    return found


def _of_rule(text: str, source: str) -> str:
    """Return the zone that follows a rule such as ``CET-1CEST,M3.5.0,M10.5.0/3``, found in ``source``."""
    if match := re.fullmatch(r"(?:UTC|GMT)([+-]?)(\d{1,2})", text, re.ASCII):
        west, hours = "+" if match[1] == "-" else "-", int(match[2])
        if not hours:
            return "UTC"
        raise _unknown(
            f"TZ={text} looks like UTC{match[1] or '+'}{hours}, but programs read it as UTC{west}{hours}: set TZ to"
            f" Etc/GMT-{hours} for UTC+{hours}, or to Etc/GMT+{hours} for UTC-{hours}"
        )
    clock = clock_of(text)
    name = None if clock is None else _same_clock(clock, "", _COMING)
    if name is None:
        raise _unknown(f"{source} says {text[:64]!r}: {advice(text[:64])}")
    return name


def clock_of(rule: str) -> ZoneInfo | None:
    """Return the clock that follows a rule such as ``CET-1CEST,M3.5.0,M10.5.0/3``; None if it is no rule."""
    head = struct.pack(">4sc15x6l", b"TZif", b"2", 0, 0, 0, 0, 1, 4) + bytes(6) + b"UTC\0"
    try:
        return ZoneInfo.from_file(BytesIO(head * 2 + f"\n{rule}\n".encode()))
    except ValueError:  # also if it does not say when summer time begins
        return None


def rule_of(name: str) -> str:
    """Return the rule that a known zone follows from now on, which is the last line of its file; "" for UTC."""
    if name in _UTC:
        return ""
    files = (*(Path(folder, name) for folder in TZPATH), resources.files("tzdata.zoneinfo").joinpath(name))
    content = next((file.read_bytes() for file in files if file.is_file()), b"")
    return content.removesuffix(b"\n").rpartition(b"\n")[2].decode(errors="replace")


@functools.lru_cache(maxsize=256)
def is_same_clock(name: str, other: str) -> bool:
    """Return whether two zones show the same time from 2026 on, as Europe/Berlin and Europe/Paris do."""
    one, two = known_zone(name), known_zone(other)
    if name == other or one is None or two is None:
        return name == other
    return all(_shown(one, at)[0] == _shown(two, at)[0] for at in (*_around_changes(one), *_around_changes(two)))


def _unknown(why: str) -> ScheduleError:
    return ScheduleError(f"this host's time zone is unknown. {why}", "timezone")


def _same_clock(clock: ZoneInfo, written: str, moments: Sequence[int]) -> str | None:
    """Return the zone that has the same clock from 2026 on, and in most of the ``moments``. Of equals, the one that is
    ``written`` or a large city comes first.

    If there is none, the host may have data of another year. Then ``written`` counts if it mostly agrees."""
    coming = [(at, _shown(clock, at)[0]) for at in _around_changes(clock)]
    shown = [(at, _shown(clock, at)) for at in moments]
    best, most = None, -1
    for name in dict.fromkeys([written, *cities(), *sorted(available_timezones())]):
        zone = known_zone(name)
        if zone is None:
            continue
        fits = all(_shown(zone, at)[0] == wanted for at, wanted in coming)
        if fits or name == written:
            agreeing = sum(_shown(zone, at) == wanted for at, wanted in shown)
            if fits and agreeing == len(shown):
                return name
            if agreeing > most and (fits or agreeing > 0.9 * len(shown)):
                best, most = name, agreeing if fits else -1
    return best


def _around_changes(clock: tzinfo) -> list[int]:
    """Return a time in each coming week, and the seconds before and after each change of the clock."""
    times = list(_COMING)
    for low in _COMING:
        high = low + _WEEK
        after = _shown(clock, high)[0]
        if _shown(clock, low)[0] != after:
            while high - low > 1:
                middle = (low + high) // 2
                low, high = (low, middle) if _shown(clock, middle)[0] == after else (middle, high)
            times += low, high
    return times


def _shown(zone: tzinfo, second: int) -> tuple[float, str | None]:
    """Return the offset and the name that a clock shows at ``second`` (since the epoch)."""
    local = datetime.fromtimestamp(second, zone)
    offset = local.utcoffset()
    assert offset is not None
    return offset.total_seconds(), local.tzname()
