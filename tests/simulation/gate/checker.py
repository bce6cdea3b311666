"""Checks a log of starts against "What holds a run back" in docs/reference/late-runs.md, which it reads from the page.

It imports nothing of dkronpy. Each execution is judged at the moment when its node starts it. Times are in seconds."""

from collections import defaultdict
from dataclasses import dataclass, field
from pathlib import Path
from typing import NamedTuple

MINUTE, HOUR, DAY = 60, 3600, 86400
PAGE = Path(__file__).parents[3] / "docs/reference/late-runs.md"


def read_table():
    """Return the table's cells by row and column."""
    section = PAGE.read_text().partition("## What holds a run back")[2].partition("\n## ")[0]
    head, _, *rows = ([cell.strip() for cell in line.split("|")[1:-1]] for line in section.splitlines() if "|" in line)
    return {row[0]: dict(zip(head[2:], row[2:], strict=True)) for row in rows}


class Definition(NamedTuple):
    created: float
    revision: float
    disabled: bool
    work: str
    window: float
    blackout: tuple[float, float] | None
    """When it begins each day, and how long it lasts."""
    needs_approval: bool
    may_queue: bool


class Attempt(NamedTuple):
    """An execution at the `time` when it started, or when it was missed for a `reason`."""

    time: float
    job: str
    run: int
    number: int
    node: str
    trigger: str
    due: float
    """When its run was due, or for a retry, when its delay was over."""
    is_for_past: bool
    is_for_later: bool
    work: str = ""
    reason: str = ""

    @property
    def column(self):
        if self.trigger == "backfill" or (self.is_for_past and self.trigger == "parent" and self.number > 1):
            return "Backfill"
        if self.trigger == "manual" and not self.is_for_later:
            return "By hand"
        return "Past step" if self.is_for_past else "Its retry" if self.number > 1 else "Scheduled"


@dataclass
class Log:
    """Each list of changes has (time, value), oldest first."""

    jobs: dict[str, list[tuple[float, Definition | None]]] = field(default_factory=lambda: defaultdict(list))
    paused: list[tuple[float, bool]] = field(default_factory=list)
    closed: list[tuple[float, bool]] = field(default_factory=list)
    """Whether a calendar for all jobs excludes the time."""
    restores: list[float] = field(default_factory=list)
    approvals: dict[tuple[str, int], list[tuple[float, float]]] = field(default_factory=lambda: defaultdict(list))
    """The revisions that were approved, by run."""
    starts: list[Attempt] = field(default_factory=list)
    misses: list[Attempt] = field(default_factory=list)
    left_waiting: list[Attempt] = field(default_factory=list)
    """What is still unfinished, a day after the last obstacle has gone."""


def value_at(changes, time):
    return next((value for since, value in reversed(changes) if since <= time), None)


class Checker:
    def __init__(self, log):
        self.log = log
        self.table = read_table()
        self.first_work = {}
        for start in log.starts:
            self.first_work.setdefault((start.job, start.run), start.work)
        conditions = {
            "The job is deleted": self.is_deleted,
            "The job is disabled": lambda one, job: job.disabled,
            "The job is ephemeral": None,
            "The run has no valid": self.lacks_approval,
            "It lacks": None,
            "It was due before a": self.was_due_before_restore,
            "A first attempt would do other work": self.does_other_work,
            "The run of its": None,
            "Scheduling is paused": self.is_paused,
            "A calendar or blackout": self.is_excluded,
            "The fire's window has passed": self.is_too_late,
        }
        self.conditions = {
            row: next(condition for words, condition in conditions.items() if row.startswith(words))
            for row in self.table
        }
        """A row that the simulation doesn't draw has None. One that this checker doesn't know is an error."""

    def is_deleted(self, one, job):
        return job is None or (one.trigger == "parent" and one.due < job.created)

    def approval(self, one):
        """Return the time and the revision of the run's newest approval."""
        return max((each for each in self.log.approvals[one.job, one.run] if each[0] <= one.time), default=(0, None))

    def lacks_approval(self, one, job):
        return job.needs_approval and self.approval(one)[1] != job.revision

    def was_due_before_restore(self, one, job):
        due = max(one.due, self.approval(one)[0])
        return any(max(due, job.created) <= time <= one.time for time in self.log.restores)

    def does_other_work(self, one, _job):
        return one.number == 1 and one.work != self.first_work[one.job, one.run]

    def is_paused(self, one, _job):
        return value_at(self.log.paused, one.time)

    def is_excluded(self, one, job):
        in_blackout = job.blackout and (one.time - job.blackout[0]) % DAY < job.blackout[1]
        return in_blackout or value_at(self.log.closed, one.time - 0.001)

    def is_too_late(self, one, job):
        """A dispatch may take a minute. A run that may have queued has a window that the log doesn't show."""
        has_queued = job.may_queue or job.needs_approval
        return one.trigger == "schedule" and not has_queued and one.time > one.due + job.window + MINUTE

    def forbidden_starts(self):
        for one in self.log.starts:
            job = value_at(self.log.jobs[one.job], one.time)
            for row, applies in self.conditions.items():
                if applies and self.table[row][one.column] != "starts" and applies(one, job):
                    yield f"started although: {row}", one
                    break

    def repetitions(self):
        """A person who approves a run once more after a restore has asked for the repetition."""
        seen = set()
        for one in self.log.starts:
            run = one.due if (one.trigger, one.number) == ("schedule", 1) else one.run
            if (key := (one.job, run, one.number, one.node, self.approval(one))) in seen:
                yield "started twice", one
            seen.add(key)

    def needless_misses(self):
        """Only what the table holds back is missed for that, and a whole run only at the end of its window."""
        for one in self.log.misses:
            job = value_at(self.log.jobs[one.job], one.time)
            applies = {"paused": self.is_paused, "excluded": self.is_excluded}.get(one.reason)
            if applies is None or job is None:
                continue
            row = next(row for row, condition in self.conditions.items() if condition == applies)
            if self.table[row][one.column] != "held" or not applies(one, job):
                yield "missed without being held", one
            elif one.trigger == "schedule" and not one.number and one.time < one.due + job.window:
                yield "missed within its window", one

    def findings(self):
        yield from self.forbidden_starts()
        yield from self.repetitions()
        yield from self.needless_misses()
        yield from (("never ended", one) for one in self.log.left_waiting)
