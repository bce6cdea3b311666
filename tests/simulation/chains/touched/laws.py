"""Checks a story against the laws of chains. It knows the manual and the node's ledger, and nothing of the planner.

A try is a run of the chain, or a rerun. Where the laws leave a choice, the checker accepts each."""

import math
from collections.abc import Iterator
from dataclasses import dataclass
from enum import Enum
from itertools import pairwise
from typing import NamedTuple

from tests.simulation.chains.touched.story import Entry, Result, Start, Step, Story, Version, identify

_ADOPTION_SECONDS = 0.2
"""How long a leader may take to see an apply."""
_TAKEOVER_SECONDS = 5
"""How long a step that is due may wait for a leader."""


class Law(Enum):
    VERSION = "a run ends with the version that it began with"
    ONE_TURN = "each step gets one turn, and a handler gets it whatever happens"
    WHOLE_VERSION = "no run uses half a version"
    OUTCOME = "a run has one outcome, and that is true"
    BY_HAND = "a run keeps the kind of its start"
    RERUN = "a rerun is a new try with the newest version"
    RESTORE = "after a restore, a run from the backup starts nothing more"
    APPROVAL = "no step loses its approval"


class Finding(NamedTuple):
    law: Law
    night: int
    text: str


type Results = dict[str, Result]
"""By step, as `identify` names it."""


def check(story: Story) -> list[Finding]:
    findings: list[Finding] = []
    for night in sorted({each.night for each in (*story.starts, *story.ledger)}):
        starts = sorted(each for each in story.starts if each.night == night)
        if not starts:
            findings.append(Finding(Law.ONE_TURN, night, "steps ran for a time for which nothing was started"))
        earlier: Results = {}
        for start, following in pairwise([*starts, None]):
            attempt = _Try(story, start, math.inf if following is None else following.at)
            # The ledger doesn't say which of the possible versions the try began with, so the best fit counts.
            walks = [_Walk(attempt, story.versions[number], earlier) for number in attempt.possible_versions()]
            best = min(walks, key=lambda walk: len(walk.problems), default=None)
            problems = [*attempt.find_problems(), *(best.problems if best else ())]
            findings += [Finding(law, night, text) for law, text in problems]
            earlier = best.results if best else {}
    return findings


type _Problems = Iterator[tuple[Law, str]]


@dataclass
class _Try:
    """What is known of a try, whatever its version."""

    story: Story
    start: Start
    next_try: float

    def __post_init__(self) -> None:
        story, (at, night, kind, _) = self.story, self.start
        self.is_rerun = kind == "rerun"
        self.first_step = min(each for each in story.starts if each.night == night).step
        """The step from which the night was started by hand, if any. Its reruns have no steps before that either."""
        self.restored = min((each for each in story.restores if each > at), default=math.inf)
        self.deleted = min((each for each in story.deletions if each > at), default=math.inf)
        self.of_night = [each for each in story.ledger if each.night == night]
        until = min(self.next_try, self.restored)
        self.entries = [each for each in self.of_night if at <= each.start < until]
        self.began = self.entries[0].start if self.entries else math.inf
        self.readings = [each for each in story.readings if each.night == night and self.began < each.at <= until]
        self.ends = [each for each in self.readings if each.has_ended]
        self.was_killed = any(each == night and at <= time < until for time, each in story.kills)
        seen_ended = self.ends[0].at if self.ends else math.inf
        self.was_cut_off = until < seen_ended
        """Whether a rerun or a restore may have ended it, after which it owes nothing."""
        self.was_deleted = self.deleted < seen_ended

    def _in_force(self, at: float) -> frozenset[int]:
        return next((numbers for since, numbers in reversed(self.story.in_force) if since <= at), frozenset())

    def possible_versions(self) -> list[int]:
        since = self.start.at - _ADOPTION_SECONDS
        later = (numbers for at, numbers in self.story.in_force if since < at <= min(self.began, self.next_try))
        return sorted(self._in_force(since).union(*later), reverse=True)

    @property
    def law_of_version(self) -> Law:
        """The law that a try breaks if it doesn't follow its version."""
        if len(self._in_force(min(self.began, self.start.at + _TAKEOVER_SECONDS))) > 1:
            return Law.WHOLE_VERSION
        return Law.RERUN if self.is_rerun else Law.VERSION

    def is_frozen(self, since: float, until: float) -> bool:
        return any(start - _TAKEOVER_SECONDS <= until and since <= end for start, end in self.story.freezes)

    def find_problems(self) -> _Problems:
        at = self.start.at
        if self.is_rerun and (busy := [each.label for each in self.of_night if each.start < at < each.end]):
            yield Law.RERUN, f"the rerun at {at:.2f} was accepted while {busy[0]} was executing"
        for each in self.of_night:
            if self.restored <= each.start < self.next_try:
                yield Law.RESTORE, f"{each.label} started after the restore"
        if self.entries:
            if not self.possible_versions():
                yield Law.VERSION, "it ran while the chain was deleted"
            yield from self._check_readings()
        elif not (self.is_rerun or self._may_not_begin()):
            yield self.law_of_version, "it never began"

    def _may_not_begin(self) -> bool:
        at = self.start.at
        is_gone = not self._in_force(at) or min(self.deleted, self.restored) < at + _TAKEOVER_SECONDS
        is_new = not self._in_force(at - _TAKEOVER_SECONDS) and self.story.deletions
        is_held = self.start.kind == "fire" and self.is_frozen(at, at)
        return bool(self.story.may_skip or self.was_killed or is_gone or is_new or is_held)

    def _check_readings(self) -> _Problems:
        if self.ends and (late := [each.label for each in self.entries if each.end > self.ends[0].at]):
            yield Law.OUTCOME, f"it read as {self.ends[0].state} before {late[0]} had ended"
        elif len(states := {each.state for each in self.readings if self.ends and each.at >= self.ends[0].at}) > 1:
            yield Law.OUTCOME, f"after its end, it read as {' and '.join(sorted(states))}"
        if self.next_try < math.inf or self.deleted < math.inf:
            return
        readings = self.story.readings
        last = [each for each in readings if each.night == self.start.night and each.at >= readings[-1].at - 0.001]
        if last and not last[-1].has_ended:
            yield Law.RESTORE if self.restored < math.inf else Law.OUTCOME, "it never ends"
        elif not last and self.restored == math.inf:
            yield Law.OUTCOME, "it has no outcome"


def find_parents(version: Version, index: int) -> list[Step]:
    step, earlier = version[index], version[:index]
    if step.is_handler:
        return [*earlier]
    if step.after:
        return [each for each in earlier if each.label in step.after]
    return [each for each in earlier if not each.is_handler][-1:]


class _Walk:
    """Follows a try step by step, supposing that it began with this version. `earlier` is from the try before it."""

    def __init__(self, attempt: _Try, version: Version, earlier: Results) -> None:
        self.results: Results = {}
        """Of the steps that ran or were kept."""
        self._try = attempt
        self._version = version
        self._earlier = earlier
        self._ran: dict[str, Entry] = {}
        self._repeated: set[str] = set()
        """The steps that ran or should have, and those after them."""
        self._open: set[str] = set()
        """The steps of which the laws don't say whether they count as done, as those before a start by hand."""
        self._kept: set[str] = set()
        """The steps that a rerun must not repeat."""
        self._left_out: list[str] = []
        """The steps that were due and did not run, whether with good reason or not."""
        self._included: set[str] = set()
        self.problems = [*self._check_commands(version)]
        for index, step in enumerate(version):
            self.problems += self._check_step(step, find_parents(version, index))
        self.problems += self._check_failure_handlers(version)
        self.problems += self._check_outcome()
        if not attempt.entries:
            self.problems.clear()

    def _check_commands(self, version: Version) -> _Problems:
        steps = {identify(step.label): step for step in version}
        for entry in self._try.entries:
            step = steps.get(identify(entry.label))
            if step is None or step.command != entry.command:
                yield self._try.law_of_version, f"{entry.command!r} is from another version"
            if step is not None and self._ran.setdefault(step.label, entry) is not entry:
                yield Law.RERUN if self._try.is_rerun else Law.ONE_TURN, f"{step.label} ran twice"

    def _result(self, step: Step) -> Result | None:
        return self.results.get(identify(step.label))

    def _check_step(self, step: Step, parents: list[Step]) -> _Problems:
        attempt, name, entry = self._try, identify(step.label), self._ran.get(step.label)
        is_chosen = identify(attempt.start.step) == name
        is_reached = is_chosen or any(each.label in self._repeated for each in parents)
        is_asked_for = is_reached or not attempt.start.step
        is_open = not (step.is_handler or is_chosen) and any(each.label in self._open for each in parents)
        is_due = step.is_handler or all(self._result(each) is Result.SUCCESS for each in parents)
        may_be_kept = not is_reached and self._earlier.get(name, Result.FAILED) is not Result.FAILED
        has_run_before = any(each.label == step.label and each.start < attempt.start.at for each in attempt.of_night)
        is_kept = may_be_kept and has_run_before and all(each.label in self._kept for each in parents)
        ends = [self._ran[each.label].end for each in parents if each.label in self._ran]
        ready = max(ends, default=attempt.start.at)
        if identify(attempt.first_step) in ("", name) or any(each.label in self._included for each in parents):
            self._included.add(step.label)
        if entry or is_reached:
            self._repeated.add(step.label)
        if entry:
            self.results[name] = entry.result
            if entry.start < ready or not (is_due or is_chosen or is_open):
                yield attempt.law_of_version, f"{step.label} ran, but not after the steps before it"
            if not (is_asked_for or attempt.is_rerun or step.is_handler):
                yield Law.BY_HAND, f"{step.label} ran, but doesn't follow {attempt.start.step}"
            if is_kept and not step.is_handler:
                yield Law.RERUN, f"{step.label} was repeated, although it had succeeded"
            is_guarded = step.needs_approval or (not attempt.is_rerun and self._begins_after_approval(step))
            if is_guarded and (name, entry.run_id) not in attempt.story.approved:
                yield Law.APPROVAL, f"{step.label} ran without an approval"
        elif may_be_kept:
            self.results[name] = self._earlier[name]
            if is_open or not is_due:
                self._open.add(step.label)
            elif is_kept:
                self._kept.add(step.label)
        elif is_open or step.label not in self._included:
            self._open.add(step.label)
        elif is_due or (is_chosen and not attempt.is_rerun):
            if step.on != "failure":
                self._left_out.append(step.label)
            if is_asked_for and not step.is_handler:
                self._repeated.add(step.label)
            if is_asked_for and not attempt.was_cut_off:  # A rerun from a step need not mend other branches.
                yield from self._check_absence(step, parents, ready)

    def _begins_after_approval(self, step: Step) -> bool:
        """Return whether the night was started by hand from this step, and an earlier one needs approval."""

        def follows_approval(later: Step) -> bool:
            parents = find_parents(self._version, self._version.index(later))
            return any(each.needs_approval or follows_approval(each) for each in parents)

        is_first = identify(self._try.first_step) == identify(step.label)
        return is_first and not step.is_handler and follows_approval(step)

    def _check_absence(self, step: Step, parents: list[Step], ready: float) -> _Problems:
        attempt = self._try
        was_stopped = attempt.was_killed or attempt.was_deleted
        if step.on == "always":
            yield Law.ONE_TURN, f"{step.label} has on: always, but never ran"
        elif step.on == "failure":
            if not was_stopped and any(self._result(each) is Result.FAILED for each in parents if not each.is_handler):
                yield Law.ONE_TURN, f"{step.label} has on: failure, but never ran after the failure"
        elif not (was_stopped or step.needs_approval or self._begins_after_approval(step)):
            if not attempt.is_frozen(ready, max(ready, attempt.began)):
                yield attempt.law_of_version, f"{step.label} never ran"
            elif attempt.start.kind != "fire":
                yield Law.BY_HAND, f"a calendar held {step.label} back"

    @property
    def _faults(self) -> list[str]:
        failed = [f"{label} failed" for label, entry in self._ran.items() if entry.result is Result.FAILED]
        return failed + [f"{label} did not run" for label in self._left_out]

    def _check_failure_handlers(self, version: Version) -> _Problems:
        if self._try.was_killed or self._open:
            return
        for step in version:
            has_no_cause = self._faults in ([], [f"{step.label} failed"])
            is_chosen = identify(self._try.start.step) == identify(step.label)
            if step.on == "failure" and step.label in self._ran and has_no_cause and not is_chosen:
                yield self._try.law_of_version, f"{step.label} has on: failure, but ran without one"

    def _check_outcome(self) -> _Problems:
        attempt = self._try
        state = attempt.ends[-1].state if attempt.ends else None
        if state == "success" and self._faults:
            yield Law.OUTCOME, f"it is a success, but {self._faults[0]}"
        elif state not in (None, "success") and not (
            self._faults or self._open or attempt.was_killed or attempt.start.step
        ):
            yield Law.OUTCOME, f"it reads as {state}, but nothing went wrong"
