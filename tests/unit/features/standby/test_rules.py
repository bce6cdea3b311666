"""When a cluster copies, takes over and gives way."""

from __future__ import annotations

import re

import pytest
from msgspec.structs import replace

from dkronpy.core.model.job import Job
from dkronpy.core.model.nodes.member import Member
from dkronpy.core.model.records import Cursor, Sweep
from dkronpy.core.values.units import SECOND
from dkronpy.features.standby import rules
from dkronpy.features.standby.health import standby_faults
from dkronpy.features.standby.model import Bulletin, Pairing, Promotion, Stance, gives_way, stood_down
from dkronpy.features.standby.rules import Copied, Setback, Silence

NOW = 1000 * SECOND
MINUTE = 60 * SECOND
EAST = Pairing("east")
WEST = Pairing("west", "east", standby=True, copied=NOW - SECOND, decided=(5, "a"))
ASKED = replace(WEST, asked=Promotion("ann"))
SILENT, REFUSED = Setback("no answer", silent=True), Setback("wrong token")


def bulletin(pairing: Pairing, decided: tuple[int, str] = (7, "b")) -> Bulletin:
    return Bulletin(Stance.of(pairing), pairing.standby and not pairing.pending, decided, NOW)


def test_a_planned_switch_waits_until_the_other_leader_has_stopped() -> None:
    assert not gives_way(EAST, rules.claim(WEST, NOW))
    claim = rules.claim(ASKED, NOW)
    assert gives_way(EAST, claim)
    east = stood_down(EAST, claim, [], NOW)
    assert rules.wants_copy(ASKED, Stance.of(east))
    waiting = rules.answered(ASKED, bulletin(east), Copied(), NOW)
    assert waiting.standby

    east = replace(east, pending=False)
    assert rules.wants_copy(waiting, Stance.of(east))
    west = rules.answered(waiting, bulletin(east, (9, "c")), Copied(), NOW)
    assert (west.standby, west.pending, west.unplanned, west.by, west.decided) == (False, True, False, "ann", (9, "c"))
    assert rules.wants_copy(east, Stance.of(west))
    assert gives_way(west, rules.claim(replace(east, asked=Promotion("ann")), 0)) is False, "east must learn the turn"
    east = replace(rules.answered(east, bulletin(west), Copied(), NOW), asked=Promotion("ann"))
    assert gives_way(west, rules.claim(east, 0)), "whatever its clock says"


def test_no_cluster_gives_way_to_one_without_its_jobs() -> None:
    assert not gives_way(EAST, rules.claim(replace(ASKED, other=""), NOW))


def test_a_standby_does_not_copy_another_standby() -> None:
    new = Pairing("east", standby=True)
    assert not rules.wants_copy(ASKED, Stance.of(new))
    assert "no job runs" in rules.answered(WEST, bulletin(new), None, NOW).trouble
    assert not rules.answered(ASKED, bulletin(new), None, NOW).standby


def test_if_both_schedule_the_one_that_took_over_stays() -> None:
    west = rules.unanswered(WEST, SILENT, MINUTE, MINUTE, NOW)
    assert gives_way(EAST, Stance.of(west))
    assert not gives_way(west, Stance.of(EAST))


@pytest.mark.parametrize(
    ("mine", "setback", "silence", "after", "takes_over"),
    [
        (WEST, SILENT, MINUTE, MINUTE, True),
        (WEST, SILENT, MINUTE - 1, MINUTE, False),
        (WEST, SILENT, 100 * MINUTE, 0, False),
        (replace(WEST, other=""), SILENT, 100 * MINUTE, MINUTE, False),
        (WEST, REFUSED, 0, MINUTE, False),
        (ASKED, SILENT, rules.GRACE - 1, 0, False),
        (ASKED, SILENT, rules.GRACE, 0, True),
        (ASKED, REFUSED, 0, 0, False),
        (replace(WEST, asked=Promotion("ann", force=True)), REFUSED, 0, 0, True),
    ],
)
def test_takeovers_without_an_answer(
    mine: Pairing, setback: Setback, silence: int, after: int, takes_over: bool
) -> None:
    new = rules.unanswered(mine, setback, silence, after, NOW)
    assert (new.standby, new.unplanned) == (not takes_over, takes_over)
    assert (new.trouble, new.decided) == (setback.text, WEST.decided)
    assert new.asked == (mine.asked if setback.silent and not takes_over else None)


def test_a_first_cluster_needs_no_settings() -> None:
    assert rules.unanswered(EAST, rules.UNSET, 0, 0, NOW) == EAST
    assert rules.unanswered(EAST, SILENT, MINUTE, MINUTE, NOW) == replace(EAST, trouble=SILENT.text)


def test_silence_only_counts_while_this_server_asks() -> None:
    silence = Silence()
    silence.note(NOW, silent=True)
    assert silence.lasted == 0
    silence.note(NOW + SECOND, silent=True)
    silence.note(NOW + 60 * MINUTE, silent=True)
    assert silence.lasted == SECOND + rules.LONGEST_ROUND
    silence.note(NOW + 61 * MINUTE, silent=False)
    silence.note(NOW + 62 * MINUTE, silent=True)
    assert silence.lasted == 0


@pytest.mark.parametrize(
    ("mine", "theirs", "words", "silent"),
    [
        (WEST, WEST, "names this cluster", False),
        (WEST, Pairing("rebuilt"), "not the one", False),
        (WEST, Pairing("rebuilt", standby=True), "not the one", True),
        (EAST, Pairing("stranger"), "both clusters schedule", False),
    ],
)
def test_objections(mine: Pairing, theirs: Pairing, words: str, silent: bool) -> None:
    setback = rules.objection(mine, Stance.of(theirs))
    assert setback is not None
    assert (words in setback.text, setback.silent) == (True, silent)


def test_a_cluster_that_is_set_up_again_can_stand_by() -> None:
    west, rebuilt = replace(WEST, standby=False), Pairing("rebuilt", standby=True)
    assert rules.objection(west, Stance.of(rebuilt)) is rules.objection(rebuilt, Stance.of(west)) is None


def test_jobs_that_were_written_after_the_last_copy_are_noted() -> None:
    jobs = [Job("copied", since=WEST.copied), Job("late", since=WEST.copied + 1)]
    assert stood_down(EAST, Stance.of(WEST), jobs, NOW).unseen == ("late",)


def test_the_position_leaves_out_a_backlog_and_never_goes_back() -> None:
    assert WEST.position(None) == WEST.position(Cursor(4)) == (5, "a")
    assert WEST.position(Cursor(9, "z")) == (9, "z")
    assert WEST.position(Cursor(9, sweeps=(Sweep(6, "b", 8),))) == (6, "b")


def test_a_takeover_is_an_alarm_until_the_other_stands_by_and_people_know() -> None:
    west = rules.unanswered(WEST, SILENT, MINUTE, MINUTE, NOW)
    east = bulletin(replace(EAST, standby=True))
    assert [*standby_faults(rules.unanswered(west, SILENT, MINUTE, MINUTE, 9 * NOW))] == ["standby/takeover"]
    assert [*standby_faults(rules.answered(west, east, None, NOW + SECOND))] == ["standby/takeover"]
    assert standby_faults(rules.answered(west, east, None, NOW + rules.NEWS)) == {}
    assert [*standby_faults(replace(WEST, trouble="x", missing=("y",)))] == ["standby/link", "standby/missing"]


def test_jobs_that_would_run_differently_are_named() -> None:
    nodes = [Member("n1", "127.0.0.1", 1, {"role": "web"})]
    jobs = [
        Job("web", tags={"role": "web:1"}, timezone="UTC"),
        Job("db", tags={"role": "db"}),
        Job("off", tags={"role": "db"}, disabled=True),
        Job("shadow", tags={"role": "db"}, shadow=True),
    ]
    (warning,) = rules.unfit(jobs, nodes)
    assert re.fullmatch(r"no node [^,]* db", warning)
