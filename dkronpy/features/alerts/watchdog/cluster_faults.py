"""Detects and describes faults of the whole cluster, for the watchdog. A fault that lasts becomes an alarm.

`docs/reference/alarms.md` lists all alarms."""

from collections.abc import Collection, Iterable, Mapping, Sequence
from datetime import UTC, datetime
from typing import Final

from dkronpy.api.runs.explain_words import user_name
from dkronpy.cluster.metrics.gauges import LeaderView
from dkronpy.core.model.calendar import CalendarRecord
from dkronpy.core.model.faults import ClusterCheck, Fault, RaisedBy
from dkronpy.core.model.nodes.member import Member, MemberStatus
from dkronpy.core.model.outage import OWNER_CHANNEL
from dkronpy.core.planner.admission.fair_queue import Work
from dkronpy.core.planner.admission.load import OVERLOADED_AFTER_NS, Bottleneck
from dkronpy.core.planner.timing.calendars import HOLIDAY_NOTICE_DAYS, describe_missing_holidays
from dkronpy.core.values.times import format_rfc3339
from dkronpy.core.values.units import DAY, SECOND, TimeNs, format_approximate_duration
from dkronpy.features.alerts.kinds import CHANNELS, NOTIFICATIONS
from dkronpy.features.alerts.messages.message import to_sentence
from dkronpy.features.alerts.model.notification import Notification
from dkronpy.features.feature import FeatureHost
from dkronpy.util.plain_text import join_names, to_single_line

ALARM_DELAY_SECONDS: Final = 300.0
"""Most faults become alarms after this time, which is long enough for a node to restart."""
HISTORY_ALARM_DELAY_SECONDS: Final = 120.0
CHANNEL_ALARM_DELAY_SECONDS: Final = 900.0
"""This delay is longer, because mail servers may defer a new sender's first message for some minutes."""
BEHIND_ALARM: Final = "behind"
BEHIND_ALARM_DELAY_SECONDS: Final = 60.0
"""A burst of fires that is worked off sooner is only a warning."""
MAX_WAITING_DELETIONS: Final = 10_000
LONG_PAUSE_NS: Final = DAY

MAX_LISTED_NAMES: Final = 5
MAX_LISTED_DUPLICATE_JOBS: Final = 20
_CHANNEL_FAILURE_NOTE: Final = (
    "Until that is repaired, some people may not hear of jobs that fail. Messages that wait are sent within 5 minutes "
    "after the repair."
)
_TOO_MANY_RUNS_ADVICE: Final = (
    "Too many runs have not ended yet, so more nodes may not help. List the runs with dkron execution list --status "
    "running, and check what they are waiting for."
)
_BOTTLENECK_ADVICE: Final = {
    Bottleneck.NODES: "Its nodes are the limit. Add nodes that the jobs' tags can pick, or run the jobs less often.",
    Bottleneck.LEADER: (
        "The leader's processor is the limit. Run the jobs on other nodes than the servers, give the servers faster "
        "processors, or run the jobs less often."
    ),
    Bottleneck.STORE: "The leader's store is the limit. Give it a faster disk and a faster network.",
    Bottleneck.HISTORY: (
        "The run history is the limit. Give its database a faster disk or a larger machine, or shorten the jobs' "
        "output."
    ),
}

FaultsByAlarm = dict[str, Fault]


def cluster_checks(host: FeatureHost) -> list[ClusterCheck]:
    def channels() -> FaultsByAlarm:
        changed = {name: record.value.since for name, record in host.mirror.table(CHANNELS).items()}
        notifications = (stored.value for stored in host.mirror.table(NOTIFICATIONS).values())
        return channel_delivery_faults(notifications, changed, host.now())

    return [
        ClusterCheck(
            name="node",
            description="A node is gone without leaving or being drained. The notification waits until it has been "
            "gone for 10 minutes, in case it is rebooting.",
            probe=lambda: absent_node_faults(
                host.nodes(), {*host.mirror.drains, *host.closed_ports}, host.failing_store_members()
            ),
            resolved_text="{of} is back",
        ),
        ClusterCheck(
            name="store",
            description="A member of the store does not work.",
            page="docs/guides/recover.md",
            probe=lambda: _store_faults(host),
            resolved_text="All members of the store work again",
            raised_by=RaisedBy.POLLING_LEADER,
        ),
        ClusterCheck(
            name="history",
            description="The run history has not been writable for 2 minutes.",
            probe=lambda: _history_faults(host),
            resolved_text="The run history can be written again",
        ),
        ClusterCheck(
            name=BEHIND_ALARM,
            description="For 1 minute, more runs have been due than the cluster can start.",
            probe=lambda: behind_faults(host),
            resolved_text="The cluster has caught up",
        ),
        ClusterCheck(
            name="deletions",
            description=f"More than {MAX_WAITING_DELETIONS:,} finished one-time jobs or deleted jobs are waiting to be "
            "removed from the store and the history.",
            page="docs/guides/callbacks.md",
            probe=lambda: deletion_faults(host),
            resolved_text="The deletion of finished jobs has caught up",
        ),
        ClusterCheck(
            name="pause",
            description="All scheduling has been paused for a day.",
            page="docs/guides/maintenance.md",
            probe=lambda: _pause_faults(host),
            resolved_text="Scheduling is no longer paused",
        ),
        ClusterCheck(
            name="holidays",
            description=f"A calendar lacks public holidays of the next {HOLIDAY_NOTICE_DAYS} days.",
            page="docs/reference/schedules.md",
            probe=lambda: holiday_faults(host.mirror.compiler.exclusions.records, host.now()),
            resolved_text="The calendar {of} no longer lacks holidays",
            subject_is_node=False,
        ),
        ClusterCheck(
            name="channel",
            description="Messages to a channel, or mails to job owners, have failed for 15 minutes. The alarm ends "
            "when a message is delivered. A permanently rejected message counts for a day at most.",
            page="docs/reference/channels.md",
            probe=channels,
            resolved_text="No message waits for the channel {of} any more",
            resolved_text_by_subject={OWNER_CHANNEL: "No message waits for owners of jobs any more"},
            subject_is_node=False,
        ),
    ]


def absent_node_faults(nodes: Sequence[Member], excused: Collection[str], errors: Mapping[str, str]) -> FaultsByAlarm:
    """Return a fault for each node that has vanished, except the `excused`, which are drained or have another
    alarm. `errors` has a message for each failing member of the store."""
    return {
        f"node/{node.name}": Fault(
            f"The node {node.name} is gone.",
            "It gets no runs, and those that were on it are lost unless it comes back soon. "
            "Check its machine and its network. If you have removed it for good, this ends after a day."
            + (f" {to_sentence(errors[node.name])}" if node.name in errors else ""),
            ALARM_DELAY_SECONDS,
            node.name,
        )
        for node in nodes
        if node.status is MemberStatus.FAILED and node.name not in excused
    }


def _store_faults(host: FeatureHost) -> FaultsByAlarm:
    gone = {node.name for node in host.nodes() if node.status is MemberStatus.FAILED}  # drained, or with its own alarm
    failing = sorted({text for member, text in host.failing_store_members().items() if member not in gone})
    if not failing:
        return {}
    details = (
        f"{join_sentences(failing)} Jobs run, but one more failure may stop them all. Repair or replace the member. "
        "If you have removed one of an outside store, take it out of backend-machine."
    )
    return {"store": Fault("A member of the store does not work.", details, ALARM_DELAY_SECONDS, updates_alarm=True)}


def _history_faults(host: FeatureHost) -> FaultsByAlarm:
    if host.metrics.leader_view is None or host.metrics.leader_view.history_unavailable_seconds() <= 0:
        return {}
    effect = "Jobs still run, and their results wait on the nodes' disks."
    fix = "Check that the history's database is up, has free space, and can be reached from the servers."
    return {"history": Fault("The run history can't be written.", f"{effect} {fix}", HISTORY_ALARM_DELAY_SECONDS)}


def behind_faults(host: FeatureHost) -> FaultsByAlarm:
    lead = host.metrics.leader_view
    if lead is None or (bottleneck := lead.bottleneck) is None:
        return {}
    effect = "Urgent jobs and higher priorities go first. Other runs start late, or are recorded as missed."
    is_full = bottleneck is Bottleneck.NODES and lead.scheduler.admission.has_too_many_runs
    advice = _TOO_MANY_RUNS_ADVICE if is_full else _BOTTLENECK_ADVICE[bottleneck]
    details = f"{_describe_waiting_work(lead)} {advice} {effect}"
    title = "The cluster is behind: more runs are due than it can start."
    return {BEHIND_ALARM: Fault(title, details, BEHIND_ALARM_DELAY_SECONDS, updates_alarm=True)}


def _describe_waiting_work(lead: LeaderView) -> str:
    scheduler = lead.scheduler
    if lead.lag_seconds < OVERLOADED_AFTER_NS / SECOND:
        if scheduler.fair_queue.sizes[Work.QUEUED_RUN]:
            duration = format_approximate_duration((lead.now() - scheduler.load.since) / SECOND)
            return f"Queued runs have been waiting for busy nodes for {duration}."
        if waiting := sum(len(line.run_ids) for lines in scheduler.triggers.lines.values() for line in lines.values()):
            return f"A burst of triggered runs is due, with {waiting:,} yet to start."
        if waiting := scheduler.fair_queue.sizes[Work.RETRY]:
            return f"A burst of retries is due, with {waiting:,} yet to start."
    return f"The oldest run that waits was due {format_approximate_duration(lead.lag_seconds)} ago."


def deletion_faults(host: FeatureHost) -> FaultsByAlarm:
    lead = host.metrics.leader_view
    if lead is None or lead.history_unavailable_seconds() > 0:  # That stops all deletions, and has its own alarm.
        return {}
    if (waiting := lead.count_waiting_deletions()) <= MAX_WAITING_DELETIONS:
        return {}
    amount = f"The records of {waiting:,} finished or deleted jobs are waiting to be removed."
    effect = "If that number keeps growing, the servers will run out of memory."
    fix = "Create one-time jobs more slowly, or keep the history in a database or on a faster disk."
    title = "Finished jobs are piling up, because they can't be deleted fast enough."
    return {"deletions": Fault(title, f"{amount} {effect} {fix}", ALARM_DELAY_SECONDS, updates_alarm=True)}


def _pause_faults(host: FeatureHost) -> FaultsByAlarm:
    pause = None if host.mirror.pause is None or host.is_scheduling_held() else host.mirror.pause.value
    if pause is None or not pause.is_active or host.now() - pause.since <= LONG_PAUSE_NS:
        return {}
    by = f" by {user_name(pause.by)}" if pause.by else ""
    reason = f": {pause.reason}" if pause.reason else ""
    details = f"It was paused{by} at {format_timestamp(pause.since)}{reason}. To resume it: dkron unpause"
    return {"pause": Fault("All scheduling has been paused for more than a day.", details)}


def holiday_faults(records: Mapping[str, CalendarRecord], now: TimeNs) -> FaultsByAlarm:
    today = datetime.fromtimestamp(now // SECOND, UTC).date()
    return {
        f"holidays/{name}": Fault(
            f"The calendar {name} lacks public holidays, so jobs will run on them.",
            to_sentence(problem),
            ALARM_DELAY_SECONDS,
        )
        for name, record in records.items()
        if (calendar := record.calendar)
        and calendar.holidays
        and (problem := describe_missing_holidays(calendar, today))
    }


def channel_delivery_faults(
    notifications: Iterable[Notification], changed: Mapping[str, TimeNs], now: TimeNs
) -> FaultsByAlarm:
    """Return a fault for each channel with a message that is being retried, unless a newer message was delivered.

    A rejected message counts for a day, or until its channel is edited (`changed` has the times) or deleted. Other
    abandoned messages don't count, because they would keep the alarm open for weeks."""
    failing: dict[str, dict[str, str]] = {}  # the newest error by channel and address
    for notification in sorted(notifications, key=lambda one: one.made):
        errors = failing.setdefault(notification.channel, {})
        if notification.sent:
            errors.pop(notification.address, None)
        elif notification.error and not notification.ended:
            errors[notification.address] = notification.error
        elif notification.rejected:
            since = 0 if notification.channel == OWNER_CHANNEL else changed.get(notification.channel, now)
            if notification.ended > max(since, now - DAY):
                errors[notification.address] = f"{notification.error}; that message is not sent again"
    return {f"channel/{channel}": _channel_fault(channel, errors) for channel, errors in failing.items() if errors}


def _channel_fault(channel: str, errors: Mapping[str, str]) -> Fault:
    """Return the fault that messages to a channel fail, given the errors by address."""
    if channel == OWNER_CHANNEL:
        # The title names no address, because users who may not see those jobs can read it.
        title = "Messages to owners of jobs fail."
        addresses = join_names([to_single_line(address, 100) for address in errors], MAX_LISTED_NAMES)
        cause = f"They are for {addresses}. {join_sentences([*errors.values()][-1:])}"
        fix = "To see which ones wait: dkron notification list"
    else:
        title = f"Messages to the channel {channel} fail."
        cause = join_sentences([*errors.values()])
        fix = f"To test the channel: dkron channel test {channel}"
    return Fault(title, f"{cause} {_CHANNEL_FAILURE_NOTE} {fix}", CHANNEL_ALARM_DELAY_SECONDS)


def overdue_fires_fault(leader: str, fires: Mapping[str, TimeNs]) -> Fault:
    """Return the fault that the leader ignores scheduled runs. `fires` has the time at which each job was due."""
    jobs = [f"{name} ({format_timestamp(fires[name])})" for name in sorted(fires, key=lambda name: fires[name])]
    effect = f"These were due more than two minutes ago: {join_names(jobs, MAX_LISTED_NAMES)}."
    fix = f"Restart the agent on {leader}, so that another server leads."
    return Fault(f"{leader} leads, but does not start all jobs.", f"{effect} {fix}")


def isolated_server_fault(server: str) -> Fault:
    """Return the fault that a server sees neither the store nor the leader, although the cluster has a leader."""
    effect = "Jobs run, but it can't take over if the leader fails."
    fix = "Check the network between them, and the log of its agent."
    return Fault(f"The server {server} can't reach the store.", f"{effect} {fix}", ALARM_DELAY_SECONDS)


def no_leader_fault(*reasons: str) -> Fault:
    fix = "Check that the store is up, has free space, and can be reached from the servers."
    return Fault("No job starts.", f"{join_sentences(reasons)} Runs in flight continue. {fix}")


def format_timestamp(ns: TimeNs) -> str:
    return format_rfc3339(ns - ns % SECOND)


def join_sentences(texts: Sequence[str]) -> str:
    return " ".join(map(to_sentence, texts))
