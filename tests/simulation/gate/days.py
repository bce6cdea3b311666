"""Three days in which one seed draws the jobs, long outages, and what people do. It keeps a log for the checker.

    python -m tests.simulation.gate.days FIRST-SEED COUNT

prints the findings by kind."""
# ruff: noqa: T201

import copy
import heapq
import random
import sys
from collections import Counter, defaultdict
from functools import partial
from itertools import count

from msgspec.structs import replace

from dkronpy.core.model.calendar import Blackout, Calendar
from dkronpy.core.model.job import ApprovalPolicy, Catchup, CatchupPolicy, Concurrency, Job, RetryPolicy
from dkronpy.core.model.job_state import JobState
from dkronpy.core.model.records import ApprovalAnswer, Backfill, BackfillPolicy
from dkronpy.core.model.runs.execution import ExecutionState
from dkronpy.core.planner.missing_nodes import awaits_its_node
from dkronpy.core.values.times import format_rfc3339
from dkronpy.core.values.units import DAY, HOUR, MINUTE, SECOND
from tests.simulation.core.test_missing_nodes import Absences
from tests.simulation.gate.checker import Attempt, Checker, Definition, Log
from tests.simulation.world import SimulatedNode

START = 1_799_020_800 * SECOND
"""A midnight."""
END = START + 3 * DAY
DEFAULT_WINDOWS = {
    "0 2 * * *": 12 * HOUR,
    "30 7 * * *": 12 * HOUR,
    "50 1-23/4 * * *": 2 * HOUR,
    "55 * * * *": HOUR // 2,
}
APPROVAL = ApprovalPolicy("finance", 8 * HOUR)
CLOSED = Calendar(all_jobs=True, blackouts=(Blackout(start=0, end=2**62),))


def seconds(ns):
    return ns / SECOND


class Days(Absences):
    def __init__(self, seed):
        super().__init__(seed, nodes=3, faults=True)
        self.now, self.fail_rate = START, 0.3
        self.draw = random.Random(seed)
        self.duration = self.draw.choice((MINUTE, 15 * MINUTE))
        self.log = Log()
        self.answers = {}
        self._script, self._order, self._down_until = [], count(), 0
        self._definitions = {}
        """What the log has to say about each revision."""
        self.limit("db", 1)
        self.take_lead()
        for number in range(6):
            self._draw_job(f"job{number}")
        once = START + self.draw.randrange(2 * 24) * HOUR + 5 * MINUTE
        self._write(Job("once", schedule=f"@after {format_rfc3339(once)} <PT12H", executor_config={"command": "once"}))
        actions = (
            *(self._outage, self._outage, self._pause, self._close, self._edit_work, self._edit_work, self._edit_times),
            *(self._disable, self._trash, self._absence, self._absence, self._request, self._backfill),
            self._edit_approval,
        )
        for _ in range(45):
            self._at(self.draw.randrange(START, END), self.draw.choice(actions))
        self._at(self.draw.randrange(START, END - DAY), self._back_up)
        self.store.cursor = self.scheduler.cursor

    def _at(self, time, action):
        heapq.heappush(self._script, (time, next(self._order), action))

    def _while(self, longest=14 * HOUR):
        """Draw when something ends that begins now."""
        return min(self.now + self.draw.randrange(SECOND, self.draw.choice((HOUR, 4 * HOUR, longest))), END)

    # ---- The jobs.

    def _draw_blackouts(self):
        hour, hours = self.draw.choice((2, 8, 8, 18)), self.draw.choice((0, 1, 4, 10))
        return (Blackout(schedule=f"10 {hour} * * *", duration=hours * HOUR, timezone="UTC"),) if hours else ()

    def _draw_job(self, name):
        draw = self.draw
        has_parent = name in ("job4", "job5")
        job = Job(
            name,
            timezone="UTC",
            schedule="" if has_parent else draw.choice([*DEFAULT_WINDOWS]),
            parent_job=draw.choice(("job0", "job1")) if has_parent else "",
            tags=draw.choice(({"node": "n1"}, {"dc": "eu:1"}, {"dc": "eu"}, {"dc": "eu"})),
            executor_config={"command": "first"},
            blackouts=self._draw_blackouts(),
            concurrency=draw.choice((Concurrency.ALLOW, Concurrency.ALLOW, Concurrency.FORBID, *Concurrency)),
            concurrency_groups=draw.choice(((), (), (), ("db",))),
            catchup=Catchup(draw.choice((None, None, 6 * HOUR)), draw.choice((CatchupPolicy.ALL, *CatchupPolicy))),
            retries=draw.choice((0, 2)),
            retry=RetryPolicy(initial=draw.choice((MINUTE, 40 * MINUTE))),
            approval=draw.choice((None, None, None, None, APPROVAL)),
        )
        self._write(job)

    def _write(self, job, **how):
        job = self.put(job, **how)
        window = 12 * HOUR if job.name == "once" else job.catchup.window or DEFAULT_WINDOWS.get(job.schedule, 0)
        blackouts = [(int(each.schedule.split()[1]) * 3600 + 600, seconds(each.duration)) for each in job.blackouts]
        self._definitions[job.name, job.since] = Definition(
            created=seconds(job.created),
            revision=seconds(job.since),
            disabled=job.disabled,
            work=job.executor_config["command"],
            window=0 if job.catchup.policy is CatchupPolicy.NONE else seconds(window),
            blackout=blackouts[0] if blackouts else None,
            needs_approval=job.approval is not None,
            may_queue=not job.may_overlap or bool(job.concurrency_groups),
        )
        self._log_job(job.name)

    def _log_job(self, name):
        job = self.store.jobs.get(name)
        self.log.jobs[name].append((seconds(self.now), job and self._definitions[name, job.since]))

    # ---- What people do. They can still reach the store while nobody leads.

    def _job(self):
        return self.draw.choice([job for name, job in self.store.jobs.items() if name != "once"])

    def _change(self, name, **fields):
        if name in self.store.jobs:
            self._write(replace(self.store.jobs[name], **fields))

    def _edit_work(self):
        self._change(self._job().name, executor_config={"command": f"saved at {self.now}"})

    def _edit_approval(self):
        self._change(self._job().name, approval=self.draw.choice((None, APPROVAL)))

    def _edit_times(self):
        self._change(self._job().name, blackouts=self._draw_blackouts())

    def _disable(self):
        name = self._job().name
        self._change(name, disabled=True)
        self._at(self._while(), partial(self._change, name, disabled=False))

    def _trash(self):
        if job := self.store.jobs.get(self.draw.choice(("job2", "job3", "job5", "once", "once"))):
            self.delete(job.name)
            self._log_job(job.name)
            self._at(self._while(4 * HOUR), partial(self._undelete, job, self.now))

    def _undelete(self, job, deleted):
        if job.name not in self.store.jobs:
            self._write(job, restored=JobState(decided=deleted))

    def _pause(self, on=True):
        self.pause(on)
        self.log.paused.append((seconds(self.now), on))
        if on:
            self._at(self._while(6 * HOUR), partial(self._pause, on=False))

    def _close(self, on=True):
        self.calendar("closed", CLOSED if on else None)
        self.log.closed.append((seconds(self.now), on))
        if on:
            self._at(self._while(4 * HOUR), partial(self._close, on=False))

    def _request(self):
        self.trigger(self._job().name, self.draw.choice((None, self._while())))

    def _backfill(self):
        if (job := self._job()).schedule:
            fires = tuple(range(START - 5 * DAY, START, DAY))
            self.backfill(job.name, Backfill(self.now, "ann", fires[0] - 1, START, BackfillPolicy.ALL, 1, fires))

    def _approve(self, name, run):
        record, job = self.store.runs.get((name, run)), self.store.jobs.get(name)
        if job and record and record.executions[0].awaits_approval and (name, run) not in self.answers:
            answer = self.answers[name, run] = ApprovalAnswer(True, job.since, self.now, "ann")
            self.log.approvals[name, run].append((seconds(self.now), seconds(job.since)))
            self._watched(lambda scheduler: scheduler.inbox.answers.append((name, run, answer)))

    def _back_up(self):
        self._at(self._while(), partial(self._restore, copy.deepcopy((self.store, self.history, self.answers))))

    def _restore(self, backup):
        """Restore onto new disks. What has been switched off since the backup is switched off again later."""
        self.crash()
        self.store, self.history, self.answers = backup
        self.store.cursor = replace(self.store.cursor, restored=self.now)
        self.nodes = {name: SimulatedNode(name) for name in self.nodes}
        self._last_takeover = None
        self.log.restores.append(seconds(self.now))
        for name in self.log.jobs:
            self._log_job(name)
        self._pause(on=False)
        self._close(on=False)

    # ---- What goes wrong.

    def _outage(self):
        self._down_until = max(self._down_until, self._while())
        self.crash()

    def _absence(self):
        if (name := self.draw.choice(("n1", "n2"))) not in self.away:
            self.leave(name)
            self._at(back := self._while(), partial(self.come, name))
            self._at(back - 1, self.draw.choice((self._edit_work, self._edit_work, self._disable, self._pause)))

    def _chance(self, probability):
        return self.rng.random() < probability / 5

    def _give_up_absent_nodes(self):
        for one in self.scheduler.runs.dispatched():
            if self.now - self.away.get(one.node, self.now) > 2 * MINUTE and not awaits_its_node(self.scheduler, one):
                self.scheduler.inbox.lost.append((one.key, "its node is gone"))

    # ---- The leader and the log.

    def add_features(self, scheduler):
        scheduler.inbox.answers.extend((*key, answer) for key, answer in self.answers.items())

    def step(self):
        while self.scheduler is not None and self.unseen:  # The leader sees each change at once.
            self.unseen.pop(0)[1](self.scheduler)
        return super().step()

    def _report(self, ended):
        if self.scheduler is not None and ended.key[3] not in self.away:
            self.scheduler.inbox.ended.append(ended)

    def _commit(self, batch):
        for kind, key in [request for request in batch.handled_requests if request[0] == "answers"]:
            batch.handled_requests.remove((kind, key))
            del self.answers[key]
        for key, record in batch.runs.items():
            if record is not None and record.executions[0].awaits_approval:
                self._at(self.now + self.draw.randrange(6 * HOUR), partial(self._approve, *key))
        missed = (one for one, _ in batch.results if one.state is ExecutionState.MISSED)
        self.log.misses += [self._attempt(one, reason=one.reason) for one in missed]
        super()._commit(batch)

    def _carry_out(self, batch):
        for order in (each.dispatch for each in batch.dispatches if each.spool):
            if order.key not in self.nodes[order.node].starts:
                one = self.scheduler.runs.execution(order.key)
                self.log.starts.append(self._attempt(one, work=order.config["command"]))
        super()._carry_out(batch)

    def _attempt(self, one, **fields):
        asked = one.origin.asked if one.trigger == "backfill" else one.fire
        due = seconds(one.not_before if one.attempt > 1 else asked)
        return Attempt(seconds(self.now), *one.key, str(one.trigger), due, one.is_for_past, one.is_planned, **fields)

    def _next_event(self):
        times = [self.now + HOUR, *(end for node in self.nodes.values() for end in node.running.values())]
        times += [time for time, _, _ in self._script[:1]]
        if self.scheduler is None:
            return min(*times, max(self._down_until, self.now + 2 * SECOND))
        times += [self.now + 3 * MINUTE] if self.away and self.scheduler.runs.in_flight else []
        return min(*times, self.scheduler.wake_at(self.now) or times[0])

    def live(self):
        """Jump from event to event. In the day after the end, nothing new goes wrong."""
        while self.now < END + DAY:
            self.now = max(self._next_event(), self.now + SECOND // 10)
            while self._script and self._script[0][0] <= self.now:
                heapq.heappop(self._script)[2]()
            if self.scheduler is None and self.now >= self._down_until:
                self.take_lead()
            if self.scheduler is not None:
                self._give_up_absent_nodes()
            self._nodes_work()
            self.settle()
        unfinished = (one for run in self.store.runs.values() for one in run.unpack() if not one.state.is_final)
        old = (one for one in unfinished if one.decided < END and one.trigger != "backfill" and not one.is_for_past)
        self.log.left_waiting += [self._attempt(one) for one in old if one.state is not ExecutionState.RUNNING]
        return self.log


def main(first, number):
    found, starts, misses = defaultdict(dict), Counter(), Counter()
    for seed in range(first, first + number):
        log = Days(seed).live()
        starts.update(one.column for one in log.starts)
        misses.update(str(one.reason) for one in log.misses)
        for kind, one in Checker(log).findings():
            found[kind, one.column].setdefault(seed, one)
    for (kind, column), by_seed in sorted(found.items()):
        seed, one = next(iter(by_seed.items()))
        print(f"{len(by_seed):5} seeds  {column}: {kind}  (seed {seed} {one.job} {one.run}-{one.number}-{one.node})")
    print(f"starts: {dict(starts)}\nmissed: {dict(misses)}")
    print(f"{number} seeds, {len(set().union(*found.values()))} with findings")
    return 1 if found else 0


if __name__ == "__main__":
    sys.exit(main(*map(int, sys.argv[1:])))
