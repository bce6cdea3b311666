"""Defines the differences that `dkron import` reports between a job in another scheduler and its version here."""

from __future__ import annotations

from enum import StrEnum
from typing import NamedTuple


class ChangeKind(StrEnum):
    FIVE_FIELDS = "five_fields"
    """Dkron's five fields begin with seconds. Here, five fields are a crontab's, so the import writes six."""
    FIELDS = "fields"
    """A field is written differently, with the same meaning."""
    EVERY = "every"
    """`@every` counted from the server's start. Here it counts from 1970, so a restart shifts nothing."""
    ZONE = "zone"
    """The job has no time zone. It used the old server's, and now uses this server's."""
    NAMED_ZONE = "named_zone"
    """`@daily` and similar schedules used the time zone of Dkron's server. Here they use the job's."""
    PAST = "past"
    """The schedule's only time has passed, so the job never fires."""
    PATTERN = "pattern"
    """A tag's value was a regular expression. Here it must match exactly."""
    COUNT = "count"
    """A tag's count had another meaning."""
    PARENT = "parent"
    """The parent does not exist, so nothing starts the job, there or here."""
    NAME = "name"
    """The name was too long or had invalid characters."""
    PROCESSOR = "processor"
    """A processor, or one of its options, is unknown or invalid. It is imported, but has no effect."""
    CODES = "codes"
    """Without `expectCode`, every status was a success. Here only 2xx is."""
    LEFT_OUT = "left_out"
    """A setting has no equivalent here and is dropped."""
    MEANING = "meaning"
    """A setting is imported, but its meaning differs slightly."""
    NO_TIMES = "no_times"
    """The job ran on an event that has no equivalent here, so it becomes `@manually`."""
    CHANCE = "chance"
    """A random value is now derived from the job's name and never changes."""
    MISSING = "missing"
    """The job lacks a calendar, channel, secret or mail server here, or no node can run its executor yet."""
    RETIRED = "retired"
    """The job has runs, but is no longer in the source's configuration."""
    TARGET = "target"
    """The job ran on one machine. Without tags, it runs on every node here."""
    UNWATCHED = "unwatched"
    """The job is imported as a shadow, which starts no runs, but its old scheduler can't be observed for comparison."""
    OUTDATED = "outdated"
    """The job stays as an earlier release imported it. `--replace` brings it closer to its source."""


class ImportChange(NamedTuple):
    """One change to one job. `text` explains it to users."""

    kind: ChangeKind
    text: str
