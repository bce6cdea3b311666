"""Validates a job without a cluster."""

from dkronpy.api.base.known_names import ANY_NAMES
from dkronpy.api.jobs.dialects import Dialect
from dkronpy.api.jobs.validation import validate_job


def valid_job(data, dialect=Dialect.OWN, *, now=0, old=None):
    return validate_job(data, dialect, ANY_NAMES, now=now, old=old)
