"""Defines the differences that `dkron import` reports between a job in another scheduler and its version here."""

from enum import StrEnum
from typing import NamedTuple


class ChangeKind(StrEnum):
    FIVE_FIELDS = "five_fields"
    """In Dkron 1, a five-field cron expression begins with seconds. The import writes six fields instead."""
    FIELDS = "fields"
    """A field is written differently, with the same meaning."""
    EVERY = "every"
    """The interval counted from the start of a server, unit or run. `@every` counts from 1970 and never shifts."""
    ZONE = "zone"
    """The old machine's time zone is unknown, so the job uses the cluster's. Set `timezone` if they differ."""
    NAMED_ZONE = "named_zone"
    """Dkron runs `@daily` and similar schedules in the server's time zone. dkronpy uses the job's zone."""
    PAST = "past"
    """The schedule's only time has passed, so the job never fires."""
    PATTERN = "pattern"
    """Dkron 1 treats a tag's value as a regular expression. dkronpy needs an exact match, so retag the nodes."""
    COUNT = "count"
    """A tag's count had another meaning. In Dkron 1, `web:0` selects all nodes and counts share one limit."""
    PARENT = "parent"
    """The parent job does not exist, so the job becomes `@manually`."""
    NAME = "name"
    """The name was too long or had invalid characters. `displayname` keeps the old name."""
    PROCESSOR = "processor"
    """A processor, or one of its options, is unknown or invalid. It is imported, but has no effect."""
    CODES = "codes"
    """Without `expectCode`, Dkron accepts every HTTP status, dkronpy only 2xx. A listed redirect is not followed."""
    LEFT_OUT = "left_out"
    """A setting has no equivalent and is dropped, such as a sandbox or mail to a local user."""
    MEANING = "meaning"
    """A setting is imported, but its meaning differs slightly."""
    NO_TIMES = "no_times"
    """The job ran on an event, such as `@reboot` or `OnBootSec=`. It becomes `@manually`."""
    CHANCE = "chance"
    """A random value is now derived from the job's name and never changes."""
    MISSING = "missing"
    """The job needs a calendar, channel, secret or mail server that doesn't exist, or no node can run it yet."""
    RETIRED = "retired"
    """The job has runs, but is no longer in the source's configuration."""
    TARGET = "target"
    """The job ran on one machine. Without `--tag`, it runs on any one node."""
    UNWATCHED = "unwatched"
    """The job is imported as a shadow, which starts no runs, but its old scheduler can't be observed for comparison."""


class ImportChange(NamedTuple):
    """One change to one job. `text` explains it to users."""

    kind: ChangeKind
    text: str
