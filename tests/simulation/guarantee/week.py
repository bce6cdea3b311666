"""A week in which one seed draws the jobs, what goes wrong, and what people do. It keeps a log for the checker.

    python -m tests.simulation.guarantee.week FIRST-SEED WEEKS

prints the findings by kind. To check an earlier commit, copy this folder into a checkout of it."""

import heapq
import random
import sys
from collections import defaultdict
from functools import partial
from itertools import count
from math import inf
from types import SimpleNamespace

import msgspec
from msgspec.structs import asdict, replace

from dkronpy.core.model.calendar import Blackout
from dkronpy.core.model.dependency import Dependency, Parent
from dkronpy.core.model.job import Catchup, CatchupPolicy, Concurrency, Job, RetryPolicy
from dkronpy.core.model.nodes.member import Member, MemberStatus
from dkronpy.core.model.nodes.messages import ExecutionEnded
from dkronpy.core.model.outage import NotificationReason, NotifySettings, Urgency
from dkronpy.core.model.records import Backfill, BackfillPolicy
from dkronpy.core.model.runs.execution import ExecutionState
from dkronpy.core.values.times import format_rfc3339
from dkronpy.core.values.units import DAY, HOUR, MINUTE, SECOND
from dkronpy.features.alerts.messages.current_state import SubjectRefresher
from dkronpy.features.alerts.model.channel import Channel
from dkronpy.features.alerts.state.outbox import DeliveryResult
from dkronpy.features.alerts.state.send_order import due_in_send_order
from dkronpy.features.alerts.store.caches import ActiveSilences
from tests.simulation.guarantee.checker import Attempt, Checker, Log, Message, Receiver, Settings, Span
from tests.simulation.watched import Watched

START = 1_799_020_800 * SECOND
END = START + 7 * DAY
TICK = 15 * SECOND
DATABASE = "db9 can't be reached"
SCHEDULES = {
    "*/20 0-7 9 * * *": 20 * SECOND,
    "*/2 21 * * *": 2 * MINUTE,
    "*/10 8-11 * * *": 10 * MINUTE,
    "7 * * * *": HOUR,
    "30 */4 * * *": 4 * HOUR,
    "0 3 * * *": 4 * HOUR,
    "5 9 * * *": 4 * HOUR,
}
"""Each with the time of which the job's runs take a share. Frequent jobs rest for most of the day, to save time."""


def seconds(ns):
    return ns / SECOND


class Week(Watched):
    def __init__(self, seed):
        super().__init__(seed, nodes=2, start=START // SECOND)
        self.draw = random.Random(seed)
        self.log = Log(seconds(END))
        self._script, self._order = [], count()
        self._paces, self._troubles, self._causes, self._away, self._silenced = {}, defaultdict(list), {}, {}, {}
        self._forced = {}
        """Whether runs by hand fail."""
        self._draw_channels()
        self.limit("db", 1)
        for number in range(6):
            self._draw_job(f"job{number}")
        actions = (
            *(self._break, self._break, self._break, self._break_database, self._try_by_hand, self._backfill),
            *(self._pause, self._edit_job, self._switch_off, self._silence, self._kill, self._break_channel),
            *(self._delete_channel, self._reboot, self._lose_leader),
        )
        for _ in range(60):
            self._at(self._busy_time(), self.draw.choice(actions))
        self.take_lead()

    def _at(self, time, action):
        heapq.heappush(self._script, (time, next(self._order), action))

    def _busy_time(self):
        """Draw a time, mostly one at which many jobs are due."""
        draw = self.draw
        hour = draw.choice((3, 9, 9, 21, 22, draw.randrange(1, 24)))
        return START + draw.randrange(7) * DAY + hour * HOUR + draw.randrange(-10 * MINUTE, 20 * MINUTE)

    def _while(self, longest=6 * HOUR):
        """Draw when something ends that begins now."""
        return self.now + self.draw.randrange(SECOND, self.draw.choice((3 * MINUTE, 30 * MINUTE, longest)))

    def _span(self, until):
        return Span(seconds(self.now), seconds(until))

    # ---- The set-up.

    def _draw_channels(self):
        channels = self.log.channels
        channels["nowhere"] = Receiver(missing=[Span(0, inf)])
        for name in ("ops", "team", "pager"):
            receiver = channels[name] = Receiver(name == "ops", pages=name == "pager")
            fields = {"apprise": "pagerduty://"} if receiver.pages else {}
            if self.draw.random() < 0.4:
                fields["quiet"] = (Blackout(schedule="0 22 * * *", duration=9 * HOUR, timezone="UTC"),)
                nights = range(START - 2 * HOUR, END, DAY)
                receiver.quiet = [Span(seconds(night), seconds(night + 9 * HOUR)) for night in nights]
            receiver.limit = self.draw.choice((4, 20, 20))
            if receiver.pages and self.draw.random() < 0.5 and hasattr(Channel, "receives"):
                fields["receives"] = msgspec.convert({"receives": "urgent"}, Channel).receives
                receiver.urgent_jobs = True
            self.channel(name, default=receiver.default, limit=receiver.limit, **fields)

    def _draw_notify(self):
        draw = self.draw
        return NotifySettings(
            to=draw.choice((None, None, None, ("team",), ("pager",), ("team", "pager"), ("nowhere",), ())),
            after=draw.choice(("", "", "", "", "2", "3", "20m")),
            level=draw.choice((Urgency.NORMAL, Urgency.NORMAL, Urgency.URGENT)),
            every=draw.choice((DAY, DAY, 0)),
        )

    def _draw_job(self, name):
        draw, jobs = self.draw, list(self.store.jobs)
        schedule, pace = draw.choice([*SCHEDULES.items()])
        fields = {"schedule": schedule}
        if jobs and draw.random() < 0.35:
            parents = draw.sample(jobs, min(len(jobs), draw.choice((1, 1, 1, 2))))
            fields, pace = {"depends_on": Dependency(tuple(map(Parent, parents)))}, self._paces[parents[0]]
        self._paces[name] = pace
        job = Job(
            name,
            timezone="UTC",
            tags=draw.choice(({"node": "n1"}, {"node": "n1"}, {"node": "n2"}, {})),
            concurrency=draw.choice([*Concurrency]),
            concurrency_groups=draw.choice(((), (), (), ("db",))),
            queue_limit=draw.choice((1, 5)),
            catchup=Catchup(draw.choice((MINUTE, HOUR)), draw.choice([*CatchupPolicy])),
            grace=draw.choice((MINUTE, 10 * MINUTE)),
            expected=draw.choice((10 * MINUTE, 2 * HOUR, 30 * DAY)),
            retries=draw.choice((0, 0, 1, 2)),
            retry=RetryPolicy(initial=draw.choice((SECOND, 3 * MINUTE))),
            notify=self._draw_notify(),
            **fields,
        )
        self._write(job)

    def _write(self, job):
        self.put(job)
        notify = job.notify
        settings = Settings(
            urgent=notify.level is Urgency.URGENT,
            to=notify.to,
            failures=notify.min_failures,
            patience=seconds(notify.min_outage_duration),
            grace=seconds(job.grace),
            expected=seconds(job.expected),
            parents=tuple(job.parents),
            grouped=bool(job.concurrency_groups),
            once=job.schedule.startswith("@at"),
        )
        self.log.settings[job.name].append((seconds(self.now), None if job.disabled else settings))

    # ---- What goes wrong.

    def _job(self):
        return self.draw.choice([job for name, job in self.store.jobs.items() if name.startswith("job")])

    def _break(self):
        how = self.draw.choice(("fails", "fails", "flaps", "flaps", "hangs"))
        self._troubles[self._job().name].append((self._while(6 * HOUR if how == "hangs" else 2 * DAY), how))

    def _break_database(self):
        until = self._while()
        for _ in range(4):
            self._troubles[self._job().name].append((until, DATABASE))

    def _break_channel(self):
        self.log.channels[self.draw.choice(("ops", "team", "pager"))].failing.append(self._span(self._while()))

    def _reboot(self):
        if not self._away and self.scheduler is not None:
            self._away["n2"] = self.nodes["n2"]
            self.cut_off("n2").running.clear()
            self._at(self._while(), self._boot)

    def _boot(self):
        node = self._away.pop("n2")
        if self.scheduler is None:
            self.nodes["n2"] = node
        else:
            self.reconnect(node)

    def members(self):
        away = [Member(name, "127.0.0.1", 8946, {"node": name}, MemberStatus.FAILED) for name in self._away]
        return super().members() + away

    def _lose_leader(self):
        self.crash(self._while(10 * MINUTE))

    def crash(self, until=0):
        if self.scheduler is not None:
            super().crash()
            until = until or self.now + 2 * SECOND
            self.log.leaderless.append(self._span(until))
            self._at(until, self.take_lead)

    def _chance(self, probability):
        return self.rng.random() < probability / 10

    # ---- What people do.

    def _try_by_hand(self):
        def run(name, fails):
            if name in self.store.jobs:
                self._forced[name, self.trigger(name)] = fails

        name = self._job().name
        for index, result in enumerate(self.draw.choice(("x", ".", "x.", "x.x.x."))):
            self._at(self.now + index * 4 * MINUTE, partial(run, name, result == "x"))

    def _backfill(self):
        if (job := self._job()).schedule:
            fires = tuple(range(START - 9 * DAY, START, DAY))
            self.backfill(job.name, Backfill(self.now, "anna", fires[0] - 1, START, BackfillPolicy.ALL, 1, fires))

    def _pause(self):
        if self.store.pause is None or not self.store.pause.is_active:
            until, name = self._while(), f"once{len(self._paces)}"
            self._paces[name] = MINUTE
            fire = format_rfc3339((self.now // MINUTE + 2) * MINUTE)
            self._write(Job(name, schedule=f"@at {fire}", expected=HOUR, notify=self._draw_notify()))
            self.pause(on=True)
            self.log.pauses.append(self._span(until))
            self._at(until, partial(self.pause, on=False))

    def _edit_job(self):
        self._write(replace(self._job(), notify=self._draw_notify()))

    def _switch_off(self):
        job = self._job()
        if job.disabled:
            return
        if self.draw.random() < 0.5 and job.name == "job5":  # the only one that is never a parent
            self.delete(job.name)
            self.log.settings[job.name].append((seconds(self.now), None))
        else:
            self._write(replace(job, disabled=True))
        self._at(self._while(), partial(self._write, job))

    def _silence(self):
        job, channel, until = self._job().name, self.draw.choice(("ops", "team", "pager")), self._while()
        taken = {"taken": True, "until_success": True}
        fields = self.draw.choice(({"jobs": (job,)}, {"jobs": (job,), **taken}, {"channels": (channel,)}))
        spans = self.log.silences[job if "jobs" in fields else channel]
        self._silenced[self.silence(until=until, **fields)] = spans, len(spans)
        spans.append(self._span(until))

    def _kill(self):
        for node in self.nodes.values():
            for key in node.running:
                self.kill(key, by="anna")

    def _delete_channel(self):
        name, until = self.draw.choice(("team", "pager")), self._while(2 * DAY)
        if name in self.store.channels and not self.log.channels[name].urgent_jobs:
            channel = self.store.channels.pop(name)
            if self.scheduler is not None:
                self.alerts.set_channel(name, None)
            self.log.channels[name].missing.append(self._span(until))
            self._at(until, partial(self.channel, name, **asdict(channel)))

    # ---- The nodes.

    def _carry_out(self, step):
        step.dispatches[:] = [one for one in step.dispatches if one.dispatch.node in self.nodes]
        step.kills[:] = [one for one in step.kills if one.key[3] in self.nodes]
        new = [
            one.dispatch.key for one in step.dispatches if one.dispatch.key not in self.nodes[one.dispatch.node].starts
        ]
        super()._carry_out(step)
        for key in new:
            pace, troubles = self._paces[key[0]], {how for until, how in self._troubles[key[0]] if until > self.now}
            takes = self.rng.randrange(SECOND, 5 * pace if "hangs" in troubles else min(pace // 3, 2 * MINUTE))
            self.nodes[key[3]].running[key] = self.now + takes
            chance = 1 if troubles & {"fails", DATABASE} else 0.4 if "flaps" in troubles else 0.01
            if self._forced.get(key[:2], self.rng.random() < chance):
                self._causes[key] = DATABASE if DATABASE in troubles else ""

    def _nodes_work(self):
        for node in self.nodes.values():
            for key in [key for key, end in node.running.items() if end <= self.now]:
                state = (
                    ExecutionState.KILLED
                    if key in node.killed
                    else ExecutionState.FAILED
                    if key in self._causes
                    else ExecutionState.SUCCESS
                )
                end, code = node.running.pop(key), int(state is not ExecutionState.SUCCESS)
                node.ended[key] = ExecutionEnded(
                    key, state, node.starts[key], end, code, cause=self._causes.get(key, "")
                )
                if self.scheduler is not None:
                    self.scheduler.inbox.ended.append(node.ended[key])
        if self.scheduler is not None and self._away:
            self.scheduler.inbox.lost += [
                (one.key, "n2 is gone") for one in self.scheduler.runs.dispatched() if one.node in self._away
            ]

    # ---- The log.

    def _commit(self, step):
        super()._commit(step)
        for one, _ in step.results:
            self._note(one)
        for id in self._silenced.keys() - self.store.silences.keys():
            spans, index = self._silenced.pop(id)
            spans[index] = spans[index]._replace(end=seconds(self.now))

    def _note(self, one):
        started = one.started and seconds(one.started)
        words = one.state.value, str(one.reason), one.trigger.value
        times = seconds(one.not_before if one.attempt > 1 else one.fire), started, seconds(self.now)
        details = one.ended_by, self._causes.get(one.key, ""), seconds(one.chain_time) * one.is_for_past
        self.log.attempts.setdefault(one.key, Attempt(*one.key, *words, *times, *details))

    def _unsent(self):
        silenced = self.alerts.pending.is_silenced
        return {id: one for id, one in self.store.notifications.items() if not (one.ended or silenced(one, self.now))}

    def deliver(self):
        while self.scheduler is not None and (due := next(due_in_send_order(self._unsent(), self.now), None)):
            id, notification = due
            receiver, now = self.log.channels[notification.channel], seconds(self.now)
            fails = any(start <= now < end for start, end in receiver.failing + receiver.missing)
            if not fails:
                receiver.arrivals.append(now)
                for subject in notification.subjects:
                    if subject.trend is None:
                        self.log.messages[subject.name, notification.channel].append(Message(now, self._says(subject)))
            if self._chance(0.2):
                self.crash()
            else:
                self.alerts.outbox.deliveries.append(DeliveryResult(id, self.now, "it is broken" if fails else ""))
                self.settle()

    def _says(self, subject):
        """Return what a message says that is written now."""

        def stored(table):
            return {name: SimpleNamespace(value=value) for name, value in table.items()}

        mirror = SimpleNamespace(definitions=self.store.jobs, states=stored(self.store.states), drains={})
        facts = SubjectRefresher(mirror, (), ActiveSilences({}, self.now), {}).current_facts(subject)
        subject = facts.subject
        if subject.occasion is NotificationReason.CLOSED:
            return "closed"
        if subject.ended and not facts.is_broken_again:
            return "works" if subject.outage.recovery_due or subject.flapping else "failed and works"
        if facts.is_broken_again:
            return "broken"
        return "taken" if subject.occasion is NotificationReason.TAKEN else "flaps" if subject.flapping else "broken"

    def live(self):
        """Jump from event to event. After the week, the runs in flight get the time to end."""
        while self.now < END or self.scheduler is None or (self.scheduler.runs.in_flight and self.now < END + DAY):
            times = [self.now + HOUR, *(end for node in self.nodes.values() for end in node.running.values())]
            times += [time for time, _, _ in self._script[:1]]
            if (scheduler := self.scheduler) is not None:
                times += [scheduler.wake_at(self.now) or inf, *(one.not_before for one in self._unsent().values())]
                times += [self.now + TICK] if scheduler.runs.in_flight or scheduler.queue.by_job or self.unseen else []
            self.now = max(min(times), self.now + SECOND // 100)
            self.settle()  # the leader looks at its clock every second
            while self._script and self._script[0][0] <= self.now:
                heapq.heappop(self._script)[2]()
            self._nodes_work()
            self.settle()
            self.deliver()
        for run in self.store.runs.values():
            for one in run.unpack():
                self._note(one)
        return self.log


def main(first, weeks):
    found, checked = defaultdict(dict), 0
    for seed in range(first, first + weeks):
        checker = Checker(Week(seed).live())
        for finding in checker.findings():
            found[finding.kind, finding.about].setdefault(seed, finding)
        checked += checker.checked
    for (kind, about), by_seed in sorted(found.items()):
        seed, one = next(iter(by_seed.items()))
        print(f"{len(by_seed):5} weeks  {kind}: {about}  (seed {seed} {one.job} {one.channel} {one.time:.0f})")
    print(f"{weeks} weeks, {checked} deadlines, {len(set().union(*found.values()))} weeks with findings")
    return 1 if found else 0


if __name__ == "__main__":
    sys.exit(main(*map(int, sys.argv[1:])))
