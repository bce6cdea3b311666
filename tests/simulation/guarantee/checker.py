"""Checks "Alerts" of docs/concepts/guarantees.md against a log of runs, messages and what people did.

It imports nothing of dkronpy, and knows none of the leader's records. Times are in seconds."""

from bisect import bisect_right
from collections import defaultdict
from dataclasses import dataclass, field
from itertools import pairwise
from math import inf
from typing import NamedTuple

MINUTE, HOUR = 60, 3600
URGENT_WITHIN, OTHERS_WITHIN = MINUTE, 16 * MINUTE
SLACK = 45
"""For the steps of the simulation, and a second attempt to send."""

# ---- The log.


class Span(NamedTuple):
    start: float
    end: float


@dataclass(frozen=True)
class Settings:
    """What a job's definition says, as far as the guarantee depends on it."""

    urgent: bool
    to: tuple[str, ...] | None
    failures: int
    patience: float
    grace: float
    expected: float
    parents: tuple[str, ...]
    grouped: bool
    once: bool


class Attempt(NamedTuple):
    """An execution as the history has it, and when it was `recorded`."""

    job: str
    run: int
    number: int
    node: str
    state: str
    reason: str
    trigger: str
    due: float
    started: float | None
    recorded: float
    ended_by: str
    cause: str
    for_past: float
    """The past time that it works for, or 0. Such a run waits for its turn and is never late."""


class Message(NamedTuple):
    """What a channel read about a job: broken, flaps, works, closed or taken."""

    time: float
    says: str


@dataclass
class Receiver:
    default: bool = False
    urgent_jobs: bool = False
    pages: bool = False
    limit: int = 20
    quiet: list[Span] = field(default_factory=list)
    failing: list[Span] = field(default_factory=list)
    missing: list[Span] = field(default_factory=list)
    arrivals: list[float] = field(default_factory=list)


@dataclass
class Log:
    end: float
    channels: dict[str, Receiver] = field(default_factory=dict)
    settings: dict[str, list[tuple[float, Settings | None]]] = field(default_factory=lambda: defaultdict(list))
    """None while a job is disabled or deleted."""
    attempts: dict[tuple, Attempt] = field(default_factory=dict)
    messages: dict[tuple[str, str], list[Message]] = field(default_factory=lambda: defaultdict(list))
    """By job and channel."""
    silences: dict[str, list[Span]] = field(default_factory=lambda: defaultdict(list))
    """By job or channel."""
    pauses: list[Span] = field(default_factory=list)
    leaderless: list[Span] = field(default_factory=list)


class Finding(NamedTuple):
    kind: str
    time: float
    job: str
    channel: str
    about: str


# ---- What happened to the jobs.


class Event(NamedTuple):
    """A run that ended, or that is overdue from `time` to `until`."""

    time: float
    what: str
    run: int
    by_hand: bool
    until: float = 0
    note: str = ""
    for_past: float = 0


class Duty(NamedTuple):
    """From `time` on, people must hear of a run's trouble, which `began` and was `over` at those times."""

    began: float
    time: float
    over: float
    about: str
    may_flap: bool = False
    fresh: bool = False
    """Whether an earlier message is not enough."""


BAD = ("failed", "missed")
DISPLACED = ("skipped", "replaced", "paused")
OVERDUE = ("late", "long", "retry late", "retry far off")
URGENT_RETRIES_WITHIN, OTHER_RETRIES_WITHIN = 5 * MINUTE, HOUR
_REASONS = {
    **dict.fromkeys(("no_target", "outside_window", "not_wanted"), "missed"),
    **dict.fromkeys(("overlap", "queue_full", "superseded"), "skipped"),
    "paused": "paused",
}


def outcome(attempts):
    """Return how a run ended. One that a person has ended is nobody's problem."""
    last = {one.node: one for one in sorted(attempts, key=lambda one: one.number)}.values()
    bad = [one for one in last if one.state != "success"]
    if not bad:
        return "worked"
    if any(one.ended_by for one in bad):
        return "ended"
    if all(one.state in ("skipped", "missed") for one in last):
        caught_up = (bad[0].state, bad[0].reason) == ("missed", "superseded")
        return "ended" if caught_up else _REASONS.get(bad[0].reason, "ended")
    return "replaced" if all(one.state == "killed" and one.number == 1 for one in bad) else "failed"


def without_backfills_during_failures(events):
    """A backfill's success does not mend a job whose newest run has failed for a later time."""
    newest = None
    for event in events:
        if event.what in ("worked", "ended", "replaced", *BAD):
            later = newest and newest.what != "worked" and event.for_past < (newest.for_past or inf)
            if event.for_past and later:
                if event.what == "worked":
                    event = event._replace(what="ended")
            elif newest is None or event.run >= newest.run or (newest.for_past and not event.for_past):
                newest = event
        yield event


def overlap(spans, start, end):
    return any(span.start <= end and start <= span.end for span in spans)


def deadline(start, allowed, delays):
    """Return when the allowed time has passed without any of the delays."""
    for span in sorted(delays):
        if span.start <= start + allowed + SLACK:
            start = max(start, span.end)
    return start + allowed + SLACK


class Checker:
    def __init__(self, log):
        self.log = log
        self.checked = 0
        """How many duties were checked."""
        runs = defaultdict(list)
        for attempt in log.attempts.values():
            runs[attempt.job, attempt.run].append(attempt)
        self.events = defaultdict(list)
        for (job, _), attempts in runs.items():
            self.events[job] += self._events(job, attempts)
        for events in self.events.values():
            events.sort(key=lambda event: (event.time, event.run))
            events[:] = without_backfills_during_failures(events)
        self.successes = {job: [one.time for one in self.events[job] if one.what == "worked"] for job in log.settings}

    def _events(self, job, attempts):
        first, ended = attempts[0], max(one.recorded for one in attempts)
        by_hand = first.trigger in ("manual", "backfill")
        yield Event(ended, outcome(attempts), first.run, by_hand, note=attempts[-1].cause, for_past=first.for_past)
        limits = self.log.settings[job][0][1]
        for one in attempts:
            if one.started is not None and one.recorded > one.started + limits.expected:
                yield Event(one.started + limits.expected, "long", one.run, by_hand, one.recorded)
            began = one.recorded if one.started is None else one.started
            if not (by_hand or one.for_past) and one.number <= 1 and began > one.due + limits.grace:
                yield Event(one.due + limits.grace, "late", one.run, by_hand, began)
            if one.number > 1:
                if began > one.due + limits.grace:
                    yield Event(one.due + limits.grace, "retry late", one.run, by_hand, began)
                tries = [each for each in attempts if each.node == one.node and each.number <= one.number]
                delays = sum(after.due - before.recorded for before, after in pairwise(tries))
                failed = tries[-2].recorded
                if delays > limits.grace + URGENT_RETRIES_WITHIN and (
                    delays > limits.grace + OTHER_RETRIES_WITHIN
                    or any(self.is_urgent(job, at) for at in (failed, began))
                ):
                    yield Event(failed, "retry far off", one.run, by_hand, began)

    def settings(self, job, time):
        return next((one for since, one in reversed(self.log.settings[job]) if since <= time), None)

    def next_success(self, job, time):
        times = self.successes[job]
        index = bisect_right(times, time - 0.001)
        return times[index] if index < len(times) else inf

    def above(self, job, time):
        settings = self.settings(job, time)
        return [one for parent in (settings.parents if settings else ()) for one in (parent, *self.above(parent, time))]

    def is_urgent(self, job, time):
        waiting = [one for one in self.log.settings if one == job or job in self.above(one, time)]
        return any((settings := self.settings(one, time)) and settings.urgent for one in waiting)

    def was_edited(self, job, start, end):
        return any(start <= since <= end for since, _ in self.log.settings[job])

    # ---- What must be told.

    def duties(self, job, by):
        """Yield the duties that follow from a job's runs, with the `after` of the job `by`."""
        row, displaced, newest, previous = [], 0, 0, 0
        for event in self.events[job]:
            time, own, settings = event.time, self.settings(job, event.time), self.settings(by, event.time)
            switched_off = any(previous <= since <= time and not one for since, one in self.log.settings[job])
            previous, over = time, self.next_success(job, time)
            if event.what == "worked":
                newest = max(newest, event.run)
            if event.what == "worked" or switched_off or not own:
                row, displaced = [], 0
            orphan = any(event.run / 1e9 <= since <= time and not one for since, one in self.log.settings[job])
            if orphan or not (own and settings) or event.what in ("worked", "ended"):
                continue
            about, urgent = f"{event.what} {event.note}".strip(), self.is_urgent(job, time)
            if event.what in OVERDUE:
                if event.what.startswith("retry") and event.run < newest:  # a newer run has done the work
                    continue
                time += HOUR if event.what.endswith("late") and not urgent else 0
                if event.what == "retry far off" and settings.failures > 1:  # it only counts as one failure
                    continue
                noticed = deadline(time + settings.patience, 0, self.log.leaderless + self.log.pauses)
                if noticed < min(event.until, over) and (job == by or settings.urgent):
                    yield Duty(event.time, noticed, over, about, may_flap=True)
                continue
            if event.what in DISPLACED:
                expected = event.what == "paused" or (event.what == "skipped" and own.grouped)
                if event.by_hand or (expected and not urgent and not (own.once and event.what == "paused")):
                    continue
                displaced += 1
                if not own.once and displaced < (own.failures if urgent else 3):
                    continue
            if event.run < newest:  # a newer run has worked, so the job does
                if job == by and settings.failures == 1 and not settings.patience:
                    yield Duty(time, time, time, f"{about}, an older run", may_flap=True)
                continue
            fresh = job == by and len(row) > 0 and all(one.by_hand for one in row) and not event.by_hand
            row.append(event)
            ripe = max(time, row[0].time + settings.patience)
            if max(len(row), displaced * (job == by)) < settings.failures or ripe > over:
                continue
            fresh = fresh and not self.had_trouble(job, row[0].time, time, but=row)
            yield Duty(time, ripe, over, about, may_flap=len(row) < 5, fresh=fresh and ripe == time)
            if (lasting := max(ripe, row[0].time + 3 * HOUR)) < over:
                yield Duty(time, lasting, over, about)

    def had_trouble(self, job, start, end, but=()):
        """Whether anything went wrong with the job, or with one above it, since it last worked before `start`."""
        since, newest = 0, 0
        for event in self.events[job]:
            if event.time >= start:
                break
            if event.what == "worked" and event.run >= newest:
                since = event.time
            if event.what not in (*OVERDUE, "skipped", "paused"):
                newest = max(newest, event.run)
        events = (one for one in self.events[job] if one.what != "worked" and one not in but)
        if any(max(one.time, one.until) >= since and one.time <= end for one in events):
            return True
        began = next((one.run / 1e9 for one in self.events[job] if one.time == since), 0)
        return any(self.had_trouble(parent, began, end) for parent in self.log.settings[job][0][1].parents)

    def receivers(self, settings):
        if settings.to == ():
            return []
        channels = self.log.channels
        named = settings.to or [name for name, one in channels.items() if one.default]
        return [*named, *(name for name, one in channels.items() if one.urgent_jobs and settings.urgent)]

    def delays(self, job, channel, time, *, urgent):
        """Return the times during which a message may wait."""
        log, receiver = self.log, self.log.channels[channel]
        spans = log.leaderless + log.silences[job] + log.silences[channel]
        if not urgent:
            times = receiver.arrivals
            crowds = zip(times, times[receiver.limit - 1 :], strict=False)
            spans += receiver.quiet + [Span(a, b + HOUR) for a, b in crowds if b - a < HOUR + OTHERS_WITHIN]
        return [span for span in spans if span.end >= time]

    def repairs(self, channel):
        """Return the times when a channel fails, up to the next attempt."""
        return [Span(start, end + 5 * MINUTE) for start, end in self.log.channels[channel].failing]

    def knows(self, job, channel, duty, until, *, urgent):
        messages = [one for one in self.log.messages[job, channel] if one.says != "taken"]
        enough = {"broken", "flaps"} if duty.may_flap and not urgent else {"broken"}
        earlier = [one.says for one in messages if one.time < duty.time]
        while len(earlier) > 1 and earlier[-1] == "failed and works" and earlier[-2] in ("flaps", earlier[-1]):
            earlier.pop()  # it still flaps
        if earlier and earlier[-1] in enough and not duty.fresh:
            return True
        if duty.over <= until and earlier[-1:] == ["flaps"] and not urgent:
            return True
        return any(duty.time <= one.time <= until and (one.says in enough or one.time >= duty.over) for one in messages)

    def untold(self, job, duty, source):
        """Yield a finding for each receiver that did not hear in time. `source` is the job or one that blocks it."""
        log, settings = self.log, self.settings(job, duty.time)
        if settings is None or self.settings(source, duty.time) is None:
            return
        urgent = self.is_urgent(job, duty.time)
        allowed = URGENT_WITHIN if urgent else OTHERS_WITHIN
        for channel in self.receivers(settings):
            own = self.delays(job, channel, duty.time, urgent=urgent)
            ways = [([channel], own + self.repairs(channel))] + [
                ([channel, name], own + self.delays(job, name, duty.time, urgent=urgent) + self.repairs(name))
                for name, one in log.channels.items()
                if one.default and name != channel
            ]
            for channels, delays in ways:
                until = deadline(duty.time, allowed, delays)
                silences = [span for name in (job, *channels) for span in log.silences[name]]
                needs_lasting = log.channels[channel].pages or source != job or overlap(silences, duty.time, until)
                needs_lasting = needs_lasting or (settings.failures > 1 and duty.about in OVERDUE)
                if (
                    until > log.end
                    or any(self.was_edited(one, duty.began - settings.patience, until) for one in (job, source))
                    or (source != job and source not in self.above(job, until))
                    or urgent > self.is_urgent(job, until)
                    or overlap(log.channels[channels[-1]].missing, duty.time, until)
                    or (needs_lasting and duty.over <= until)
                ):
                    continue
                self.checked += 1
                if not any(self.knows(job, one, duty, until, urgent=urgent) for one in channels):
                    later = any(self.knows(job, one, duty, duty.over + allowed, urgent=urgent) for one in channels)
                    notes = (
                        "urgent" * urgent,
                        duty.about if source == job else "blocked",
                        "after a try by hand" * duty.fresh,
                        "said to flap" * (self.belief(job, channel, duty.time) == "flaps"),
                        "missing channel" * overlap(log.channels[channel].missing, duty.time, until),
                        "failing channel" * overlap(log.channels[channel].failing, duty.time, until),
                    )
                    yield Finding("late" if later else "never", duty.time, job, channel, ", ".join(filter(None, notes)))
                    break

    def blocked(self, job):
        """Yield the duties of a job that waits for a broken one, unless the message about that one counts for it."""
        for source in self.above(job, self.log.settings[job][0][0]):
            for duty in self.duties(source, job):
                own, other = self.settings(job, duty.time), self.settings(source, duty.time)
                if not (own and other) or source not in self.above(job, duty.time):
                    continue
                others = {*self.receivers(own)} - {*self.receivers(other)}
                replaced = any(overlap(self.log.channels[one].missing, duty.time, inf) for one in others)
                if own.urgent or (others - {"ops"} and not replaced):
                    ran = self.next_success(job, duty.began)  # by hand, or with an earlier run of that parent
                    later = (one for one in self.events[job] if one.run / 1e9 > duty.time and not one.by_hand)
                    failed = next((one.time for one in later if one.what == "failed"), inf)  # so it did not wait
                    worked = max((time for time in self.successes[job] if time < duty.began), default=-inf)
                    time = max(duty.time, worked + own.patience)  # the job's own success ends an outage
                    may_flap = duty.may_flap or time < worked + 3 * HOUR
                    yield duty._replace(time=time, over=min(duty.over, ran, failed), may_flap=may_flap), source

    # ---- What was told.

    def belief(self, job, channel, time):
        said = (one for one in reversed(self.log.messages[job, channel]) if one.time <= time and one.says != "taken")
        return next((one.says for one in said), "works")

    def is_true(self, job, message):
        time = message.time
        if self.settings(job, time) is None or message.says == "taken":
            return True  # the message says that the job is disabled or deleted
        switched_off = max((since for since, one in self.log.settings[job] if not one and since <= time), default=0)
        past = [one for one in self.events[job] if one.time <= time]
        match message.says:
            case "broken":
                return self.had_trouble(job, time, time)
            case "flaps":
                jobs = self.log.settings if self.log.settings[job][0][1].parents else [job]
                bad = [one for name in jobs for one in self.events[name] if one.time <= time and one.what != "worked"]
                overdue = any(one.what in OVERDUE for one in bad)  # one such run can outlast many successes
                return overdue or sum(not one.by_hand for one in bad) >= 3
            case "closed":
                return switched_off > 0
            case _:
                # The clock stands still while a message is sent, so a failure of that instant may have come after it.
                ended = [one for one in past if one.what == "worked" or (one.what in BAD and one.time < time)]
                newest = max(ended, key=lambda one: one.run, default=None)
                return newest is not None and (newest.what == "worked" or newest.time <= switched_off)

    def unrecovered(self, job, channel):
        """Yield a finding if a receiver still believes in trouble that has been over for long enough."""
        log = self.log
        for message, following in pairwise([*log.messages[job, channel], Message(log.end, "")]):
            belief = self.belief(job, channel, message.time)
            if belief not in ("broken", "flaps"):
                continue
            for time in self.successes[job]:
                if not message.time < time < following.time:
                    continue
                urgent = all(one and one.urgent for _, one in log.settings[job])
                allowed = OTHERS_WITHIN + (0 if urgent else HOUR) + (30 * HOUR if belief == "flaps" else 0)
                delays = self.delays(job, channel, time, urgent=urgent) + self.repairs(channel)
                until = deadline(time + allowed, 0, [Span(start, end + HOUR * (not urgent)) for start, end in delays])
                if until >= following.time:
                    break
                gone = overlap(log.channels[channel].missing, message.time, until)
                if gone or any(
                    not one and message.time - 24 * HOUR <= since <= until for since, one in log.settings[job]
                ):
                    break
                if not self.had_trouble(job, time + 0.001, until):
                    yield Finding("no recovery", time, job, channel, belief)
                    break

    def findings(self):
        for job in self.log.settings:
            for duty, source in [*((duty, job) for duty in self.duties(job, job)), *self.blocked(job)]:
                yield from self.untold(job, duty, source)
            for channel in self.log.channels:
                yield from self.unrecovered(job, channel)
                for message in self.log.messages[job, channel]:
                    if not self.is_true(job, message):
                        yield Finding("untrue", message.time, job, channel, message.says)
