"""Turns a job that Dkron accepts, but that is invalid here, into a valid job with the same effect. The API and imports
use it. The result has only values that earlier releases read, too. What Dkron refuses is left for the validation."""

import re
from typing import Any, Final, cast

from dkronpy.core.model.job import MAX_RETRIES, HashMethod
from dkronpy.core.model.names import replace_invalid_chars, to_job_name
from dkronpy.core.model.nodes.member import split_tag_count
from dkronpy.core.options.dkron_compat import Amendment, Notes, amend_executor_config, amend_processor
from dkronpy.core.options.option_texts import options_as_text
from dkronpy.core.schedule import ScheduleError, parse
from dkronpy.core.schedule.cron import CRON_FIELDS, CronField
from dkronpy.core.values.fields import MAX_MAP_ENTRIES, MAX_NAME_CHARS, MAX_TEXT_CHARS, MAX_VALUE_CHARS
from dkronpy.core.values.scalars import object_or_empty
from dkronpy.core.values.times import has_offset, parse_rfc3339
from dkronpy.core.values.units import TimeNs

_Json = dict[str, Any]
_DKRON_FIELDS: Final = frozenset((
    "name", "displayname", "timezone", "schedule", "owner", "owner_email", "disabled", "tags", "metadata", "retries",
    "parent_job", "processors", "concurrency", "executor", "executor_config", "ephemeral", "starts_at", "expires_at",
))  # fmt: skip
"""The fields of Dkron's jobs that users write."""


def lowercase_keys(job: _Json) -> _Json:
    """Return a job's JSON object with Dkron's keys in lower case. Dkron ignores their case, and the last key wins."""
    if "".join(job).islower():
        return job
    return {key.lower() if key.lower() in _DKRON_FIELDS else key: value for key, value in job.items()}


def amend_dkron_job(document: _Json, *, stored: bool = False) -> tuple[_Json, Notes]:
    """Return the amended job, and notes on what was ignored or changed.

    `stored` says that the job comes from Dkron's store or a backup, so nobody can correct it first. Then it is also
    made to fit this server's limits, and a job that could never run in Dkron does not run here either."""
    job: _Json = {field: {**value} if isinstance(value, dict) else value for field, value in document.items()}
    notes = Notes()
    if isinstance(config := job.get("executor_config"), dict):
        job["executor_config"] = amend_executor_config(str(job.get("executor")), config, notes)
    if isinstance(processors := job.get("processors"), dict):
        job["processors"] = {
            name: amend_processor(name, options or {}, notes)
            if options is None or isinstance(options, dict)
            else options
            for name, options in cast("_Json", processors).items()
        }
    for field in ("metadata", "tags"):
        for key, value in object_or_empty(job.get(field)).items():
            if value is None:
                _amend(job, field, key, Amendment("", 'is null, so it counts as "": write that, or remove it'), notes)
            elif field == "tags" and isinstance(value, str) and (tag := _amend_tag(value, stored=stored)):
                _amend(job, field, key, tag, notes)
    if type(retries := job.get("retries")) is int and MAX_RETRIES < retries < 2**64:
        job["retries"] = MAX_RETRIES
        notes.append(("retries", f"is more than allowed, so there are {MAX_RETRIES}"))
    _amend_times(job, notes, stored=stored)
    if stored:
        _fit_to_limits(job, notes)
    return job, notes


def _amend(job: _Json, field: str, key: str, amendment: Amendment, notes: Notes) -> None:
    """Replace an entry of one of the job's objects."""
    job[field][key] = amendment.text
    if amendment.text is None:
        del job[field][key]
    notes.append((f"{field}.{key[:80]}", amendment.message))


def _amend_tag(value: str, *, stored: bool) -> Amendment | None:
    try:
        split_tag_count(value)
    except ValueError:
        text, count, *more = value.split(":")
    else:
        return None
    if more:
        return Amendment(text, f"has several colons and no count, so only {text[:80]!r} counts")
    if re.fullmatch(r"[+-]?[0-9]{1,18}", count):
        text = f"{text}:{min(max(int(count), 0), 999_999_999)}"
    elif stored:
        text = f"{text}:0"
    else:
        return None
    return Amendment(text, f"{value[:80]!r} has an invalid count, so it becomes {text[:80]!r}")


# ---- Schedules and times.

_NEVER_FIRES: Final = Amendment("@manually", "never runs, so it becomes @manually")
_NO_INTERVAL_PATTERN: Final = re.compile(r"@every (?:0|0+(?:[nuµm]?s|[mh])|-(?:[0-9.]+(?:[nuµm]?s|[mh]))+)")
_CRON_ITEM_PATTERN: Final = re.compile(
    r"(?:(?P<star>[*?])(?:-\w+)?|\+?(?P<first>\w+)(?:-\w+)?)(?:/(?P<step>[0-9]{1,9}))?", re.ASCII
)


def amend_schedule(text: str, job: str) -> Amendment | None:
    """Return the equivalent of a schedule that only Dkron can read; None if it is valid here or can't be amended."""
    # Dkron has no RRULEs, and they must not be searched before their budget is checked.
    if "RRULE" in text.upper() or not _schedule_error(text, job):
        return None
    if _NO_INTERVAL_PATTERN.fullmatch(text):
        return Amendment("@every 1s", "has an interval below one second, so it becomes @every 1s")
    if text.startswith("@at "):
        return _NEVER_FIRES if _compare_to_time_range(text.removeprefix("@at ")) else None
    words = text.split()
    zone = words[:1] if text.startswith(("TZ=", "CRON_TZ=")) else []
    if len(words) - len(zone) != len(CRON_FIELDS):
        return None
    plain = " ".join([*zone, *map(_normalize_cron_field, words[len(zone) :], CRON_FIELDS)])
    if error := _schedule_error(plain, job):
        return _NEVER_FIRES if error.startswith("the schedule never runs") else None
    return Amendment(plain, f"becomes {plain!r}, which runs when Dkron would")


def _schedule_error(text: str, job: str) -> str:
    try:
        parse(text, "UTC", job=job)
    except ScheduleError as error:
        return str(error)
    return ""


def _normalize_cron_field(text: str, field: CronField) -> str:
    """Return a cron field without empty items, signs, ranges from a star, and steps that lead past its end."""
    items: list[str] = []
    for item in filter(None, text.split(",")):
        if (match := _CRON_ITEM_PATTERN.fullmatch(item)) is None:
            items.append(item)
        elif int(match["step"] or 1) > field.high - field.low:
            items.append(match["first"] or str(field.low))
        else:
            items.append(re.sub(r"^\+|(?<=^[*?])-\w+", "", item))
    return ",".join(items) or text


def _amend_times(job: _Json, notes: Notes, *, stored: bool) -> None:
    if job.get("timezone") == "Local":
        job["timezone"] = ""
        notes.append(("timezone", "is Go's name for the server's zone, so it is left empty, which means the same"))
    text = job.get("schedule")
    hashed = str(job.get("hash_id") or job.get("name"))
    as_dkron = job.get("hash") in (None, HashMethod.INDEPENDENT)  # dsari has the seconds last
    if isinstance(text, str) and as_dkron and (schedule := amend_schedule(text, hashed)):
        job["schedule"] = schedule.text
        notes.append(("schedule", schedule.message))
    # A start in the far past or an expiry in the far future has no effect. The opposite keeps the job from running.
    for field, harmless in (("starts_at", -1), ("expires_at", 1)):
        side = _compare_to_time_range(job.get(field))
        if side == harmless:
            del job[field]
            notes.append((field, "is outside the years 1970 … 2262, so it is ignored"))
        elif side and stored:
            _disable(job, field, "is outside the years 1970 … 2262", notes)
    starts = _parse_time(job.get("starts_at"))
    expires = _parse_time(job.get("expires_at"))
    if stored and starts and expires and starts >= expires:
        _disable(job, "expires_at", "is not later than starts_at", notes)


def _parse_time(value: object) -> TimeNs | None:
    """Parse a time in RFC 3339; return None for anything else."""
    try:
        return parse_rfc3339(value) if isinstance(value, str) else None
    except ValueError:
        return None


def _compare_to_time_range(value: object) -> int:
    """Return -1 for a time that is too early to be stored, 1 for a time that is too late, and 0 for anything else."""
    if not isinstance(value, str) or not has_offset(value) or _parse_time(value) is not None:
        return 0
    if value < "1970-01-02":
        return -1
    return 1 if value > "2262" else 0


def _disable(job: _Json, field: str, why: str, notes: Notes) -> None:
    """Remove a field that has kept the job from running in Dkron, and disable the job instead."""
    del job[field]
    job["disabled"] = True
    notes.append((field, f"{why}, so the job never ran: it is disabled instead"))


# ---- Limits that Dkron does not have.


def _fit_to_limits(job: _Json, notes: Notes) -> None:
    for field in ("name", "parent_job"):
        name = job.get(field)
        if isinstance(name, str) and len(name) > MAX_NAME_CHARS and replace_invalid_chars(name) == name:
            job[field] = to_job_name(name)
            notes.append((field, f"has more than {MAX_NAME_CHARS} characters, so it becomes {job[field]!r}"))
            if field == "name":
                job |= {"displayname": job.get("displayname") or name, "hash_id": name}
    for field in ("displayname", "hash_id", "owner", "owner_email"):
        if isinstance(text := job.get(field), str) and len(text) > MAX_TEXT_CHARS:
            job[field] = text[:MAX_TEXT_CHARS]
            notes.append((field, f"is cut after {MAX_TEXT_CHARS} characters"))
    for field, longest in (("metadata", MAX_VALUE_CHARS), ("tags", MAX_TEXT_CHARS)):
        for number, (key, value) in enumerate(list(object_or_empty(job.get(field)).items())):
            if number >= MAX_MAP_ENTRIES or not 0 < len(key) <= MAX_TEXT_CHARS or len(str(value)) > longest:
                effect = ""
                if field == "tags":  # without the tag, the job would run on more nodes
                    job["disabled"] = True
                    effect = ", and the job is disabled"
                _amend(job, field, key, Amendment(None, f"can't be stored here, so it is left out{effect}"), notes)
    unreadable = dict(options_as_text(job)[1])
    for option, value in list(object_or_empty(job.get("executor_config")).items()):
        if isinstance(value, str) and (problem := unreadable.get(f"executor_config.{option}")):
            _amend(job, "executor_config", option, Amendment(None, f"is ignored: {problem}"), notes)
