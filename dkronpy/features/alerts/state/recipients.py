"""Selects the channels that are notified about a job or a cluster alarm. The pseudo-channel `owner` stands for mail to
the job's `owner_email`."""

from collections.abc import Container, Iterable, Iterator, Mapping, Sequence

from dkronpy.core.model.alert_state import RecipientKey
from dkronpy.core.model.job import Job
from dkronpy.core.model.names import matches_any_pattern
from dkronpy.core.model.outage import OWNER_CHANNEL, Urgency
from dkronpy.features.alerts.model.channel import Channel, Receives, RoutingRule
from dkronpy.util.prefix_index import PrefixIndex, prefix_of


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
        (not rule.jobs or any(matches_any_pattern(name, rule.jobs) for name in _names_of(job)))
        and rule.tags.items() <= job.tags.items()
        and rule.metadata.items() <= job.metadata.items()
        and (not rule.groups or not set(rule.groups).isdisjoint(job.concurrency_groups))
        and (not rule.owner or rule.owner == job.owner)
    )


def _names_of(job: Job) -> tuple[str, ...]:
    """A step also goes by the name of its chain, and a chain by that of its first step."""
    return (job.name, job.chain) if job.chain else (job.name, *job.steps[:1])


class ChannelIndex:
    """Narrows the channels down for a job, because each customer may have a channel. Build a new one if they change."""

    def __init__(self, channels: Mapping[str, Channel]) -> None:
        self._channels = channels
        self._positions = {name: position for position, name in enumerate(channels)}
        self.general = {name: one for name, one in channels.items() if one.default or one.receives or one.cluster}
        """The channels that may be notified although no job or rule names them."""
        self._by_rule = PrefixIndex[str, str]()
        for name, channel in channels.items():
            for rule in channel.rules:
                self._by_rule.add(name, _conditions_of(rule))

    def candidates(self, job: Job) -> dict[str, Channel]:
        """Return the channels that `job_recipients` needs for this job, in their original order."""
        texts = [("name", name) for name in _names_of(job)]
        texts += (*_exact_texts(job), *(("group", group) for group in job.concurrency_groups))
        names = {name for field, text in texts for name in self._by_rule.find(field, text)}
        names.update(self.general, filter(self._channels.__contains__, job.notify.to or ()))
        return {name: self._channels[name] for name in sorted(names, key=self._positions.__getitem__)}

    def recipients(self, job: Job) -> list[str]:
        return job_recipients(job, self.candidates(job))


def _conditions_of(rule: RoutingRule) -> list[set[tuple[str, str]]]:
    names = {("name", prefix_of(pattern)) for pattern in rule.jobs or "*"}
    groups = {("group", group) for group in rule.groups}
    return [*({text} for text in _exact_texts(rule)), *filter(None, (groups, names))]


def _exact_texts(source: Job | RoutingRule) -> Iterator[tuple[str, str]]:
    if source.owner:
        yield "owner", source.owner
    for field, table in (("tags", source.tags), ("metadata", source.metadata)):
        yield from ((f"{field}.{key}", value) for key, value in table.items())
