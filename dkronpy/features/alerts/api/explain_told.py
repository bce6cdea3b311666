"""Says who was told of a job's trouble, and why the others were not. No I/O, no clock.

The leader doesn't record why it stays quiet. So messages count first, then the reasons that other records prove."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Final, NamedTuple

from dkronpy.api.base.shapes import Hearing
from dkronpy.api.runs.explain_words import person
from dkronpy.core.model.alert_state import Heard
from dkronpy.core.model.job import Job
from dkronpy.core.model.outage import Event, Occasion, Outage, Problem, Urgency
from dkronpy.core.model.runs.execution import Execution, Reason, State
from dkronpy.core.model.runs.explanation import REPLACED
from dkronpy.core.planner.run import Run
from dkronpy.core.schedule.wording import Clock
from dkronpy.core.values.units import DAY, HOUR, MINUTE
from dkronpy.features.alerts.messages.message import counted, sentence
from dkronpy.features.alerts.model.channel import Channel, ChannelRecord
from dkronpy.features.alerts.model.notification import Notification, Subject
from dkronpy.features.alerts.model.silence import Silence
from dkronpy.features.alerts.state.outbox import KEPT, MAX_KEPT
from dkronpy.features.alerts.state.recipients import missing, recipients
from dkronpy.features.alerts.state.silences import silencing, silent_until

_ON_PURPOSE: Final = frozenset({Reason.EXCLUDED, Reason.CANCELLED, Reason.DELETED, Reason.DISABLED})
_OVERLAPS: Final = frozenset({Reason.OVERLAP, Reason.QUEUE_FULL, Reason.SUPERSEDED})


class Answer(NamedTuple):
    hearing: Hearing
    words: str


class Streak(NamedTuple):
    """The runs around a trouble that did not succeed. Times in ns."""

    worked: int = 0
    """When the job last worked before; 0 if that is not on record."""
    ended: int = 0
    """When it worked again; 0 if that is not on record."""
    since: int = 0
    runs: int = 0
    """0 if some of them may no longer be on record."""


@dataclass(frozen=True, slots=True)
class Trouble:
    """A run that ended `at` a time (ns), or a job that is blocked since then and so has no run."""

    at: int
    run: Sequence[Execution] = ()
    blocked: str = ""
    """What it waits for, in words."""

    @property
    def group(self) -> int:
        return self.run[0].group if self.run else 0

    @property
    def bad(self) -> list[Execution]:
        """The last attempts that have ended without success."""
        return [one for one in Run(self.run).last_attempts() if one.state.final and not one.success] if self.run else []

    def is_in(self, outage: Outage) -> bool:
        if not self.run:
            return outage.blocked_by != "" and outage.since == self.at
        if outage.problem is not Problem.FAILED and any(one.state is State.FAILED for one in self.bad):
            return False  # that a run is late or slow doesn't say that it has failed
        between = bool(self.bad) and outage.since <= self.at and self.group < outage.last
        return between or self.group in (outage.group, outage.last)


@dataclass(frozen=True, slots=True)
class Records:
    """What is known about a trouble. Times in ns."""

    name: str
    job: Job | None
    """The definition at that time, if it is still known."""
    now: int
    channels: Mapping[str, ChannelRecord]
    notifications: Sequence[Notification]
    """Those about all jobs, oldest first."""
    silences: Sequence[Silence]
    """Also those that have ended."""
    streak: Streak
    nodes: Sequence[str]
    """Where it happened."""
    decided: int
    """By when the leader decides on a message, going by `notify-after` and the job's `after`."""
    due: int
    """When the leader decides on its outage, if it has yet to."""
    heard: Sequence[Heard]
    """Who knows of its outage, if that is the job's newest."""
    stopped: int
    """When the job was next disabled or made a shadow; 0 if it wasn't."""


class _Message(NamedTuple):
    notification: Notification
    subject: Subject


class Inquiry:
    """Answers for each receiver of one trouble."""

    def __init__(self, trouble: Trouble, records: Records, show: Clock) -> None:
        self._trouble, self._records, self._show = trouble, records, show
        self._channels = {name: record.channel for name, record in sorted(records.channels.items())}
        job = records.job
        self._messages = [
            _Message(notification, subject)
            for notification in records.notifications
            for subject in subjects_of(records.name, notification)
            if job is None or subject.outage.due >= job.created  # not about a deleted job of the same name
        ]
        self._about = [one for one in self._messages if trouble.is_in(one.subject.outage)]
        ended = sum(1 for one in records.notifications if one.ended)
        team = self._messages[-1].subject.team if self._messages else None
        oldest = {
            one.team: one.made for one in reversed(records.notifications) if one.ended and team in (None, one.team)
        }
        self._kept = trouble.at > max(records.now - KEPT, max(oldest.values(), default=0) if ended >= MAX_KEPT else 0)
        """Whether a message about it would still be in the store."""

    def answers(self) -> dict[str, Answer]:
        """Return the answers by channel. One that holds for everybody has the channel ""."""
        job, group = self._records.job, self._trouble.group
        named = any(group in (one.subject.outage.group, one.subject.outage.last) for one in self._about)
        if not named and (words := self._no_failure()):
            return {"": Answer(Hearing.NOT_TOLD, words)}
        names = [*(() if job is None else recipients(job, self._channels))]
        names += [one.notification.channel for one in self._about]
        answers = {name: self._answer(name) for name in dict.fromkeys(names)}
        lacking = {} if job is None else missing(job, job.notify.to or (), self._channels)
        lacking |= {one.instead_of: one.undelivered for _, one in self._about if one.instead_of}
        for name, reason in lacking.items():
            if not any(one.notification.channel == name for one in self._about):
                answers[name] = Answer(Hearing.UNDELIVERED, sentence(reason) + self._instead(name))
        if answers or job is None or not self._kept:
            return answers or {"": self._unknown("")}
        words = "No channel is a default or has a rule for this job." if self._channels else "There is no channel."
        return {"": Answer(Hearing.NOT_TOLD, words)}

    def _no_failure(self) -> str:
        """Say why the trouble is none that anybody hears of; "" if it may be."""
        job, run, bad = self._records.job, self._trouble.run, self._trouble.bad
        if any(one.reason == Reason.SHADOW for one in run) or (job is not None and job.shadow):
            return "The job was a shadow, and nobody hears of those."
        if any(one.state.final and not one.success for one in run):
            if not all(one.state.final for one in run):
                return "The run has not ended. It only counts as failed after its last attempt on every node."
            if not bad:
                return "A retry succeeded, so the run did not fail."
            if all(one.ended_by for one in bad):
                return f"The run was ended by {person(bad[0].ended_by)}, which is not a failure."
            if all(one.reason in _ON_PURPOSE for one in bad):
                return "It was skipped on purpose, which is not a failure."
        if job is not None and job.notify.to == ():
            return "The job had notify.to: [] at that time, which means nobody."
        if job is not None and Event.FAILURE not in job.notify.on and (bad or not run):
            return "The job's notify.on did not include failure at that time."
        return ""

    def _answer(self, channel: str) -> Answer:
        trouble, records = self._trouble, self._records
        own = [one for one in self._messages if one.notification.channel == channel]
        about = [one for one in own if trouble.is_in(one.subject.outage) and not one.subject.is_recovery]
        known = self._known(own)
        unbroken = bool(known) and known[-1].subject.outage.since >= records.streak.worked
        news = any(one.occasion.is_first and one.outage.last == trouble.group for _, one in about)
        silenced = self._silenced(channel)
        if unbroken and not news and not records.due:
            answer = self._knew(known, about)
        elif about:
            answer = self._delivery(_best(about))
        elif reason := silenced or self._too_short() or self._not_due():
            return reason
        elif known and self._still_holds(known[-1].subject):
            return self._knew(known, about)
        else:
            return self._by_rule(channel) or self._replaced(own) or self._unknown(channel)
        return answer._replace(words=f"{answer.words} {silenced.words}") if silenced else answer

    # ---- messages

    def _known(self, messages: Sequence[_Message]) -> list[_Message]:
        """Return the earlier messages that said, like the last of them, that the job is broken or flaps."""
        trouble, known = self._trouble, list[_Message]()
        for message in messages:
            subject, outage = message.subject, message.subject.outage
            if outage.since >= trouble.at or trouble.is_in(outage) or outage.problem is Problem.UNUSUAL:
                continue
            if subject.ended or (known and _story(known[-1].subject) != _story(subject)):
                known.clear()
            if not subject.ended:
                known.append(message)
        return known

    def _still_holds(self, subject: Subject) -> bool:
        """Whether a message holds although the job has worked since: its receiver would have heard of the end."""
        job = self._records.job
        return subject.flapping is not None or (job is not None and Event.RECOVERY in job.notify.on)

    def _knew(self, known: Sequence[_Message], later: Sequence[_Message]) -> Answer:
        notification, subject = message = _best([*known, *later])
        if not notification.sent or notification.ended > self._trouble.at:
            return self._delivery(message)
        if subject.flapping is not None:
            what = "flaps. Short outages give no message meanwhile"
        else:
            what = "is broken. Until it hears of a recovery, it only gets reminders"
        return Answer(Hearing.KNEW, f"It has known since {self._show(notification.ended)} that the job {what}.")

    def _replaced(self, messages: Sequence[_Message]) -> Answer | None:
        """Answer if the next message had to wait, and took the place of one about earlier trouble."""
        later = next((one for one in messages if one.subject.outage.since > self._trouble.at), None)
        if later is None or not (self._kept and later.subject.anew and later.notification.not_before):
            return None
        hearing, words = self._delivery(later)
        return Answer(
            hearing, f"The job broke again before a message was sent, so that is about the newer failure. {words}"
        )

    def _delivery(self, message: _Message) -> Answer:
        (notification, subject), show = message, self._show
        place = f" in place of {subject.instead_of}" if subject.instead_of else ""
        if notification.sent:
            notes = {
                " that the job flaps": subject.flapping is not None,
                ", in a reminder": subject.occasion is Occasion.REMINDER,
                ", because nobody had taken the failure": subject.occasion is Occasion.ESCALATED,
                ", after its quiet time": notification.digest,
                f", at attempt {notification.attempts}": notification.attempts > 1,
            }
            how = "".join(note for note, holds in notes.items() if holds)
            return Answer(Hearing.TOLD, f"It was told{place} on {show(notification.ended)}{how}.")
        if notification.error:
            if notification.ended:
                words = f"was given up on {show(notification.ended)}"
            else:
                words = f"has failed {counted(notification.attempts, 'time')}, and is tried again on "
                words += show(notification.not_before)
            words = sentence(f"the message{place} {words}: {notification.error}")
            return Answer(Hearing.UNDELIVERED, words + self._instead(notification.channel))
        if notification.not_before <= self._records.now:
            return Answer(Hearing.WAITING, f"The message{place} is ready for the leader to send.")
        until = show(notification.not_before)
        return Answer(Hearing.WAITING, f"The message{place} waits until {until}, because {self._held(message)}.")

    def _held(self, message: _Message) -> str:
        notification, subject = message
        if notification.digest:
            return "the channel is quiet"
        limit = self._channels.get(notification.channel, Channel()).limit
        used = sum(
            any((each.team, each.owner) == (subject.team, subject.owner) and not each.urgent for each in one.subjects)
            for one in self._records.notifications
            if (one.channel, one.address) == (notification.channel, notification.address)
            and notification.made - HOUR < one.made < notification.made
        )
        if (subject.outage.node or subject.outage.cause) and used < limit:
            return "it collects the jobs that fail for a common cause, of which the channel has just heard"
        return "the channel has reached its limit of messages an hour"

    def _instead(self, channel: str) -> str:
        """Return a sentence to append about who was told in place of a channel; "" if nobody was."""
        stand_ins = [one for one in self._messages if one.subject.instead_of == channel and one.notification.sent]
        since = self._records.streak.worked
        names = sorted({one.channel for one, subject in stand_ins if since <= subject.outage.since <= self._trouble.at})
        return f" The news went to {' and '.join(names)} instead." if names else ""

    # ---- reasons without a message

    def _silenced(self, channel: str) -> Answer | None:
        records = self._records
        time = min(records.decided, records.now)
        silence = silencing(records.silences, records.name, records.nodes, channel, time)
        if silence is None:
            return None
        what = "The failure was taken" if silence.taken else "Messages were silenced"
        end = silent_until(silence, time)
        ends = [*([self._show(end)] if end else []), *(["the job's next success"] if silence.until_success else [])]
        words = f"{what} by {person(silence.by)} until {' or '.join(ends)}"
        words = sentence(f"{words}: {silence.reason}" if silence.reason else words)
        return Answer(Hearing.SILENCED, f"{words} Only what is still broken then is told.")

    def _too_short(self) -> Answer | None:
        """Answer if the trouble has not reached the job's `after`."""
        job, streak = self._records.job, self._records.streak
        if job is None or not streak.runs:
            return None
        notify, ripe = job.notify, streak.since + job.notify.patience
        # A number doesn't delay what the next run won't mend. Only the lack of a message shows that it did here.
        counts = any(one.state.ran for one in self._trouble.bad) or (self._kept and not self._records.due)
        if counts and streak.runs < notify.failures:
            words = f"only {counted(streak.runs, 'run')} in a row failed"
            words += " before it worked again" if streak.ended else " so far"
        elif notify.patience and (streak.ended or self._records.now) < ripe:
            words = "it worked again sooner" if streak.ended else f"that is not reached before {self._show(ripe)}"
        else:
            return None
        return Answer(Hearing.NOT_TOLD, f"The job had notify.after: {notify.after}, and {words}.")

    def _not_due(self) -> Answer | None:
        due = self._records.due
        if due > self._records.now:
            words = f"A message is not due yet: the cluster waits for other failures, until {self._show(due)} at most."
            return Answer(Hearing.WAITING, words)
        return Answer(Hearing.WAITING, "The leader has yet to decide on a message.") if due else None

    def _by_rule(self, channel: str) -> Answer | None:
        """Name a rule that keeps such trouble untold. Each has exceptions, so it must be sure that nothing was sent."""
        records, bad, job = self._records, self._trouble.bad, self._records.job
        if job is None or not self._kept or any(one.receiver[0] == channel for one in records.heard):
            return None
        ordinary = job.notify.level is not Urgency.URGENT and not self._about
        if 0 < records.stopped <= records.decided:
            words = f"The job was disabled or made a shadow on {self._show(records.stopped)}, before a message was due."
        elif ordinary and not self._trouble.run:
            words = (
                "A blocked job only gets a message of its own if it is urgent, or has channels that the broken job "
                "lacks. Ask about the job that it waits for."
            )
        elif ordinary and any(one.reason == Reason.PAUSED for one in bad):
            words = "A fire that a pause skips is only told if the job is urgent, or if it was its last one."
        elif ordinary and bad and all(map(_gave_way, bad)):
            words = (
                "A run that gives way to another one is only told from the third in a row, unless the job is urgent."
            )
        elif 0 < records.streak.ended <= records.decided and self._channels.get(channel, Channel()).keeps_incidents:
            words = "The job worked again before a message was due, and what is over opens no incident."
        else:
            return None
        return Answer(Hearing.NOT_TOLD, words)

    def _unknown(self, channel: str) -> Answer:
        """Say what the records lack."""
        records, at = self._records, self._trouble.at
        heard = next((one for one in records.heard if one.receiver[0] == channel), None)
        crowded = (one for one in records.notifications if one.more and one.channel == channel)
        if heard is not None:
            words = f"A message was made for it on {self._show(heard.said)}, but none that is kept names the job."
        elif not self._kept:
            words = f"Messages of that time may be gone: the newest {MAX_KEPT} are kept, for {KEPT // DAY} days."
        elif any(one.made <= records.decided + MINUTE and at <= (one.ended or at) for one in crowded):
            words = "A message of that time was about too many jobs to name them all. This one may be among them."
        elif records.job is None:
            words = "No message is on record, and the job's definition of that time is not known."
        elif channel in records.channels and (changed := records.channels[channel].since) > at:
            words = f"No message is on record. The channel was created or changed later, on {self._show(changed)}."
        else:
            words = "No message is on record, and the records that are kept don't say why."
        return Answer(Hearing.UNKNOWN, words)


def subjects_of(job: str, notification: Notification) -> Iterator[Subject]:
    """Yield what a notification says about a job's outages."""
    for one in notification.subjects:
        if one.name == job and one.outage.of_job and one.trend is None and one.occasion is not Occasion.TAKEN:
            yield one


def _best(messages: Sequence[_Message]) -> _Message:
    """Return the first message that was sent, or else the newest."""
    return next((one for one in messages if one.notification.sent), messages[-1])


def _story(subject: Subject) -> tuple[bool, int]:
    """Return what the messages about one outage, or one time of flapping, have in common."""
    return subject.flapping is None, (subject.flapping or subject.outage).since


def _gave_way(execution: Execution) -> bool:
    """Whether it was skipped or killed for another run of its job."""
    if execution.state is State.KILLED:
        return execution.attempt == 1 and execution.error == REPLACED
    return execution.state is State.SKIPPED and execution.reason in _OVERLAPS
