"""Selects the channels that are notified about a job or a cluster alarm. The pseudo-channel `owner` stands for mail to
the job's `owner_email`."""

from __future__ import annotations

from collections.abc import Container, Iterable, Mapping, Sequence

from dkronpy.core.model.alert_state import RecipientKey
from dkronpy.core.model.job import Job
from dkronpy.core.model.names import matches_any_pattern
from dkronpy.core.model.outage import OWNER_CHANNEL, Urgency
from dkronpy.features.alerts.model.channel import Channel, Receives, RoutingRule


def job_recipients(job: Job, channels: Mapping[str, Channel]) -> list[str]:
    """Return the channels that the job names, or else the channels with a matching rule, or else the default channels.
    Add the channels whose `receives` covers the job. An empty `notify.to` turns all of them off."""
    if job.notify.to is None:
        matching = [name for name, one in channels.items() if any(rule_matches(rule, job) for rule in one.rules)]
        own = matching or default_channels(channels)
    elif job.notify.to:
        own = resolve_channels(job, job.notify.to, channels)
    else:
        return []
    urgent = job.notify.level is Urgency.URGENT
    return own + [name for name, channel in channels.items() if name not in own and _receives(channel, urgent=urgent)]


def resolve_channels(job: Job, names: Sequence[str], channels: Mapping[str, Channel]) -> list[str]:
    """Return the valid channels among `names`, plus the default channels if any name is invalid."""
    invalid = find_invalid_channels(job, names, channels)
    valid = [name for name in names if name not in invalid]
    return [*dict.fromkeys(valid + default_channels(channels) if invalid else valid)]


def find_invalid_channels(job: Job, names: Iterable[str], channels: Container[str]) -> dict[str, str]:
    """Return the `names` that lead to no receiver, each with the reason."""
    return {
        name: "the job has no owner_email" if name == OWNER_CHANNEL else f"there is no channel {name}"
        for name in names
        if not (job.owner_email if name == OWNER_CHANNEL else name in channels)
    }


def receiver_of(job: Job, channel: str) -> RecipientKey:
    return channel, job.owner_email if channel == OWNER_CHANNEL else ""


def default_channels(channels: Mapping[str, Channel]) -> list[str]:
    return [name for name, channel in channels.items() if channel.default]


def cluster_recipients(channels: Mapping[str, Channel], *, urgent: bool) -> list[str]:
    """Return the names of the channels that are notified of an alarm."""
    return [name for name, one in channels.items() if one.cluster or one.default or _receives(one, urgent=urgent)]


def _receives(channel: Channel, *, urgent: bool) -> bool:
    return channel.receives is Receives.ALL or (urgent and channel.receives is Receives.URGENT)


def rule_matches(rule: RoutingRule, job: Job) -> bool:
    """Return whether every condition of the rule holds for the job. A rule without conditions selects every job."""
    return (
        (not rule.jobs or matches_any_pattern(job.name, rule.jobs))
        and rule.tags.items() <= job.tags.items()
        and rule.metadata.items() <= job.metadata.items()
        and (not rule.groups or not set(rule.groups).isdisjoint(job.concurrency_groups))
        and (not rule.owner or rule.owner == job.owner)
    )
