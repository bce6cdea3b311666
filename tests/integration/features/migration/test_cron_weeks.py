"""Debian's cron beside the real planning core on one simulated clock, over a clock change: shadow, compare, take, give
back. The long version takes three weeks."""

import fcntl
import os
from collections.abc import Iterable, Sequence
from pathlib import Path
from typing import Any

import pytest
from msgspec.structs import replace

from dkronpy.core.model.job import Edit, Job
from dkronpy.core.planner.timing.backlog import split_by_definition
from dkronpy.core.values.times import format_rfc3339, parse_rfc3339
from dkronpy.core.values.units import SECOND
from dkronpy.features.migration.compare.assessment import Assessment, assess
from dkronpy.features.migration.compare.merging import accept_observation, merge_observation, needed_since, resumes_at
from dkronpy.features.migration.compare.rules import MatchRules, collect_own_fires
from dkronpy.features.migration.model import cutover_rules
from dkronpy.features.migration.model.comparison import ComparisonRecord
from dkronpy.features.migration.model.migration import MigratingJob, Migration
from dkronpy.features.migration.sources.cron.crontabs import ROLLBACK_NOTE_PATTERN
from dkronpy.features.migration.sources.cron.driver import CronDriver
from dkronpy.features.migration.sources.cron.importer import Crontab, read_crontabs
from tests.simulation.world import World
from tests.support.migration.real_cron import MINUTE, NEEDS, RealCron
from tests.support.valid_job import valid_job
from tests.support.waiting import until

pytestmark = [NEEDS, pytest.mark.timeout(3600)]

HOUR = 60 * MINUTE
ZONE = "Europe/Berlin"
SPRING, AUTUMN = parse_rfc3339("2027-03-28T01:00:00Z"), parse_rfc3339("2026-10-25T01:00:00Z")
"""Two Sundays on which its clocks change."""

LINES = {
    "quarters": ("*/15 1-3,13,19 * * *", ""),
    "hourly": ("@hourly", ""),
    "daily": ("@daily", ""),
    "weekly": ("@weekly", ""),
    "in-the-change": ("30 2 * * *", ""),
    "at-the-change": ("0 2 * * *", ""),
    "after-the-change": ("0 3 * * *", ""),
    "wild": ("*/20 2 * * *", ""),
    "steps": ("5 */4 * * *", ""),
    "range": ("2-4 13,19 * * *", ""),
    "list": ("1,3 1,13,19 * * *", ""),
    "workdays": ("0 9 * * mon-fri", ""),
    "sunday-as-7": ("45 4 * * 7", ""),
    "either-day": ("10 5 1,15 * sun", ""),
    "both-days": ("10 6 */2 * sun", ""),
    "months": ("20 0 * mar,oct *", ""),
    "percent": ("3 7,13,19 * * *", r" $(date +\%Y-\%m)"),
    "input": ("4 7,13,19 * * *", "%first%second"),
    "escapes": ("2 8,13,19 * * *", "\t'größe' \\\\ >/dev/null 2>&1 # a (comment)"),
    "long": ("1 8,13,19 * * *", " x" * 300),
}
"""The schedule of each job, and what follows its command."""
TWINS = ("3 13,19 * * *", "3 5,13,19 * * *", "3 5,13,19 * * *")
"""Lines with the same command."""
PLANTED: dict[str, tuple[str, dict[str, Any], str, str]] = {
    "zone": ("0 6 * * *", {"timezone": "UTC"}, "earlier", "time_zone"),
    "minute": ("25 5 * * *", {"schedule": "20 5 * * *"}, "later", "schedule"),
    "day": ("0 7 * * *", {"schedule": "0 7 * * 1-5"}, "only_there", "day"),
    "change": ("*/60 2 * * *", {"schedule": "0 2 * * *"}, "", "clock_change"),
    "node": ("0 8 * * *", {"tags": {"node": "n9"}}, "only_there", "node_missing_here"),
    "off": ("30 8 * * *", {"disabled": True}, "only_there", "disabled_here"),
    "slow": ("0 9,10 * * *", {"concurrency": "forbid"}, "only_there", "overlap"),
}
"""The schedule there, what is changed here, and the kind and cause of the difference."""


class Beside(World):
    """A cluster beside a real cron. The methods do what the observer and the switcher do with the store."""

    def __init__(self, cron: RealCron, start: int) -> None:
        super().__init__(1, faults=False, start=start // SECOND)
        self.duration = self.fail_rate = 0
        self.cron, self.driver = cron, CronDriver(cron.root, lambda: self.now)
        self.moves: dict[str, Migration] = {}
        self.records: dict[str, ComparisonRecord] = {}
        self.take_lead()

    def shadow(self, crontab: Crontab, names: Iterable[str]) -> None:
        for name, mapped in zip(names, read_crontabs([crontab]), strict=True):
            changes = PLANTED[name][1] if name in PLANTED else {}
            document = mapped.document | {"name": name, "timezone": ZONE, "shadow": True} | changes
            self.put(valid_job(document, now=self.now))
            assert mapped.counterpart is not None
            self.moves[name], self.records[name] = Migration(mapped.counterpart, self.now), ComparisonRecord(self.now)

    def go(self, end: int) -> None:
        """Let whole minutes pass on both sides, and look at cron's log once an hour."""
        while (minute := self.now // MINUTE * MINUTE + MINUTE) <= end:
            self.cron.skip_to(minute + SECOND)
            self.advance(minute - self.now, MINUTE)
            self.advance(20 * SECOND, MINUTE)
            if minute % (24 * HOUR) == 5 * HOUR + 10 * MINUTE:
                self.cron.rotate()
            if minute % HOUR == 40 * MINUTE:
                self.look()

    def _subjects(self, since: dict[str, int]) -> list[MigratingJob]:
        return [MigratingJob(self.store.jobs[name], self.moves[name].counterpart, at) for name, at in since.items()]

    def look(self) -> None:
        since = {name: needed_since(record) for name, record in self.records.items()}
        recent = [execution for execution in self.history.values() if execution.fire > min(since.values())]
        for seen in self.driver.observe(self._subjects(since)):
            assert not seen.problem
            seen, record = replace(seen, node="n1"), self.records[seen.job]
            assert accept_observation(record, seen, self.now, from_file=False)
            revisions = [(edit.since, edit.job) for edit in self.store.edits[seen.job]]
            for job, start, end in split_by_definition([(resumes_at(record, seen), seen.until)], revisions):
                terms = MatchRules(job, self.moves[seen.job])
                merge_observation(
                    record,
                    terms,
                    seen,
                    collect_own_fires(terms, [e for e in recent if e.job == job.name], start, end),
                    end,
                )

    def assessed(self, name: str) -> Assessment:
        return assess(self.store.jobs[name], self.moves[name], self.records[name], self.store.states, HOUR, self.now)

    def switch(self, names: Sequence[str], *, active: bool, outage: int) -> None:
        """Switch jobs. The leader dies after the driver has switched half of them, and before it gets the answer."""
        checked = self.driver.check_cutover(self._subjects(dict.fromkeys(names, self.now)), active=active)
        assert [each for each in checked if each.waiting or each.refused or each.absent] == []
        for name in names:
            self._write(cutover_rules.build_waiting_revision(self.store.jobs[name], self.now))
        self.advance(cutover_rules.MAX_CLOCK_SKEW_NS, MINUTE)
        since = {
            name: cutover_rules.waiting_since(self.store.jobs[name], self.store.states[name]) or 0 for name in names
        }
        self.driver.cut_over(self._subjects(since)[::2], active=active)
        self.crash()
        self.go(self.now + outage)
        self.take_lead()
        switched = self.driver.cut_over(self._subjects(since), active=active)
        self.advance(SECOND, MINUTE)
        for each in switched:
            assert each.cut, each
            self._write(*cutover_rules.build_final_revisions(self.store.jobs[each.job], {"n1": each.cut}, self.now))
            self.moves[each.job] = replace(self.moves[each.job], cut=each.cut)

    def _write(self, *revisions: Job) -> None:
        name, edits = revisions[0].name, [Edit(job.since, job=job) for job in revisions]
        self.store.jobs[name] = revisions[-1]
        self.store.edits[name] += edits
        self._watched(lambda scheduler: scheduler.inbox.edits.extend((name, edit) for edit in edits))

    def note_runs(self) -> None:
        """Add the runs that the simulated node has started to the ledger."""
        with (self.cron.root / "ledger").open("a") as ledger:
            for key in self.nodes["n1"].starts:
                ledger.write(f"{key[0].partition('_')[0]} {format_rfc3339(self.history[key].fire)}\n")


@pytest.mark.parametrize(
    ("change", "days_before", "days_taken"),
    [
        pytest.param(SPRING, 0, 0, id="spring", marks=pytest.mark.full),
        pytest.param(AUTUMN, 0, 0, id="autumn"),
        pytest.param(SPRING, 10, 7, id="three weeks in spring", marks=pytest.mark.full),
        pytest.param(AUTUMN, 10, 7, id="three weeks in autumn", marks=pytest.mark.full),
    ],
)
def test_a_crontab_moves_and_returns(tmp_path: Path, change: int, days_before: int, days_taken: int) -> None:
    cron, day = RealCron(tmp_path, ZONE), 24 * HOUR
    noon = change + (9 if change == SPRING else 10) * HOUR
    start = change - days_before * day - 4 * HOUR - 40 * SECOND
    rows = {name: (schedule, name, rest) for name, (schedule, rest) in LINES.items()}
    rows |= {f"twin_{number}": (schedule, "twin", "") for number, schedule in enumerate(TWINS)}
    agreeing = [*rows]
    rows |= {name: (schedule, name, "") for name, (schedule, *_) in PLANTED.items()}
    rows["slow"] = (*rows["slow"][:2], f"; touch /run/slow/$$; flock -s {tmp_path}/bin true; rm /run/slow/$$")
    own, system = [*rows][::2], [*rows][1::2]

    def table(names: Iterable[str], user: str, prefix: str = "") -> str:
        lines = (f"{rows[n][0]} {user}{cron.note} {prefix}{rows[n][1]}{rows[n][2]}\n" for n in names)
        return "".join(['MAILTO=""\n', *lines])

    file = tmp_path / "etc/cron.d/app"
    file.write_text(table(system, "root "))
    (tmp_path / "etc/cron.d/control").write_text(table(agreeing, "root ", "control-"))
    with cron.running(start, "-L", "15"):
        cron.install(table(own, ""))
        world = Beside(cron, start)
        world.shadow(Crontab("app", file.read_text(), system=True, path="/etc/cron.d/app"), system)
        world.shadow(Crontab("root", cron.listed(), user="root"), own)

        world.go(noon - 3 * HOUR - MINUTE)
        gate = os.open(tmp_path / "bin", os.O_RDONLY)
        fcntl.flock(gate, fcntl.LOCK_EX)  # the run of `slow` at nine lasts until the next one has begun
        world.go(noon - 2 * HOUR + 5 * MINUTE)
        os.close(gate)
        until(lambda: not os.listdir(tmp_path / "run/slow"), 60, "the slow runs have ended")
        world.go(noon + HOUR)

        differences = {name: {(m.kind, m.cause) for m in world.assessed(name).mismatches} for name in rows}
        at_change = "only_here" if change == SPRING else "only_there"
        planted = {name: {(kind or at_change, cause)} for name, (_, _, kind, cause) in PLANTED.items()}
        assert differences == {name: set() for name in agreeing} | planted
        fired = {name for name, _ in cron.due(LINES, start, noon)}
        assert {name: world.assessed(name).status for name in fired} == dict.fromkeys(fired, "green")

        world.switch(agreeing, active=False, outage=3 * MINUTE)
        assert file.read_text().count("# dkronpy took") + cron.listed().count("# dkronpy took") == len(agreeing)
        world.go(noon + days_taken * day + 7 * HOUR)
        world.switch(agreeing, active=True, outage=3 * MINUTE)
        world.go(world.now + days_taken // 7 * (3 * day + 10 * HOUR) + 2 * HOUR)
        restored = [ROLLBACK_NOTE_PATTERN.sub("", text) for text in (file.read_text(), cron.listed())]
        assert restored == [table(system, "root "), table(own, "")]

    world.note_runs()
    figures = cron.figures({*LINES, "twin"}, start, world.now)
    print(f"{(world.now - start) / day:.1f} days, {len(rows)} lines: {figures}")  # noqa: T201 -- shown with -s
    assert (figures.missed, figures.twice) == ([], [])
    assert min(figures.there, figures.here) > 20
    assert {name: world.assessed(name).mismatches for name in agreeing} == {name: [] for name in agreeing}
