"""Compares what people know about a job with what holds, and decides who is told what."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from msgspec.structs import replace

from dkronpy.model.job import Job
from dkronpy.model.notification import OWNER, Event, Flapping, Occasion, Outage, Problem, Subject, Urgency
from dkronpy.model.silence import Silence
from dkronpy.model.told import Heard, Knowledge, Receiver, Told
from dkronpy.model.units import DAY, HOUR, MINUTE
from dkronpy.planning.board import Board
from dkronpy.planning.counters import usual_duration
from dkronpy.planning.oncall.agenda import Round
from dkronpy.planning.oncall.causes import cause_of
from dkronpy.planning.oncall.patterns import is_flap, steady, with_outage
from dkronpy.planning.oncall.recipients import reachable, recipients
from dkronpy.planning.oncall.silences import quiet_until, silent_until
from dkronpy.planning.oncall.timing import is_ripe, morning

SOON: Final = HOUR + MINUTE
"""Once its cause is over, a job gets the chance to work again if it is due within this time (ns)."""
_LONGEST_PAUSE: Final = 7 * DAY
"""The most time (ns) between two messages about a job that flaps."""


class Review:
    """One look at one job in a round. `state` is then the job's new state, and `again` when (ns) to look at it next.
    What people are told is added to the round."""

    def __init__(self, board: Board, round: Round, job: Job) -> None:
        self._board, self._agenda, self._outbox, self._now = board, board.agenda, board.outbox, board.now
        self._round = round
        self._job = job
        self._team = board.team_of(job.name)
        self._urgent = job.notify.level is Urgency.URGENT
        self.state = board.state(job.name)
        self.again: int | None = None
        self.watched = False
        """Whether the job's next failure may be news, or the end of its cause."""
        self._heard: dict[Receiver, Heard] = {}

    def run(self) -> None:
        known = self._knowledge()
        self._heard = {heard.receiver: heard for heard in known.heard if self._exists(heard.receiver)}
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

    # ---- what holds

    def _review(self, outage: Outage) -> None:
        ripe = is_ripe(self._job, outage, self._now)
        flapping = with_outage(self.state.flapping, outage) if ripe else self.state.flapping
        flap = ripe and is_flap(flapping, outage, self._now)
        if flapping is not None and flapping.lasts:
            flapping = self._settled(flapping, outage)
        self.state = replace(self.state, flapping=flapping)
        if flap and flapping is not None and flapping.lasts:
            self._tell_flapping(outage, flapping)
        elif outage.ended:
            self._tell_end(outage, flapping)
            if ripe and not flap and self._agenda.notified < outage.due <= self._round.id:
                self._tell_brief(outage)
        elif ripe:
            self._tell_broken(outage)
        else:
            self.watched = True
            self._look_at(outage.since + self._job.notify.patience)

    def _settled(self, flapping: Flapping, outage: Outage) -> Flapping:
        """End the story if the job has stayed well."""
        if not outage.ended:
            self._look_at(outage.since + steady(flapping))
        elif self._reached(flapping.failed + steady(flapping)):
            return replace(flapping, ended=outage.ended if outage.since == flapping.newest else flapping.failed)
        return flapping

    def _may_heal(self, outage: Outage) -> bool:
        """Whether the job may still work again without anybody's help: its node is away no longer than usual, or its
        cause is over and it runs again soon."""
        causes, board = self._agenda.causes, self._board
        if self._urgent or not cause_of(outage):
            return False
        if not (over := causes.over(outage, self._team)):
            return outage.node != "" and not self._reached(causes.expected_back(outage.node, outage.since))
        schedule = board.schedule(self._job)
        fire = None if schedule is None else board.exclusions.next_fire(self._job, schedule, outage.noticed)
        if fire is None or fire > max(over, outage.noticed) + SOON:
            return False
        return not self._reached(fire + self._job.grace + 2 * (usual_duration(self.state) or self.state.longest))

    def _reached(self, time: int) -> bool:
        """Whether this time (ns) has come. If not, look again then."""
        self._look_at(time)
        return time <= self._now

    def _look_at(self, time: int | None) -> None:
        if time is not None and time > self._now:
            self.again = time if self.again is None else min(time, self.again)

    # ---- who is told

    def _tell_broken(self, outage: Outage) -> None:
        subject, causes = self._subject(outage), self._agenda.causes
        self.watched = self.watched or cause_of(outage) != ""
        may_heal = self._may_heal(outage)
        cause = "" if causes.over(outage, self._team) else cause_of(outage)
        for receiver, first in self._wanted(escalate=not may_heal and outage.problem is not Problem.UNUSUAL):
            heard = self._heard.get(receiver)
            if self._is_silenced(receiver, subject):
                continue
            if heard is not None and heard.about == outage.due:
                occasion = heard.owed or (Occasion.REMINDER if self._needs_reminder(heard, outage) else None)
            else:
                occasion = None if may_heal or self._knows_cause(receiver, cause) else first
            if occasion is not None:
                self._tell(receiver, subject, occasion, about=outage.due, cause=cause)
                self._look_at(self._next_reminder(self._heard[receiver]))
                if cause and occasion is first and self._subscribes(outage):
                    causes.tell(cause, self._team, receiver, self._round.began)

    def _tell_flapping(self, outage: Outage, flapping: Flapping) -> None:
        subject = self._subject(outage, flapping)
        self.watched = True
        for receiver in self._recipients():
            heard = self._heard.get(receiver)
            if self._is_silenced(receiver, subject):
                continue
            if heard is None or heard.about:
                self._tell(receiver, subject, Occasion.NEWS)
            elif heard.owed or self._needs_update(heard, flapping):
                self._tell(receiver, replace(subject, urgent=False), heard.owed or Occasion.REMINDER)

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
                if Event.RECOVERY not in self._job.notify.on or not self._is_good_news(heard, outage):
                    del self._heard[receiver]
                    continue
            del self._heard[receiver]
            self._say(receiver, subject)

    def _tell_brief(self, outage: Outage) -> None:
        """Tell of an outage that was over before anybody heard of it, unless its node is back or expected back."""
        causes = self._agenda.causes
        passing = outage.node in causes.present or causes.expected_back(outage.node, outage.since) > self._now
        if self._subscribes(outage) and (self._urgent or not passing):
            self._mention(self._subject(replace(outage, recovery_due=0)))

    def _close(self) -> None:
        """Close the incidents of a job that was disabled or deleted."""
        now = self._now
        for receiver, heard in self._heard.items():
            self._agenda.causes.tell_again(heard.cause, receiver)
            if heard.cause:
                self._agenda.cause_ended(now)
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

    def _needs_update(self, heard: Heard, flapping: Flapping) -> bool:
        """Whether a job that flaps has failed since the last message, and it is the morning of a later day. The pauses
        double. Days and runs are not exact, so both get some leeway."""
        every = self._job.notify.every
        pause = max(every, DAY, min(heard.said - heard.since, _LONGEST_PAUSE))
        earliest = max(heard.said + pause, flapping.failed) - 2 * HOUR
        return every > 0 and flapping.failed > heard.said and self._reached(self._morning(heard.receiver, earliest))

    def _morning(self, receiver: Receiver, earliest: int) -> int:
        return morning(earliest, self._job.timezone, self._outbox.channel(receiver[0]).quiet)

    def _knows_cause(self, receiver: Receiver, cause: str) -> bool:
        """Whether an earlier message has told the receiver that the team's jobs fail for this cause. That holds
        until the next morning that is half a day later."""
        told = self._agenda.causes.told(cause, self._team, receiver) or self._round.began
        if self._urgent or told >= self._round.began:
            return False
        return not self._reached(self._morning(receiver, told + DAY // 2))

    def _is_good_news(self, heard: Heard, outage: Outage) -> bool:
        """Whether the receiver must hear that the job works again: not if it knows that the cause is over."""
        if not heard.cause or self._urgent:
            return outage.problem is not Problem.UNUSUAL or not heard.about
        recovered = self._agenda.causes.recovered(heard.cause, self._team)
        if outage.noticed <= recovered.get(heard.receiver, 0) < self._round.began:
            return False
        recovered[heard.receiver] = self._round.began
        return True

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
                for other in map(self._receiver, reachable(self._job, names, self._outbox.channels)):
                    if other not in wanted:
                        wanted[other] = Occasion.ESCALATED
                        queue.append(other)

    def _subscribes(self, outage: Outage) -> bool:
        return (Event.UNUSUAL if outage.problem is Problem.UNUSUAL else Event.FAILURE) in self._job.notify.on

    # ---- telling

    def _tell(
        self, receiver: Receiver, subject: Subject, occasion: Occasion, *, about: int = 0, cause: str = ""
    ) -> None:
        """Tell of trouble that lasts, and remember that. Who only wants recoveries just counts as told."""
        old, now = self._heard.get(receiver), self._round.began
        if self._subscribes(subject.outage):
            anew = old is not None and about not in (0, old.about)
            self._say(receiver, replace(subject, occasion=occasion, by="" if old is None else old.by, anew=anew))
        if old is not None and bool(old.about) == bool(about):
            since = old.since
        else:
            since = max(now, 0 if self._urgent else quiet_until(self._outbox.channel(receiver[0]).quiet, now))
        self._heard[receiver] = Heard(receiver, since, now, about, cause)

    def _mention(self, subject: Subject) -> None:
        """Tell what needs no follow-up. That is not worth an incident."""
        for receiver in self._recipients():
            silence = self._agenda.silence_of(subject, receiver[0], self._now)
            known = self._knows_cause(receiver, cause_of(subject.outage))
            if silence is None and not known and not self._outbox.channel(receiver[0]).keeps_incidents:
                self._say(receiver, subject)

    def _say(self, receiver: Receiver, subject: Subject) -> None:
        self._round.news.setdefault(receiver, []).append(subject)

    def _subject(self, outage: Outage, flapping: Flapping | None = None) -> Subject:
        job = self._job
        return Subject(job.name, outage, urgent=self._urgent, owner=job.owner, flapping=flapping, team=self._team)

    def _recipients(self) -> list[Receiver]:
        return [self._receiver(channel) for channel in recipients(self._job, self._outbox.channels)]

    def _receiver(self, channel: str) -> Receiver:
        return channel, self._job.owner_email if channel == OWNER else ""

    def _exists(self, receiver: Receiver) -> bool:
        return receiver[0] == OWNER or receiver[0] in self._outbox.channels
