"""Parses schedules and computes their fires. Start with `parser.py` and `base.py`.

This package reads no clock, and no files except those of time zones."""

from dkronpy.core.schedule.base import Schedule, env_at, upcoming_fires
from dkronpy.core.schedule.parser import parse
from dkronpy.core.schedule.preview import describe_fire
from dkronpy.core.schedule.zones import local_zone
from dkronpy.core.values.schedule_error import ScheduleError

__all__ = ["Schedule", "ScheduleError", "describe_fire", "env_at", "local_zone", "parse", "upcoming_fires"]
