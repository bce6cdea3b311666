"""Compares what people know about a job with what holds, and decides who is told what."""

from __future__ import annotations

from collections.abc import Container, Iterator
from typing import Final

from msgspec.structs import replace

from dkronpy.core.model.alert_state import Heard, Knowledge, Receiver, Told
from dkronpy.core.model.job import Job
from dkronpy.core.model.outage import OWNER, Event, Flapping, Occasion, Outage, Problem
from dkronpy.core.values.units import DAY
from dkronpy.features.alerts.model.notification import Subject
from dkronpy.features.alerts.model.silence import Silence
from dkronpy.features.alerts.routing.blocked import with_blockage
from dkronpy.features.alerts.state.agenda import Round
from dkronpy.features.alerts.state.alerts import Alerts
from dkronpy.features.alerts.state.patterns import BRIEF, CLOSE, is_flap, with_outage
from dkronpy.features.alerts.state.recipients import missing, reachable, receiver_of, recipients
from dkronpy.features.alerts.state.silences import quiet_until, silent_until
from dkronpy.features.alerts.state.timing import SPACING, is_ripe, morning

_WEEK: Final = 7 * DAY


class Review:
    """One look at one job in a round. `state` is then the job's new state, and `again` when (ns) to look at it next.
    What people are told is added to the round."""

    def __init__(self, alerts: Alerts, round: Round, job: Job) -> None:
        self._board, self._agenda, self._outbox = alerts.board, alerts.agenda, alerts.outbox
        self._now = alerts.board.now
        self._round = round
        self._job = job
        self._team = alerts.team_of(job.name)
        self._urgent = alerts.is_urgent(job)
        self.state = with_blockage(alerts, job, round.id)
        self.again: int | None = None
        self.watched = False
        """Whether the job's next failure may be news, also for the jobs that wait for it."""
        self._heard: dict[Receiver, Heard] = {}

    def run(self) -> None:
        known = self._knowledge()
        self._heard = {heard.receiver: heard for heard in known.heard if self._remembers(heard.receiver)}
        for heard in self._overheard():
            old = self._heard.get(heard.receiver)
            if self._remembers(heard.receiver) and (old is None or old.about != heard.about):
                self._heard[heard.receiver] = heard
        outage = self.state.outage
        if outage is None:
            self._close()
        else:
            self._review(outage)
        trend = self._tell_trend(known.trend)
        new, told = Knowledge(tuple(self._heard.values()), trend), self.state.told
        if new != known or (told.round > self._agenda.notified if told is not None else len(new.heard) > 0):
            self.state = replace(self.state, told=Told(self._round.id, new, known))

    @property
    def is_open(self) -> bool:
        """Whether the job is in trouble, or somebody believes so."""
        return len(self._heard) > 0 or self.state.in_trouble

    @property
    def in_trouble(self) -> bool:
        """Whether the job is broken or flaps. People hear of each recovery of an urgent job, so that ends it."""
        return (replace(self.state, flapping=None) if self._urgent else self.state).in_trouble

    def _knowledge(self) -> Knowledge:
        """Return what people know. Releases up to 0.2.0 don't record it: they tell all recipients."""
        told, outage, notified = self.state.told, self.state.outage, self._agenda.notified
        if told is not None:
            return told.at(notified)
        if outage is None or outage.due > notified or (outage.ended and outage.recovery_due <= notified):
            return Knowledge()
        every = self._job.notify.every
        said = notified - (notified - outage.due) % every if every else outage.due
        return Knowledge(tuple(Heard(receiver, outage.due, said, outage.due) for receiver in self._recipients()))

    def _overheard(self) -> Iterator[Heard]:
        """Yield what people know although no round has decided so. A default channel may have got the message of
        another one. And good news that was sent during the next outage may have said that the job is broken again: its
        receiver is owed a recovery, but doesn't count as told of that outage."""
        outage = self.state.outage
        for receiver, (notification, subject) in self._round.last_words.get(self._job.name, {}).items():
            made = notification.made
            if subject.instead_of and not subject.ended:
                yield Heard(receiver, made, made, 0 if subject.flapping else subject.outage.due)
            elif outage and outage.ended and subject.name in notification.broken_again:
                yield Heard(receiver, notification.ended, made, subject.outage.due)

    # ---- what holds

    def _review(self, outage: Outage) -> None:
        for receiver, heard in self._heard.items():
            if 0 < outage.continues <= heard.about:
                self._heard[receiver] = replace(heard, about=outage.due)
        ripe = is_ripe(self._job, outage, self._now)
        flapping = with_outage(self.state.flapping, outage, self._now) if ripe else self.state.flapping
        if flapping is not None and flapping.lasts and outage.ended and self._reached(flapping.failed + CLOSE):
            flapping = replace(flapping, ended=outage.ended)
        self.state = replace(self.state, flapping=flapping)
        self.watched = not outage.ended and self._job.name in self._board.dependents
        if ripe and flapping is not None and not self._urgent and is_flap(flapping, outage, self._now):
            self._tell_flapping(outage, flapping)
        elif outage.ended:
            knew = [receiver for receiver, heard in self._heard.items() if heard.about == outage.due]
            if not outage.relapse or outage.by_hand or self._reached(outage.ended + SPACING):
                self._tell_end(outage, flapping)
            if ripe and self._agenda.notified < outage.due <= self._round.id and self._subscribes(outage):
                self._mention(self._subject(replace(outage, recovery_due=0)), knew)
        elif ripe:
            self._tell_broken(outage)
        else:
            self.watched = True
            self._look_at(outage.since + self._job.notify.patience)

    def _reached(self, time: int) -> bool:
        """Whether this time (ns) has come. If not, look again then."""
        self._look_at(time)
        return time <= self._now

    def _look_at(self, time: int | None) -> None:
        if time is not None and time > self._now:
            self.again = time if self.again is None else min(time, self.again)

    # ---- who is told

    def _tell_broken(self, outage: Outage) -> None:
        subject = self._subject(outage)
        for receiver, first in self._wanted(escalate=outage.problem is not Problem.UNUSUAL):
            heard = self._heard.get(receiver)
            if self._is_silenced(receiver, subject):
                continue
            occasion: Occasion | None = first
            if heard is not None and heard.about == outage.due and not self._has_become_urgent(receiver, subject):
                occasion = heard.owed or (Occasion.REMINDER if self._needs_reminder(heard, outage) else None)
            if occasion is not None:
                self._tell(receiver, subject, occasion, about=outage.due)
                self._look_at(self._next_reminder(self._heard[receiver]))

    def _tell_flapping(self, outage: Outage, flapping: Flapping) -> None:
        subject = self._subject(outage, flapping)
        self.watched = True
        self._look_at(None if outage.ended else outage.since + BRIEF)
        for receiver in dict.fromkeys([*self._recipients(), *self._heard]):
            heard = self._heard.get(receiver)
            if self._is_silenced(receiver, subject):
                continue
            if heard is None or heard.about:
                if heard is None or heard.about != outage.due or self._reached(heard.said + SPACING):
                    self._tell(receiver, subject, Occasion.NEWS)
            elif heard.owed or self._needs_update(heard):
                self._tell(receiver, subject, heard.owed or Occasion.REMINDER)

    def _tell_end(self, outage: Outage, flapping: Flapping | None) -> None:
        """Tell those who know of the trouble that it is over."""
        well = flapping if flapping is not None and flapping.ended else None
        for receiver, heard in list(self._heard.items()):
            if not heard.about and flapping is not None and flapping.lasts:
                continue
            subject = self._subject(replace(outage, recovery_due=self._round.id), None if heard.about else well)
            if not self._outbox.channel(receiver[0]).keeps_incidents:
                if self._is_silenced(receiver, subject):
                    continue
                if Event.RECOVERY not in self._job.notify.on or (outage.problem is Problem.UNUSUAL and heard.about):
                    del self._heard[receiver]
                    continue
            del self._heard[receiver]
            self._say(receiver, subject)

    def _close(self) -> None:
        """Close the incidents of a job that was disabled or deleted."""
        now = self._now
        for receiver, heard in self._heard.items():
            if self._outbox.channel(receiver[0]).keeps_incidents:
                outage = Outage(Problem.FAILED, min(heard.since, now), now, ended=now, recovery_due=now)
                self._say(receiver, replace(self._subject(outage), occasion=Occasion.CLOSED))
        self._heard = {}

    def _tell_trend(self, known: int) -> int:
        """Tell a new trend the next morning. Return when the newest one that was told was noticed."""
        pace = self.state.pace
        if pace is None or pace.trend is None or pace.noticed <= known:
            return known
        if not self._reached(
            min((self._morning(receiver, pace.noticed) for receiver in self._recipients()), default=0)
        ):
            return known
        outage = Outage(Problem.UNUSUAL, pace.noticed, self._now, detail="it takes longer each day")
        if {Event.FAILURE, Event.UNUSUAL}.intersection(self._job.notify.on):
            self._mention(replace(self._subject(outage), urgent=False, trend=pace.trend))
        return pace.noticed

    # ---- what speaks for or against a message

    def _is_silenced(self, receiver: Receiver, subject: Subject) -> bool:
        """Whether a silence holds back the subject. If the receiver knows of it, note what it is owed afterwards."""
        silence = self._agenda.silence_of(subject, receiver[0], self._now)
        if silence is None:
            return False
        self._look_at(silent_until(silence, self._now))
        self.watched = True  # it may fail on another node
        if (heard := self._heard.get(receiver)) is not None and not silence.windows:
            self._owe(heard, subject, silence)
        return True

    def _owe(self, heard: Heard, subject: Subject, silence: Silence) -> None:
        if silence.taken and heard.owed is not Occasion.RETURNED and not subject.ended:
            if self._outbox.channel(heard.receiver[0]).keeps_incidents:
                self._say(heard.receiver, replace(subject, occasion=Occasion.TAKEN, by=silence.by))
        elif heard.owed is Occasion.RETURNED and not silence.taken:
            return
        owed = Occasion.RETURNED if silence.taken else Occasion.UNSILENCED
        self._heard[heard.receiver] = replace(heard, owed=owed, by=silence.by)

    def _needs_reminder(self, heard: Heard, outage: Outage) -> bool:
        """Whether it is time for a reminder, and the job has failed since or a run that was the reason still goes
        on."""
        name, board = self._job.name, self._board
        if (due := self._next_reminder(heard)) is None or not self._reached(due):
            return False
        self.watched = True
        open_runs = (*board.in_flight.get(name, ()), *board.queue.by_job.get(name, ()))
        return max(outage.last, outage.noticed) > heard.said or not {outage.group, outage.last}.isdisjoint(open_runs)

    def _next_reminder(self, heard: Heard) -> int | None:
        """Return when (ns) to remind a receiver. Daily reminders come in the morning."""
        every = self._job.notify.every
        if self._urgent or every < DAY:
            return heard.said + every if every else None
        return self._morning(heard.receiver, heard.said + every - DAY // 2)

    def _needs_update(self, heard: Heard) -> bool:
        """Whether it is time for the weekly reminder of a job that flaps."""
        every = self._job.notify.every
        return every > 0 and self._reached(self._morning(heard.receiver, heard.said + max(every, _WEEK) - DAY // 2))

    def _has_become_urgent(self, receiver: Receiver, subject: Subject) -> bool:
        return self._urgent and self._outbox.delays(receiver, subject.key, self._now)

    def _morning(self, receiver: Receiver, earliest: int) -> int:
        return morning(earliest, self._job.timezone, self._outbox.channel(receiver[0]).quiet)

    def _wanted(self, *, escalate: bool) -> Iterator[tuple[Receiver, Occasion]]:
        """Yield who is to know that the job is broken, and why: its recipients, then whoever is next after somebody who
        has known for too long."""
        wanted = dict.fromkeys(self._recipients(), Occasion.NEWS)
        queue = [*wanted]
        for receiver in queue:
            yield receiver, wanted[receiver]
            heard = self._heard.get(receiver)
            if not escalate or heard is None or not heard.about:
                continue
            for escalation in filter(None, (self._job.notify.escalate, self._outbox.channel(receiver[0]).escalate)):
                names = escalation.to if self._reached(heard.since + escalation.after) else ()
                for channel in reachable(self._job, names, self._outbox.channels):
                    if (other := receiver_of(self._job, channel)) not in wanted:
                        wanted[other] = Occasion.ESCALATED
                        queue.append(other)

    def _subscribes(self, outage: Outage) -> bool:
        return (Event.UNUSUAL if outage.problem is Problem.UNUSUAL else Event.FAILURE) in self._job.notify.on

    # ---- telling

    def _tell(self, receiver: Receiver, subject: Subject, occasion: Occasion, *, about: int = 0) -> None:
        """Tell of trouble that lasts, and remember that. Who only wants recoveries just counts as told."""
        old, now = self._heard.get(receiver), self._round.began
        if self._subscribes(subject.outage):
            anew = old is not None and about not in (0, old.about)
            self._say(receiver, replace(subject, occasion=occasion, by="" if old is None else old.by, anew=anew))
        if old is not None and bool(old.about) == bool(about):
            since = old.since
        else:
            since = max(now, 0 if self._urgent else quiet_until(self._outbox.channel(receiver[0]).quiet, now))
        self._heard[receiver] = Heard(receiver, since, now, about)

    def _mention(self, subject: Subject, knowing: Container[Receiver] = ()) -> None:
        """Tell what needs no follow-up to those who don't know it. That is not worth an incident."""
        for receiver in self._recipients():
            silence = self._agenda.silence_of(subject, receiver[0], self._now)
            if silence is None and receiver not in knowing and not self._outbox.channel(receiver[0]).keeps_incidents:
                self._say(receiver, subject)

    def _say(self, receiver: Receiver, subject: Subject) -> None:
        notify = self._job.notify
        named = notify.channels if subject.occasion is Occasion.ESCALATED else notify.to or ()
        if self._outbox.channel(receiver[0]).default and (lacking := missing(self._job, named, self._outbox.channels)):
            channel, reason = next(iter(lacking.items()))
            subject = replace(subject, instead_of=channel, undelivered=reason)
        self._round.news.setdefault(receiver, []).append(subject)

    def _subject(self, outage: Outage, flapping: Flapping | None = None) -> Subject:
        job = self._job
        return Subject(job.name, outage, urgent=self._urgent, owner=job.owner, flapping=flapping, team=self._team)

    def _recipients(self) -> list[Receiver]:
        return [receiver_of(self._job, channel) for channel in recipients(self._job, self._outbox.channels)]

    def _remembers(self, receiver: Receiver) -> bool:
        """Whether what a receiver was told still counts. It doesn't if its channel is gone, or has changed since the
        bad news was given up: that may have repaired it."""
        channel, last = receiver[0], self._round.last_words.get(self._job.name, {}).get(receiver)
        given_up = last[0].ended if last is not None and last[0].error and self.state.in_trouble else 0
        repaired = 0 < given_up <= self._outbox.changed.get(channel, 0)
        return channel == OWNER or (channel in self._outbox.channels and not repaired)
