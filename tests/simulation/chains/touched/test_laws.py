"""The checker accepts made-up ledgers that keep the laws, and names the law that each of the others breaks."""

from typing import Any

import pytest

from tests.simulation.chains.touched.laws import Law, check
from tests.simulation.chains.touched.story import Entry, Reading, Result, Start, Step, Story

UNDO, CLEAN = Step("undo", on="failure"), Step("clean", on="always")
VERSIONS = {
    1: (Step("a"), Step("b"), UNDO, CLEAN),
    2: (Step("a", 2), Step("b", 2), UNDO, CLEAN),
    3: (Step("a"), Step("b", needs_approval=True), UNDO, CLEAN),
    4: (Step("a"), Step("b"), Step("c", after=("a",)), Step("d", after=("b", "c"))),
}
FIRE, BY_HAND, RERUN = Start(0, 0), Start(0, 0, "run"), Start(9.5, 0, "rerun")
FAILED_TRY = "a b! undo clean . . . . . ."
"""It lasts until `RERUN`."""


def in_force(*changes: tuple[float, set[int]]) -> dict[str, Any]:
    return {"in_force": [(at, frozenset(numbers)) for at, numbers in changes]}


def broken_laws(ledger: str, state: str, **facts: Any) -> set[Law]:
    """Each word of the ledger takes a second: `a2` is step a of version 2, `a!` fails, `a?` has nothing to do, and `.`
    is a pause."""
    entries = []
    for second, word in enumerate(ledger.split()):
        if word != ".":
            result = {"!": Result.FAILED, "?": Result.NOTHING_TO_DO}.get(word[-1], Result.SUCCESS)
            command = Step(word.rstrip("2!?"), 2 if "2" in word else 1).command
            entries.append(Entry(0, command, second + 0.1, second + 0.9, result))
    readings = [*facts.pop("readings", ()), Reading(100, 0, state)]
    facts = {"starts": [FIRE], **in_force((-10, {1})), **facts}
    return {finding.law for finding in check(Story(VERSIONS, ledger=entries, readings=readings, **facts))}


EDITED = in_force((-10, {1}), (0.5, {1, 2}), (0.6, {2}))
HALF_APPLIED = in_force((-10, {1, 2}))
GUARDED = in_force((-10, {3}))
FORKED = in_force((-10, {4}))
FROZEN = {"freezes": [(0.5, 50)]}
REPEATED = {"starts": [FIRE, RERUN]}
MENDED = REPEATED | in_force((-10, {1}), (6, {2}))
FROM_B = {"starts": [Start(0, 0, "run", "b")]}


@pytest.mark.parametrize(
    ("ledger", "state", "facts"),
    [
        ("a b clean", "success", {}),
        ("a? clean", "success", {}),
        ("a! undo clean", "failed", {}),
        ("a b clean", "success", EDITED),
        ("a b clean", "success", HALF_APPLIED),
        ("a2 b2 clean", "success", HALF_APPLIED),
        ("a c b d", "success", FORKED),
        ("a b! c", "failed", FORKED),
        ("a clean", "failed", {"kills": [(0.95, 0)]}),
        ("a undo clean", "failed", FROZEN),
        ("a clean", "incomplete", GUARDED),
        ("a b clean", "success", GUARDED | {"approved": {("b", 0)}}),
        ("a", "failed", {"restores": [1]}),
        ("b clean", "success", FROM_B),
        (f"{FAILED_TRY} b2 clean", "success", MENDED),
        (f"{FAILED_TRY} a b clean", "success", {"starts": [FIRE, RERUN._replace(step="a")]}),
        ("", "skipped", {"may_skip": True}),
    ],
)
def test_a_lawful_ledger_has_no_findings(ledger: str, state: str, facts: dict[str, Any]) -> None:
    assert broken_laws(ledger, state, **facts) == set()


@pytest.mark.parametrize(
    ("law", "ledger", "state", "facts"),
    [
        (Law.VERSION, "a b2 clean", "success", EDITED),
        (Law.VERSION, "a2 b2 clean", "success", EDITED),
        (Law.VERSION, "b a clean", "success", {}),
        (Law.VERSION, "a clean", "failed", {}),
        (Law.VERSION, "a? b clean", "success", {}),
        (Law.VERSION, "a b undo clean", "success", {}),
        (Law.VERSION, "a b d c", "success", FORKED),
        (Law.VERSION, "", "skipped", {}),
        (Law.ONE_TURN, "a b b clean", "success", {}),
        (Law.ONE_TURN, "a! clean", "failed", {}),
        (Law.ONE_TURN, "a", "failed", {"kills": [(0.95, 0)]}),
        (Law.ONE_TURN, "a", "failed", {"deletions": [0.5]}),
        (Law.ONE_TURN, "a undo", "failed", FROZEN),
        (Law.WHOLE_VERSION, "a2 b clean", "success", HALF_APPLIED),
        (Law.OUTCOME, "a! undo clean", "success", {}),
        (Law.OUTCOME, "a clean", "success", FROZEN),
        (Law.OUTCOME, "a b clean", "failed", {}),
        (Law.OUTCOME, "a b clean", "running", {}),
        (Law.OUTCOME, "a b clean", "success", {"readings": [Reading(1, 0, "success")]}),
        (Law.OUTCOME, "a b clean", "success", {"readings": [Reading(50, 0, "failed")]}),
        (Law.BY_HAND, "a undo clean", "failed", FROZEN | {"starts": [BY_HAND]}),
        (Law.BY_HAND, "a b clean", "success", FROM_B),
        (Law.RERUN, f"{FAILED_TRY} b clean", "success", MENDED),
        (Law.RERUN, f"{FAILED_TRY} a b clean", "success", REPEATED),
        (Law.RERUN, f"{FAILED_TRY} b b clean", "success", REPEATED),
        (Law.RERUN, "a b! undo b clean", "success", {"starts": [FIRE, RERUN._replace(at=2.5)]}),
        (Law.RESTORE, "a . undo clean", "failed", {"restores": [1]}),
        (Law.APPROVAL, "a b clean", "success", GUARDED),
    ],
)
def test_the_checker_names_the_broken_law(law: Law, ledger: str, state: str, facts: dict[str, Any]) -> None:
    assert broken_laws(ledger, state, **facts) == {law}
