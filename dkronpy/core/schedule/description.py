"""Describes schedules in plain English, for the API and the command line."""

from __future__ import annotations

import functools
import re
from contextlib import suppress
from typing import Final

from cron_descriptor import ExpressionDescriptor, FormatError, MissingFieldError, Options

from dkronpy.core.model.job import HashMethod
from dkronpy.core.schedule.parser import parse_interval, resolve_cron_fields
from dkronpy.core.schedule.zone_names import join_with_or
from dkronpy.core.values.units import format_duration

_RULE_PART_TEMPLATES: Final = {
    "BYMONTH": "in month {}",
    "BYWEEKNO": "in week {}",
    "BYYEARDAY": "on day {} of the year",
    "BYMONTHDAY": "on day {} of the month",
    "BYDAY": "on {}",
    "BYHOUR": "at hour {}",
    "BYMINUTE": "at minute {}",
    "BYSECOND": "at second {}",
    "BYSETPOS": "only number {} of these",
    "COUNT": "{} times",
    "UNTIL": "until {}",
}


def describe_schedule(text: str, job: str = "", hash: HashMethod = HashMethod.INDEPENDENT) -> str:
    """Describe a valid schedule, with the values that are derived from the job's name."""
    prefix = re.match(r"(?:CRON_)?TZ=(\S*)\s*", text.strip())
    rest = text.strip()[prefix.end() :] if prefix else text.strip()
    description = _describe_without_zone(rest, job, hash)
    return f"{description} ({prefix[1]})" if prefix else description


def _describe_without_zone(text: str, job: str, hash: HashMethod) -> str:
    name, *words = text.split(maxsplit=1)
    rest = " ".join(words)
    match name.lower():
        case "@every":
            return f"Every {format_duration(parse_interval(rest.strip()))}"
        case "@at":
            return f"Once, at {rest.strip()}"
        case "@after":
            return f"Once, at {rest.partition('<')[0].strip()}, or up to {rest.partition('<')[2].strip()} later"
        case "@manually":
            return "Only when triggered"
        case _:
            fields = resolve_cron_fields(text, job, hash)
            return _describe_rules(text) if fields is None else _describe_cron(fields)


def _describe_cron(fields: tuple[str, ...]) -> str:
    *_, day, _month, weekday = fields
    expression = " ".join(fields)
    # cron-descriptor misreads lists with these items.
    if not any("," in field and re.search(r"L|#", field) for field in (day, weekday)):
        with suppress(FormatError, MissingFieldError):
            return _join_days(ExpressionDescriptor(expression, _descriptor_options()), day, weekday)
    return f"When second, minute, hour, day of month, month and day of week are {expression}"


def _join_days(descriptor: ExpressionDescriptor, day: str, weekday: str) -> str:
    """Return the description with cron's rule for the two day fields, which cron-descriptor doesn't know: one of them
    has to match, or both if one begins with a star."""
    description = descriptor.get_description()
    if {day, weekday} & {"*", "?", "*/1"}:
        return description
    weekdays = descriptor.get_day_of_week_description()
    link = "but only" if day[0] in "*?" or weekday[0] in "*?" else "or"
    return description.replace(weekdays, re.sub(r"^, (or |only )?", f", {link} ", weekdays))


@functools.cache
def _descriptor_options() -> Options:
    options = Options()
    options.use_24hour_time_format = True
    options.locale_code = "en_US"
    return options


def _describe_rules(text: str) -> str:
    rules: list[str] = []
    lines = re.sub(r"\r?\n[ \t]", "", text).upper().split()
    for line in lines:
        if line.startswith("RRULE:"):
            parts = dict(part.split("=", 1) for part in line[6:].rstrip(";").split(";"))
            unit = "day" if parts["FREQ"] == "DAILY" else parts["FREQ"].lower().removesuffix("ly")
            interval = int(parts.get("INTERVAL", "1"))
            clauses = [f"every {unit}" if interval == 1 else f"every {interval} {unit}s"]
            for key, template in _RULE_PART_TEMPLATES.items():
                if key in parts:
                    clauses.append(template.format(join_with_or(parts[key].split(","))))
            rules.append(", ".join(clauses))
    description = ", and ".join(rules) or "on the given dates"
    if rules and any(line.startswith("RDATE") for line in lines):
        description += ", and on the added dates"
    if any(line.startswith("EXDATE") for line in lines):
        description += ", except on the removed dates"
    return description[0].upper() + description[1:]
