"""Explains which channels were notified of a job's failure, and why the others were not. It has no I/O and no clock.

The leader doesn't record why it sends nothing. So stored notifications count first, and then the reasons that other
records prove. An outage is the time from a job's first failure until it works again."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Final, NamedTuple

from dkronpy.api.base.schemas import NotifiedState
from dkronpy.api.runs.explain_words import user_name
from dkronpy.core.model.alert_state import NotifiedRecipient
from dkronpy.core.model.job import Job
from dkronpy.core.model.outage import NotificationReason, NotifyEvent, Outage, OutageKind, Urgency
from dkronpy.core.model.runs.execution import Execution, ExecutionState, Reason
from dkronpy.core.model.runs.explanation import REPLACED_ERROR
from dkronpy.core.planner.run import Run
from dkronpy.core.planner.timing.fires import next_fire, readable_schedule
from dkronpy.core.schedule.wording import TimeFormatter
from dkronpy.core.values.units import DAY, HOUR, MINUTE, TimeNs
from dkronpy.features.alerts.messages.message import to_sentence
from dkronpy.features.alerts.model.channel import Channel, ChannelRecord
from dkronpy.features.alerts.model.notification import Notification, NotificationSubject
from dkronpy.features.alerts.model.silence import Silence
from dkronpy.features.alerts.state.chains import BAD_STATUSES
from dkronpy.features.alerts.state.outbox import MAX_KEPT_NOTIFICATIONS, RETENTION_NS
from dkronpy.features.alerts.state.recipients import find_invalid_channels, job_recipients
from dkronpy.features.alerts.state.silences import find_active_silence, silent_until
from dkronpy.util.plain_text import pluralize

_DELIBERATE_SKIPS: Final = frozenset({Reason.EXCLUDED, Reason.CANCELLED, Reason.DELETED, Reason.DISABLED})
_OVERLAP_SKIPS: Final = frozenset({Reason.OVERLAP, Reason.QUEUE_FULL, Reason.SUPERSEDED})


class ChannelVerdict(NamedTuple):
    state: NotifiedState
    words: str


class FailureStreak(NamedTuple):
    """The series of unsuccessful runs to which a failure belongs."""

    last_success: TimeNs = 0
    """When the job last succeeded before the series; 0 if that is not on record."""
    ended: TimeNs = 0
    """When the job succeeded again; 0 if that is not on record."""
    since: TimeNs = 0
    runs: int = 0
    """The number of runs in the series; 0 if some of them may no longer be on record."""


@dataclass(frozen=True, slots=True)
class JobFailure:
    """A run that went wrong and ended `at` this time, or a job that a broken parent has blocked since then."""

    at: TimeNs
    run: Sequence[Execution] = ()
    blocked: str = ""
    """What a blocked job waits for, in words."""

    @property
    def run_id(self) -> int:
        return self.run[0].run_id if self.run else 0

    @property
    def failed_attempts(self) -> list[Execution]:
        """The last attempts that have ended without success."""
        attempts = Run(self.run).last_attempts() if self.run else ()
        return [
            one for one in attempts if one.state.is_final and not (one.success or one.reason == Reason.ROLLOUT_STOPPED)
        ]

    def is_part_of(self, outage: Outage) -> bool:
        if not self.run:
            return outage.blocked_by != "" and outage.since == self.at
        if outage.problem is not OutageKind.FAILED and any(
            one.state is ExecutionState.FAILED for one in self.failed_attempts
        ):
            return False  # that a run is late or slow doesn't say that it has failed
        between = bool(self.failed_attempts) and outage.since <= self.at and self.run_id < outage.last
        return between or self.run_id in (outage.run_id, outage.last)


@dataclass(frozen=True, slots=True)
class FailureRecords:
    """The records from which the notifications about a failure are explained."""

    name: str
    job: Job | None
    """The definition at that time, if it is still known."""
    now: TimeNs
    channels: Mapping[str, ChannelRecord]
    notifications: Sequence[Notification]
    """The notifications about all jobs, oldest first."""
    silences: Sequence[Silence]
    """The silences of that time, including ended silences."""
    streak: FailureStreak
    nodes: Sequence[str]
    """The nodes on which the job failed."""
    decision_time: TimeNs
    """By when the leader decides on a message, going by `notify-after` and the job's `after`."""
    due: TimeNs
    """When the leader will decide on the failure's outage; 0 if it has done so."""
    log: Sequence[NotifiedRecipient]
    """The notification log of the failure's outage, if that is the job's newest outage."""
    disabled_at: TimeNs
    """When the job was next disabled or made a shadow; 0 if it wasn't."""
    stand_ins: Sequence[str] = ()
    """As in `NotificationSubject`."""


class _JobMessage(NamedTuple):
    notification: Notification
    subject: NotificationSubject


class NotificationExplainer:
    """Explains for each receiver whether it was notified of one failure."""

    def __init__(self, failure: JobFailure, records: FailureRecords, show: TimeFormatter) -> None:
        self._failure = failure
        self._records = records
        self._show = show
        self._channels = {name: record.channel for name, record in sorted(records.channels.items())}
        job = records.job
        self._messages = [
            _JobMessage(notification, subject)
            for notification in records.notifications
            for subject in subjects_of(records.name, notification)
            if job is None or subject.outage.due >= job.created  # not about a deleted job of the same name
        ]
        self._about_failure = [one for one in self._messages if failure.is_part_of(one.subject.outage)]
        ended = [one for one in records.notifications if one.ended]
        team = self._messages[-1].subject.team if self._messages else None
        oldest = {one.team: one.made for one in reversed(ended) if team in (None, one.team)}
        pruned_until = max(oldest.values(), default=0) if len(ended) >= MAX_KEPT_NOTIFICATIONS else 0
        self._is_retained = failure.at > max(records.now - RETENTION_NS, pruned_until)
        """Whether a notification about the failure would still be in the store."""

    def explain(self) -> dict[str, ChannelVerdict]:
        """Return the explanations by channel. An explanation that holds for all channels has the key ""."""
        job = self._records.job
        run_id = self._failure.run_id
        named = any(run_id in (one.subject.outage.run_id, one.subject.outage.last) for one in self._about_failure)
        if not named and (words := self._explain_exemption()):
            return {"": ChannelVerdict(NotifiedState.NOT_TOLD, words)}
        names = [*(() if job is None else job_recipients(job, self._channels))]
        names += [one.notification.channel for one in self._about_failure]
        verdicts = {name: self._explain_channel(name) for name in dict.fromkeys(names)}
        lacking = {} if job is None else find_invalid_channels(job, job.notify.to or (), self._channels)
        lacking |= {one.instead_of: one.undelivered for _, one in self._about_failure if one.instead_of}
        for name, reason in lacking.items():
            if not any(one.notification.channel == name for one in self._about_failure):
                words = to_sentence(reason) + self._describe_fallback(name)
                verdicts[name] = ChannelVerdict(NotifiedState.UNDELIVERED, words)
        if verdicts or job is None or not self._is_retained:
            return verdicts or {"": self._explain_unknown("")}
        words = "No channel is a default or has a rule for this job." if self._channels else "There is no channel."
        return {"": ChannelVerdict(NotifiedState.NOT_TOLD, words)}

    def _explain_exemption(self) -> str:
        """Say why nobody is ever notified of such a run; "" if somebody may be."""
        job = self._records.job
        run = self._failure.run
        failed = self._failure.failed_attempts
        if any(one.reason == Reason.SHADOW for one in run) or (job is not None and job.shadow):
            return "The job was a shadow, and nobody hears of those."
        if any(one.state.is_final and not (one.success or one.is_excused) for one in run):
            if not all(one.state.is_final for one in run):
                return "The run has not ended. It only counts as failed after its last attempt on every node."
            if not failed:
                return "A retry succeeded, so the run did not fail."
            if all(one.ended_by for one in failed):
                return f"The run was ended by {user_name(failed[0].ended_by)}, which is not a failure."
            if all(one.steps and one.reason in (Reason.REJECTED, Reason.SUPERSEDED) for one in failed):
                return "The run was rejected, or a rerun took its place. Neither is a failure."
            if all(one.reason in _DELIBERATE_SKIPS for one in failed):
                return "It was skipped on purpose, which is not a failure."
        if job is not None and job.notify.to == ():
            return "The job had notify.to: [] at that time, which means nobody."
        if job is not None and NotifyEvent.FAILURE not in job.notify.on and (failed or not run):
            return "The job's notify.on did not include failure at that time."
        return ""

    def _explain_channel(self, channel: str) -> ChannelVerdict:
        own = [one for one in self._messages if one.notification.channel == channel]
        about = [one for one in own if self._failure.is_part_of(one.subject.outage) and not one.subject.is_recovery]
        earlier = self._earlier_open_messages(own)
        is_same_outage = bool(earlier) and earlier[-1].subject.outage.since >= self._records.streak.last_success
        is_first_report = any(one.occasion.is_first and one.outage.last == self._failure.run_id for _, one in about)
        silenced = self._explain_silence(channel)
        if not about and (from_step := self._explain_step_message(channel)):
            return from_step
        if is_same_outage and not is_first_report and not self._records.due:
            verdict = self._explain_known(earlier, about)
        elif about:
            verdict = self._explain_delivery(_pick_message(about))
        elif reason := silenced or self._explain_threshold() or self._explain_not_due():
            return reason
        elif earlier and self._is_still_current(earlier[-1].subject):
            return self._explain_known(earlier, about)
        else:
            return self._explain_rule(channel) or self._explain_replaced(own) or self._explain_unknown(channel)
        return verdict._replace(words=f"{verdict.words} {silenced.words}") if silenced else verdict

    # ---- messages

    def _explain_step_message(self, channel: str) -> ChannelVerdict | None:
        """Explain that the channel has heard of a chain's failure from one of its steps, if so."""
        record = self._failure.run[0].steps if self._failure.run else None
        failed = {step.job: step.run_id for step in record.steps if step.status in BAD_STATUSES} if record else {}
        messages = [
            _JobMessage(notification, subject)
            for notification in self._records.notifications
            if failed and notification.channel == channel
            for name, run_id in failed.items()
            for subject in subjects_of(name, notification)
            if not subject.is_recovery
            and self._records.streak.last_success <= subject.outage.noticed
            and subject.outage.run_id <= run_id
        ]
        if not messages:
            return None
        state, words = self._explain_delivery(message := _pick_message(messages))
        return ChannelVerdict(state, f"The message is about the step {message.subject.name}. {words}")

    def _earlier_open_messages(self, messages: Sequence[_JobMessage]) -> list[_JobMessage]:
        """Return the messages that had already reported the job as broken or flapping, with no recovery after them."""
        failure = self._failure
        earlier = list[_JobMessage]()
        for message in messages:
            subject = message.subject
            outage = message.subject.outage
            if outage.since >= failure.at or failure.is_part_of(outage) or outage.problem is OutageKind.UNUSUAL:
                continue
            if subject.ended or (earlier and _incident_key(earlier[-1].subject) != _incident_key(subject)):
                earlier.clear()
            if not subject.ended:
                earlier.append(message)
        return earlier

    def _is_still_current(self, subject: NotificationSubject) -> bool:
        """Whether a message still applies although the job has succeeded since, as its end would have been sent."""
        job = self._records.job
        return subject.flapping is not None or (job is not None and NotifyEvent.RECOVERY in job.notify.on)

    def _explain_known(self, earlier: Sequence[_JobMessage], later: Sequence[_JobMessage]) -> ChannelVerdict:
        notification, subject = message = _pick_message([*earlier, *later])
        if not notification.sent or notification.ended > self._failure.at:
            return self._explain_delivery(message)
        if subject.flapping is not None:
            what = "flaps. Short outages give no message meanwhile"
        else:
            what = "is broken. Until it hears of a recovery, it only gets reminders"
        since = self._show(notification.ended)
        return ChannelVerdict(NotifiedState.KNEW, f"It has known since {since} that the job {what}.")

    def _explain_replaced(self, messages: Sequence[_JobMessage]) -> ChannelVerdict | None:
        """Explain that the message was delayed, and was replaced by a message about a later failure, if so."""
        later = next((one for one in messages if one.subject.outage.since > self._failure.at), None)
        if later is None or not (self._is_retained and later.subject.anew and later.notification.not_before):
            return None
        state, words = self._explain_delivery(later)
        reason = "The job broke again before a message was sent, so that is about the newer failure."
        return ChannelVerdict(state, f"{reason} {words}")

    def _explain_delivery(self, message: _JobMessage) -> ChannelVerdict:
        notification, subject = message
        place = f" in place of {subject.instead_of}" if subject.instead_of else ""
        if notification.sent:
            notes = {
                " that the job flaps": subject.flapping is not None,
                ", in a reminder": subject.occasion is NotificationReason.REMINDER,
                ", because nobody had acknowledged the failure": subject.occasion is NotificationReason.ESCALATED,
                ", after its quiet time": notification.digest,
                f", at attempt {notification.attempts}": notification.attempts > 1,
            }
            how = "".join(note for note, holds in notes.items() if holds)
            return ChannelVerdict(NotifiedState.TOLD, f"It was told{place} on {self._show(notification.ended)}{how}.")
        if notification.error:
            if notification.ended:
                words = f"was given up on {self._show(notification.ended)}"
            else:
                words = f"has failed {pluralize(notification.attempts, 'time')}, and is tried again on "
                words += self._show(notification.not_before)
            words = to_sentence(f"the message{place} {words}: {notification.error}")
            return ChannelVerdict(NotifiedState.UNDELIVERED, words + self._describe_fallback(notification.channel))
        if notification.not_before <= self._records.now:
            return ChannelVerdict(NotifiedState.WAITING, f"The message{place} is ready for the leader to send.")
        until = self._show(notification.not_before)
        words = f"The message{place} waits until {until}, because {self._hold_reason(message)}."
        return ChannelVerdict(NotifiedState.WAITING, words)

    def _hold_reason(self, message: _JobMessage) -> str:
        notification, subject = message
        if notification.digest:
            return "the channel is quiet"
        limit = self._channels.get(notification.channel, Channel()).limit
        used = sum(
            any((each.team, each.owner) == (subject.team, subject.owner) and not each.urgent for each in one.subjects)
            for one in self._records.notifications
            if one.receiver == notification.receiver and notification.made - HOUR < one.made < notification.made
        )
        if subject.instead_of and (subject.urgent or used < limit):
            return "it collects the jobs of several receivers that could not be notified"
        if (subject.outage.node or subject.outage.cause) and used < limit:
            return "it collects the jobs that fail for a common cause, of which the channel has just heard"
        return "the channel has reached its limit of messages an hour"

    def _describe_fallback(self, channel: str) -> str:
        """Return a sentence to append about who was notified in place of a channel; "" if nobody was."""
        fallbacks = [one for one in self._messages if one.subject.instead_of == channel and one.notification.sent]
        since = self._records.streak.last_success
        names = sorted({one.channel for one, subject in fallbacks if since <= subject.outage.since <= self._failure.at})
        return f" The news went to {' and '.join(names)} instead." if names else ""

    # ---- reasons without a message

    def _explain_silence(self, channel: str) -> ChannelVerdict | None:
        records = self._records
        time = min(records.decision_time, records.now)
        silence = find_active_silence(records.silences, records.name, records.nodes, channel, time, records.stand_ins)
        if silence is None:
            return None
        what = "The failure was acknowledged" if silence.taken else "Messages were silenced"
        end = silent_until(silence, time)
        ends = [*([self._show(end)] if end else []), *(["the job's next success"] if silence.until_success else [])]
        words = f"{what} by {user_name(silence.by)} until {' or '.join(ends)}"
        words = to_sentence(f"{words}: {silence.reason}" if silence.reason else words)
        return ChannelVerdict(NotifiedState.SILENCED, f"{words} Only jobs that still fail then are reported.")

    def _explain_threshold(self) -> ChannelVerdict | None:
        """Explain that the failures have not reached the job's `notify.after`, if so."""
        job = self._records.job
        streak = self._records.streak
        if job is None or not streak.runs:
            return None
        if job.notify.min_failures > 1 and self._records.due and not streak.ended and self._may_be_last_run(job):
            return None  # the leader has yet to find out whether the number applies
        due_at = streak.since + job.notify.min_outage_duration
        # The required number of failures is ignored for problems that the next run won't fix. For a run that never
        # started, only the absence of a message proves that the number was applied.
        has_run = any(one.state.may_have_run for one in self._failure.failed_attempts)
        if (has_run or (self._is_retained and not self._records.due)) and streak.runs < job.notify.min_failures:
            words = f"only {pluralize(streak.runs, 'run')} in a row failed"
            words += " before it worked again" if streak.ended else " so far"
        elif job.notify.min_outage_duration and (streak.ended or self._records.now) < due_at:
            words = "it worked again sooner" if streak.ended else f"that is not reached before {self._show(due_at)}"
        else:
            return None
        return ChannelVerdict(NotifiedState.NOT_TOLD, f"The job had notify.after: {job.notify.after}, and {words}.")

    def _may_be_last_run(self, job: Job) -> bool:
        if job.runs_only_on_request:
            return job.ephemeral
        schedule = readable_schedule(job)
        return schedule is None or next_fire(job, schedule, self._records.now) is None

    def _explain_not_due(self) -> ChannelVerdict | None:
        due = self._records.due
        if due > self._records.now:
            words = f"A message is not due yet: the cluster waits for other failures, until {self._show(due)} at most."
            return ChannelVerdict(NotifiedState.WAITING, words)
        return ChannelVerdict(NotifiedState.WAITING, "The leader has yet to decide on a message.") if due else None

    def _explain_rule(self, channel: str) -> ChannelVerdict | None:
        """Name a rule that suppresses the message. Rules have exceptions, so it must be certain that none was sent."""
        records = self._records
        failed = self._failure.failed_attempts
        job = self._records.job
        if job is None or not self._is_retained or any(one.receiver[0] == channel for one in records.log):
            return None
        ordinary = job.notify.level is not Urgency.URGENT and not self._about_failure
        keeps_incidents = self._channels.get(channel, Channel()).keeps_incidents
        if 0 < records.disabled_at <= records.decision_time:
            time = self._show(records.disabled_at)
            words = f"The job was disabled or made a shadow on {time}, before a message was due."
        elif ordinary and not self._failure.run:
            words = (
                "A blocked job only gets a message of its own if it is urgent, or has channels that the broken job "
                "lacks. Ask about the job that it waits for."
            )
        elif ordinary and any(one.reason == Reason.PAUSED for one in failed):
            words = "A run that a pause skips is only reported if the job is urgent, or if it was its last one."
        elif ordinary and failed and all(map(_was_displaced, failed)):
            words = "Runs skipped or killed for overlap are reported from the third in a row, unless the job is urgent."
        elif keeps_incidents and 0 < records.streak.ended <= records.decision_time:
            words = "The job worked again before a message was due, and what is over opens no incident."
        else:
            return None
        return ChannelVerdict(NotifiedState.NOT_TOLD, words)

    def _explain_unknown(self, channel: str) -> ChannelVerdict:
        """Say why the records don't show whether the channel was notified."""
        records = self._records
        at = self._failure.at
        log_entry = next((one for one in records.log if one.receiver[0] == channel), None)
        truncated = (one for one in records.notifications if one.more and one.channel == channel)
        if log_entry is not None:
            words = f"A message was made for it on {self._show(log_entry.said)}, but none that is kept names the job."
        elif not self._is_retained:
            days = RETENTION_NS // DAY
            words = f"Messages of that time may be gone: the newest {MAX_KEPT_NOTIFICATIONS} are kept, for {days} days."
        elif any(one.made <= records.decision_time + MINUTE and at <= (one.ended or at) for one in truncated):
            words = "A message of that time was about too many jobs to name them all. This one may be among them."
        elif records.job is None:
            words = "No message is on record, and the job's definition of that time is not known."
        elif channel in records.channels and (changed := records.channels[channel].since) > at:
            words = f"No message is on record. The channel was created or changed later, on {self._show(changed)}."
        else:
            words = "No message is on record, and the records that are kept don't say why."
        return ChannelVerdict(NotifiedState.UNKNOWN, words)


def subjects_of(job: str, notification: Notification) -> Iterator[NotificationSubject]:
    """Yield what a notification says about a job's outages."""
    about_job = (one for one in notification.subjects if one.name == job and one.outage.concerns_job)
    return (one for one in about_job if one.has_outage and one.occasion is not NotificationReason.TAKEN)


def _pick_message(messages: Sequence[_JobMessage]) -> _JobMessage:
    """Return the first message that was sent, or else the newest."""
    return next((one for one in messages if one.notification.sent), messages[-1])


def _incident_key(subject: NotificationSubject) -> tuple[bool, int]:
    """Return what the messages about one outage, or one time of flapping, have in common."""
    return subject.flapping is None, (subject.flapping or subject.outage).since


def _was_displaced(execution: Execution) -> bool:
    """Whether the execution was skipped or killed in favour of another run of its job."""
    if execution.state is ExecutionState.KILLED:
        return execution.attempt == 1 and execution.error == REPLACED_ERROR
    return execution.state is ExecutionState.SKIPPED and execution.reason in _OVERLAP_SKIPS
