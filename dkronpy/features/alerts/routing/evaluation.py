"""Compares the last notification that each receiver got about a job with the job's current state, and decides who is
notified of what. `batch.py` does this for each job in a batch of notifications.

The job's *notification log* (`JobState.told`) has an entry for each receiver that believes the job to be unhealthy. An
entry's `about` is the `due` time of the outage that the receiver knows, or 0 if the receiver knows that the job is
flapping (keeps failing and recovering). `said` is the time of its last message, and `owed` is the kind of message that
it gets when a silence ends. A receiver is a pair of channel name and mail address."""

from collections.abc import Container, Iterator
from typing import Final

from msgspec.structs import replace

from dkronpy.core.model.alert_state import NotificationLog, NotifiedRecipient, RecipientKey, StagedNotificationLog
from dkronpy.core.model.job import Job
from dkronpy.core.model.outage import OWNER_CHANNEL, Flapping, NotificationReason, NotifyEvent, Outage, OutageKind
from dkronpy.core.values.units import DAY, TimeNs
from dkronpy.features.alerts.model.notification import NotificationSubject
from dkronpy.features.alerts.model.silence import Silence
from dkronpy.features.alerts.routing.blocked import find_informed, with_blocked_outage
from dkronpy.features.alerts.routing.chains import without_outage_of_disabled_chain
from dkronpy.features.alerts.routing.next_run import ON_REQUEST, NextRuns
from dkronpy.features.alerts.routing.outages import drop_lapsed_work, resolve_needless_handler
from dkronpy.features.alerts.state import recipients
from dkronpy.features.alerts.state.alerts import AlertState
from dkronpy.features.alerts.state.chains import list_reporting_steps, list_stand_ins
from dkronpy.features.alerts.state.patterns import FLAPPING_WINDOW_NS, LONG_OUTAGE_NS, is_flap, update_flapping
from dkronpy.features.alerts.state.pending import NotificationBatch
from dkronpy.features.alerts.state.recipients import receiver_of
from dkronpy.features.alerts.state.silences import quiet_until, silent_until
from dkronpy.features.alerts.state.timing import MESSAGE_SPACING_NS, meets_threshold, next_morning

_FLAPPING_REMINDER_INTERVAL_NS: Final = 7 * DAY


class JobEvaluation:
    """One evaluation of one job. `run` adds the messages to the batch, and sets `state` to the job's new state."""

    def __init__(self, alerts: AlertState, batch: NotificationBatch, name: str) -> None:
        known = alerts.scheduler.known_job(name)
        finished = alerts.finished_jobs.pop(name, None)
        job, self._last_outage = finished if finished and known is None else (known, None)
        self._alerts = alerts
        self._scheduler = alerts.scheduler
        self._pending = alerts.pending
        self._outbox = alerts.outbox
        self._now = alerts.scheduler.now
        self._batch = batch
        self._job = job or Job(name)
        self._team = alerts.team_of(name, job)
        self._urgent = alerts.scheduler.is_urgent(self._job)
        self.state = alerts.scheduler.state(name) if known is None else with_blocked_outage(alerts, known, batch.id)
        self.state, self.next_evaluation = drop_lapsed_work(alerts, self.state, name)
        self.state = resolve_needless_handler(alerts, self.state, name)  # The last leader may not have got to it.
        self.state = without_outage_of_disabled_chain(alerts.scheduler, self._job, self.state)
        self.watched = False
        """Whether the job's next failure needs another evaluation, for its own sake or for its dependents."""
        self._log: dict[RecipientKey, NotifiedRecipient] = {}
        self._opened_as = ""
        self._closed: set[RecipientKey] = set()
        """The paging services whose incident this evaluation has closed."""

    def run(self) -> None:
        known = self._load_log()
        self._opened_as = known.opened_as if known.heard else self._name_new_incident()
        self._log = {entry.receiver: entry for entry in known.heard if self._is_entry_valid(entry.receiver)}
        for entry in self._unplanned_entries():
            old = self._log.get(entry.receiver)
            if self._is_entry_valid(entry.receiver) and (old is None or old.about != entry.about):
                self._log[entry.receiver] = entry
        if self.state.outage is None:
            self._close_incidents()
        else:
            self._forget_predecessor(self.state.outage)
            self._evaluate_outage(self.state.outage)
        self._evaluate_at(self._job.starts_at if self._job.parents else None)  # It may be blocked from then on.
        trend = self._notify_trend(known.trend)
        new = NotificationLog(tuple(self._log.values()), trend, self._opened_as if self._log else "")
        stored_log = self.state.told
        # An unchanged log is also written if it was never stored, or was stored by a batch that did not complete.
        is_stale = len(new.heard) > 0 if stored_log is None else stored_log.round > self._pending.last_batch_id
        if new != known or is_stale:
            self.state = replace(self.state, told=StagedNotificationLog(self._batch.id, new, known))

    @property
    def is_open(self) -> bool:
        """Whether the job is unhealthy, or a receiver still believes so."""
        return len(self._log) > 0 or self.state.is_broken_or_flapping

    @property
    def is_unhealthy(self) -> bool:
        """Whether the job is broken or flapping. Urgent jobs report every recovery, so they never count as flapping."""
        return (replace(self.state, flapping=None) if self._urgent else self.state).is_broken_or_flapping

    def _name_new_incident(self) -> str:
        """Return a name for the job's next incident if a renamed job's incident may still have its name, or else ""."""
        name = self._job.name
        return "" if self._pending.incident_owners.get(name, name) == name else f"{name} {self._job.created}"

    def _load_log(self) -> NotificationLog:
        """Return the notification log. Releases up to 0.2.0 store none, but always notify all recipients."""
        outage = self.state.outage
        notified = self._pending.last_batch_id
        if self.state.told is not None:
            return self.state.told.log_at(notified)
        if outage is None or outage.due > notified or (outage.ended and outage.recovery_due <= notified):
            return NotificationLog()
        every = self._job.notify.every
        last_sent = notified - (notified - outage.due) % every if every else outage.due
        entries = (NotifiedRecipient(receiver, outage.due, last_sent, outage.due) for receiver in self._recipients())
        return NotificationLog(tuple(entries))

    def _unplanned_entries(self) -> Iterator[NotifiedRecipient]:
        """Yield log entries for messages that no evaluation has planned."""
        outage = self.state.outage
        for receiver, (notification, subject) in self._batch.last_messages.get(self._job.name, {}).items():
            made = notification.made
            if subject.instead_of and not subject.ended:
                # A default channel got the message as a fallback for another channel.
                yield NotifiedRecipient(receiver, made, made, 0 if subject.flapping else subject.outage.due)
            elif outage and outage.ended and subject.name in notification.broken_again:
                # A recovery message was sent during the next outage, and may have said that the job is broken again.
                # The receiver needs another recovery message, but doesn't count as notified of the new outage.
                yield NotifiedRecipient(receiver, notification.ended, made, subject.outage.due)

    # ---- The job's current state.

    def _evaluate_outage(self, outage: Outage) -> None:
        # A receiver that knows the outage which this outage continues needs no new message.
        for receiver, entry in self._log.items():
            if 0 < outage.continues <= entry.about:
                self._log[receiver] = replace(entry, about=outage.due)
        if not (outage.ended or meets_threshold(self._job, outage, self._now) or self._may_reach_threshold()):
            outage = replace(outage, final=True)
        is_notifiable = meets_threshold(self._job, outage, self._now)
        flapping = update_flapping(self.state.flapping, outage, self._now) if is_notifiable else self.state.flapping
        if flapping and flapping.is_active and outage.ended and self._has_reached(flapping.failed + FLAPPING_WINDOW_NS):
            flapping = replace(flapping, ended=outage.ended)
        self.state = replace(self.state, outage=outage, flapping=flapping)
        self.watched = not outage.ended and (self._job.name in self._scheduler.dependents or len(self._job.steps) > 0)
        if is_notifiable and flapping is not None and not self._urgent and is_flap(flapping, outage, self._now):
            self._notify_flapping(outage, flapping)
        elif outage.ended:
            self._notify_ended(outage, flapping)
        elif is_notifiable:
            self._notify_broken(outage)
        else:
            self.watched = True
            self._evaluate_at(outage.since + self._job.notify.min_outage_duration)

    def _may_reach_threshold(self) -> bool:
        """Return whether the outage can still reach `notify.after`, which takes further runs if that is a number."""
        if self._job.notify.min_outage_duration:
            return True
        next_run = NextRuns(self._scheduler).of_job(self._job.name)
        if next_run is not None and next_run < ON_REQUEST:
            # A run that is skipped or killed causes no evaluation, and it may be the last one.
            self._evaluate_at(next_run + MESSAGE_SPACING_NS)
        return next_run is not None

    def _has_reached(self, time: TimeNs) -> bool:
        """Return whether `time` has come. If not, schedule another evaluation for then."""
        self._evaluate_at(time)
        return time <= self._now

    def _evaluate_at(self, time: TimeNs | None) -> None:
        if time is not None and time > self._now:
            self.next_evaluation = time if self.next_evaluation is None else min(time, self.next_evaluation)

    # ---- Who is notified.

    def _notify_broken(self, outage: Outage) -> None:
        subject = self._make_subject(outage)
        for receiver, first in self._receivers_to_notify(escalate=outage.problem is not OutageKind.UNUSUAL):
            entry = self._log.get(receiver)
            if self._is_silenced(receiver, subject):
                continue
            occasion: NotificationReason | None = first
            if entry is not None and entry.about == outage.due and not self._has_become_urgent(receiver, subject):
                occasion = entry.owed or (NotificationReason.REMINDER if self._needs_reminder(entry, outage) else None)
            if occasion is not None:
                self._notify_and_log(receiver, subject, occasion, about=outage.due)
                self._evaluate_at(self._next_reminder(self._log[receiver]))

    def _notify_flapping(self, outage: Outage, flapping: Flapping) -> None:
        subject = self._make_subject(outage, flapping)
        self.watched = True
        self._evaluate_at(None if outage.ended else outage.since + LONG_OUTAGE_NS)
        for receiver in dict.fromkeys([*self._recipients(), *self._log]):
            entry = self._log.get(receiver)
            if self._is_silenced(receiver, subject):
                continue
            if entry is None or entry.about:
                if entry is None or entry.about != outage.due or self._has_reached(entry.said + MESSAGE_SPACING_NS):
                    self._notify_and_log(receiver, subject, NotificationReason.NEWS)
            elif entry.owed or self._needs_flapping_reminder(entry):
                self._notify_and_log(receiver, subject, entry.owed or NotificationReason.REMINDER)

    def _notify_ended(self, outage: Outage, flapping: Flapping | None) -> None:
        informed = [receiver for receiver, entry in self._log.items() if entry.about == outage.due]
        if not outage.relapse or outage.by_hand or self._has_reached(outage.ended + MESSAGE_SPACING_NS):
            self._notify_recovery(outage, flapping)
        # The outage began and ended between two batches.
        is_new = self._pending.last_batch_id < outage.due <= self._batch.id
        if is_new and meets_threshold(self._job, outage, self._now) and self._is_subscribed(outage):
            self._notify_once(self._make_subject(replace(outage, recovery_due=0)), informed)

    def _notify_recovery(self, outage: Outage, flapping: Flapping | None) -> None:
        """Send the recovery to the receivers that know of the outage."""
        ended_flapping = flapping if flapping is not None and flapping.ended else None
        for receiver, entry in list(self._log.items()):
            if not entry.about and flapping is not None and flapping.is_active:
                continue
            recovery = replace(outage, recovery_due=self._batch.id)
            subject = self._make_subject(recovery, None if entry.about else ended_flapping)
            # A paging service always gets the recovery, because its incident would otherwise stay open.
            is_pager = self._outbox.channel(receiver[0]).keeps_incidents
            if not is_pager and self._is_silenced(receiver, subject):
                continue
            del self._log[receiver]
            was_only_unusual = outage.problem is OutageKind.UNUSUAL and entry.about
            if is_pager or (NotifyEvent.RECOVERY in self._job.notify.on and not was_only_unusual):
                self._add_to_batch(receiver, subject)

    def _close_incidents(self) -> None:
        """Close the incidents of a job that was disabled or deleted."""
        if (last := self._last_outage) is not None:  # An ephemeral job has succeeded, and gets no later evaluation.
            self._notify_ended(replace(last, due=min(last.due, self._batch.id), relapse=False), None)
            self.watched = False
        for receiver in list(self._log):
            self._close_incident(receiver)

    def _forget_predecessor(self, outage: Outage) -> None:
        """Close the incidents of a deleted job with the same name. Its receivers may belong to another team."""
        for receiver, entry in list(self._log.items()):
            # A standby's copy of a job may also be newer than the log, which then matches the job's state.
            is_current = entry.about == outage.due or self.state.flapping is not None
            if entry.said < self._job.created and not is_current:
                self._close_incident(receiver)

    def _close_incident(self, receiver: RecipientKey) -> None:
        """Remove a receiver from the log. Only a paging service gets a message about that."""
        now = self._now
        entry = self._log.pop(receiver)
        if self._outbox.channel(receiver[0]).keeps_incidents:
            outage = Outage(OutageKind.FAILED, min(entry.since, now), now, ended=now, recovery_due=now)
            self._add_to_batch(receiver, replace(self._make_subject(outage), occasion=NotificationReason.CLOSED))
            self._closed.add(receiver)

    def _notify_trend(self, known: TimeNs) -> TimeNs:
        """Report on the next morning that the job keeps getting slower. `known` and the result are the times when the
        last reported trend was noticed."""
        durations = self.state.pace
        if durations is None or durations.trend is None or durations.noticed <= known:
            return known
        mornings = (self._next_morning(receiver, durations.noticed) for receiver in self._recipients())
        if not self._has_reached(min(mornings, default=0)):
            return known
        outage = Outage(OutageKind.UNUSUAL, durations.noticed, self._now, detail="it takes longer each day")
        if {NotifyEvent.FAILURE, NotifyEvent.UNUSUAL}.intersection(self._job.notify.on):
            self._notify_once(replace(self._make_subject(outage), urgent=False, trend=durations.trend))
        return durations.noticed

    # ---- Silences, reminders and escalation.

    def _is_silenced(self, receiver: RecipientKey, subject: NotificationSubject) -> bool:
        """Return whether a silence suppresses the message. If so, plan a follow-up for an already notified receiver."""
        silence = self._pending.find_silence(subject, receiver[0], self._now)
        if silence is None:
            return False
        self._evaluate_at(silent_until(silence, self._now))
        self.watched = True  # the next failure may be on a node that the silence doesn't cover
        if (entry := self._log.get(receiver)) is not None and not silence.windows:
            self._plan_follow_up(entry, subject, silence)
        return True

    def _plan_follow_up(self, entry: NotifiedRecipient, subject: NotificationSubject, silence: Silence) -> None:
        """Record which message follows the silence, and pass a new acknowledgement on to a paging service."""
        if silence.taken and entry.owed is not NotificationReason.RETURNED and not subject.ended:
            if self._outbox.channel(entry.receiver[0]).keeps_incidents:
                self._add_to_batch(entry.receiver, replace(subject, occasion=NotificationReason.TAKEN, by=silence.by))
        elif entry.owed is NotificationReason.RETURNED and not silence.taken:
            return
        owed = NotificationReason.RETURNED if silence.taken else NotificationReason.UNSILENCED
        self._log[entry.receiver] = replace(entry, owed=owed, by=silence.by)

    def _needs_reminder(self, entry: NotifiedRecipient, outage: Outage) -> bool:
        """Return whether a reminder is due, and the job has failed again or its overdue run is still unfinished."""
        name = self._job.name
        if (due := self._next_reminder(entry)) is None or not self._has_reached(due):
            return False
        self.watched = True
        open_runs = (*self._scheduler.runs.in_flight.get(name, ()), *self._scheduler.queue.by_job.get(name, ()))
        return max(outage.last, outage.noticed) > entry.said or not {outage.run_id, outage.last}.isdisjoint(open_runs)

    def _next_reminder(self, entry: NotifiedRecipient) -> TimeNs | None:
        """Return when to remind a receiver, or None for never. Daily reminders come in the morning."""
        every = self._job.notify.every
        if self._urgent or every < DAY:
            return entry.said + every if every else None
        return self._next_morning(entry.receiver, entry.said + every - DAY // 2)

    def _needs_flapping_reminder(self, entry: NotifiedRecipient) -> bool:
        """Return whether the weekly reminder about a flapping job is due."""
        every = self._job.notify.every
        earliest = entry.said + max(every, _FLAPPING_REMINDER_INTERVAL_NS) - DAY // 2
        return every > 0 and self._has_reached(self._next_morning(entry.receiver, earliest))

    def _has_become_urgent(self, receiver: RecipientKey, subject: NotificationSubject) -> bool:
        return self._urgent and self._outbox.is_delayed(receiver, subject.key, self._now)

    def _next_morning(self, receiver: RecipientKey, earliest: TimeNs) -> TimeNs:
        return next_morning(earliest, self._job.timezone, self._outbox.channel(receiver[0]).quiet)

    def _receivers_to_notify(self, *, escalate: bool) -> Iterator[tuple[RecipientKey, NotificationReason]]:
        """Yield each receiver that must know of the outage, with the reason: first the job's recipients, then the
        escalation targets of each receiver that has known of the outage for too long."""
        occasions = dict.fromkeys(self._recipients(), NotificationReason.NEWS)
        queue = [*occasions]
        informed = self._find_informed()
        for receiver in queue:
            yield receiver, occasions[receiver]
            entry = self._log.get(receiver)
            if not escalate or entry is None or not entry.about:
                continue
            for escalation in filter(None, (self._job.notify.escalate, self._outbox.channel(receiver[0]).escalate)):
                names = escalation.to if self._has_reached(entry.since + escalation.after) else ()
                for channel in recipients.resolve_channels(self._job, names, self._outbox.channels):
                    if (other := receiver_of(self._job, channel)) not in occasions and other not in informed:
                        occasions[other] = NotificationReason.ESCALATED
                        queue.append(other)

    def _is_subscribed(self, outage: Outage) -> bool:
        event = NotifyEvent.UNUSUAL if outage.problem is OutageKind.UNUSUAL else NotifyEvent.FAILURE
        return event in self._job.notify.on

    # ---- Adding messages to the batch.

    def _notify_and_log(
        self, receiver: RecipientKey, subject: NotificationSubject, occasion: NotificationReason, *, about: TimeNs = 0
    ) -> None:
        """Notify a receiver of an open outage and log that. If the job only subscribes to recoveries, only log it."""
        old = self._log.get(receiver)
        now = self._batch.began
        if self._is_subscribed(subject.outage):
            # This message replaces one of the same batch that would have closed the incident.
            anew = receiver in self._closed or (old is not None and about not in (0, old.about))
            silenced_by = "" if old is None else old.by
            self._add_to_batch(receiver, replace(subject, occasion=occasion, by=silenced_by, anew=anew))
        if old is not None and bool(old.about) == bool(about):
            since = old.since
        else:
            # The time until an escalation only starts when the channel's quiet hours let the message through.
            since = max(now, 0 if self._urgent else quiet_until(self._outbox.channel(receiver[0]).quiet, now))
        self._log[receiver] = NotifiedRecipient(receiver, since, now, about)

    def _notify_once(self, subject: NotificationSubject, skip: Container[RecipientKey] = ()) -> None:
        """Send a message that needs no follow-up. Paging services don't get it, because it is not worth an incident."""
        for receiver in self._recipients():
            silence = self._pending.find_silence(subject, receiver[0], self._now)
            if silence is None and receiver not in skip and not self._outbox.channel(receiver[0]).keeps_incidents:
                self._add_to_batch(receiver, subject)

    def _add_to_batch(self, receiver: RecipientKey, subject: NotificationSubject) -> None:
        notify = self._job.notify
        named = notify.channels if subject.occasion is NotificationReason.ESCALATED else notify.to or ()
        invalid = recipients.find_invalid_channels(self._job, named, self._outbox.channels)
        if invalid and self._outbox.channel(receiver[0]).default:  # the default channels stand in for invalid ones
            channel, reason = next(iter(invalid.items()))
            subject = replace(subject, instead_of=channel, undelivered=reason)
        self._batch.add(receiver, subject)

    def _make_subject(self, outage: Outage, flapping: Flapping | None = None) -> NotificationSubject:
        return NotificationSubject(
            self._job.name,
            replace(outage, work=outage.work[-1:]),  # The list could overflow a notification about many jobs.
            urgent=self._urgent,
            owner=self._job.owner,
            flapping=flapping,
            team=self._team,
            opened_as=self._opened_as,
            stand_ins=list_stand_ins(self._job, outage),
        )

    def _recipients(self) -> list[RecipientKey]:
        informed = self._find_informed()
        return [receiver for receiver in self._alerts.receivers_of(self._job) if receiver not in informed]

    def _find_informed(self) -> Container[RecipientKey]:
        """Return those who hear of the outage of a chain or a blocked step from another job."""
        job, outage = self._job, self.state.outage
        if outage is None or not job.chain_name:
            return ()
        if outage.blocked_by and job.chain:
            return find_informed(self._alerts, job, outage.blocked_by)
        steps = list_reporting_steps(job, outage)
        if outage.steps and not steps:  # They have been removed since.
            return self._alerts.receivers_of(job)
        counted = (name for name in steps if not self._is_outcounted(name))
        return set[RecipientKey]().union(*map(self._alerts.failure_receivers, counted))

    def _is_outcounted(self, step: str) -> bool:
        """Return whether the chain has reached the `notify.after` that it shares with a step, while the step has not,
        because different steps have failed."""
        job, own = self._scheduler.known_job(step), self._scheduler.state(step).outage
        if job is None or own is None or self.state.outage is None or job.notify.after != self._job.notify.after:
            return False
        is_short = own.count < job.notify.min_failures <= self.state.outage.count
        return is_short and not meets_threshold(job, own, self._now)

    def _is_entry_valid(self, receiver: RecipientKey) -> bool:
        """Return whether a receiver's log entry is still valid. It is not if the channel was deleted. Nor is it if the
        message was given up and the channel was edited afterwards, because the edit may have repaired the channel."""
        channel = receiver[0]
        last = self._batch.last_messages.get(self._job.name, {}).get(receiver)
        given_up = last[0].ended if last is not None and last[0].error and self.state.is_broken_or_flapping else 0
        repaired = 0 < given_up <= self._outbox.channel_edit_times.get(channel, 0)
        return channel == OWNER_CHANNEL or (channel in self._outbox.channels and not repaired)
