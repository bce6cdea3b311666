"""Why a job does not work, and why this channel hears of it."""

import re
from typing import Any

import pytest

from dkronpy.core.model.outage import NotificationReason, OutageKind
from dkronpy.core.model.runs.execution import ExecutionState, Reason
from dkronpy.core.options.checks import CheckStatus
from dkronpy.features.alerts.messages.details import NOTHING_TO_DO_ADVICE
from dkronpy.features.alerts.messages.writing import build_payload, write_message
from dkronpy.features.alerts.model.notification import NotificationSubject
from dkronpy.storage.catalog.tables import Versioned
from tests.support.features.notifying import DAY, DUE, MINUTE, NOW, URL, World, failed, notification

NEVER_STARTED = {"started": None, "exit_code": None}
REPLACED = {"state": ExecutionState.KILLED, "error": "a newer run replaced it"}


@pytest.fixture
def world() -> World:
    made = World()
    made.job("x")
    return made


async def as_json(world: World, subject: NotificationSubject) -> dict[str, Any]:
    facts = await world.facts(notification(subject))
    return build_payload("id", facts, write_message(facts))["jobs"][0]


# ---- The error's line.


@pytest.mark.parametrize(
    ("output", "fields", "reason"),
    [
        ("starting\nthe ledger is locked\n\n-----\n", {}, "the ledger is locked"),
        ("pg_dump: error: no role\ncleaning up\nbackup failed\n", {}, "pg_dump: error: no role"),
        ("Traceback (most recent call last):\n    raise KeyError\nKeyError: 'id'\n", {}, "KeyError: 'id'"),
        ("java.io.IOException: closed\n" + "\tat a.B.c(B.java:1)\n" * 60, {}, "java.io.IOException: closed"),
        ("error: busy, retrying\n0 errors\nquota used up\n", {}, "quota used up"),
        ("ERROR no quota\n" + "removing a file\n" * 20 + "cleanup done\n", {}, "ERROR no quota"),
        ("[2026-12-20 02:31:12,345] \x1b[31mERROR\x1b[0m bad row\n", {}, "ERROR bad row"),
        ("sh: 1: dump: not found\n", {"exit_code": 127}, "sh: 1: dump: not found"),
        ("DISK CRITICAL | /=99%\n/boot is fine\n", {"exit_code": 2, "check": CheckStatus.CRITICAL}, "DISK CRITICAL"),
        ("", {}, "exit code 1"),
        ("42\n", {}, "exit code 1"),
        ("copying\n", {"exit_code": 137}, "exit code 137 (ended by SIGKILL)"),
        ("<html>\n", {"error": "the status is 500"}, "the status is 500"),
    ],
)
async def test_the_subject_has_the_errors_line(world: World, output: str, fields: Any, reason: str) -> None:
    await world.ran("x", output=output.encode(), **fields)
    assert await world.title(failed("x")) == f"x failed on db1: {reason}"


async def test_the_exit_code_stays_in_the_text_and_in_the_payload(world: World) -> None:
    await world.ran("x", output=b"locked\n", exit_code=3)
    assert "Result:  exit code 3\n" in await world.text(failed("x"))
    assert (await as_json(world, failed("x"))).items() >= {"reason": "exit code 3", "error_line": "locked"}.items()


async def test_each_job_of_a_list_has_its_line(world: World) -> None:
    for name in "abcde":
        world.job(name)
        await world.ran(name, output=f"no file {name}\n".encode())
    assert "- e failed on db1: no file e\n" in await world.text(*map(failed, "abcde"))


# ---- Runs that were blocked, replaced or skipped.


def blocked(**fields: Any) -> NotificationSubject:
    outage = {"problem": OutageKind.MISSED, "detail": "it waits for load, which has failed", "blocked_by": "load"}
    return failed("x", run_id=0, last=0, **outage | fields)


async def test_a_blocked_job_points_at_the_job_above(world: World) -> None:
    await world.ran("x", DUE - 2 * DAY, b"an old failure")
    await world.ran("x", DUE - DAY, state=ExecutionState.SUCCESS)
    said = await world.text(blocked(urgent=True))
    assert said.startswith("Urgent: x is blocked: it waits for load, which has failed\n")
    assert "Last worked: Sat 19 Dec" in said
    assert "Fix load" in said
    assert f"Open load: {URL}/ui/#/jobs/load\n" in said
    assert "Run it again" not in said
    assert "dkron job explain load\n" in await world.text(blocked(), url="")
    assert "Check why load" in await world.text(blocked(problem=OutageKind.LATE))
    assert (await as_json(world, blocked())).items() >= {"blocked_by": "load", "executions": []}.items()
    assert (await world.title(blocked(occasion=NotificationReason.REMINDER))).startswith("x is still blocked: ")
    assert await world.title(blocked(ended=NOW, recovery_due=NOW)) == "x is no longer blocked: it waited for load"


async def test_runs_that_newer_ones_replace_did_run(world: World) -> None:
    await world.ran("x", output=b"waiting for the lock\n", **REPLACED)
    said = await world.text(failed("x", problem=OutageKind.MISSED, count=3))
    assert said.startswith("x did not finish on db1: a newer run replaced it\n")
    assert "  | waiting for the lock\n" in said
    assert "Check whether it hangs." in said


@pytest.mark.parametrize("retry", [REPLACED, {"state": ExecutionState.KILLED, **NEVER_STARTED}])
@pytest.mark.parametrize("in_store", [(), (2,), (1, 2)])
async def test_a_cancelled_retry_shows_the_attempt_that_failed(
    world: World, in_store: tuple[int, ...], retry: Any
) -> None:
    attempts = [
        await world.ran("x", output=b"locked\n"),
        await world.ran("x", attempt=2, node="db2", retry_of="db1", **retry),
    ]
    world.mirror.executions["x"] = {one.key: Versioned(one, 1) for one in attempts if one.attempt in in_store}
    said = await world.text(failed("x"))
    assert said.startswith("x failed on db1: locked\n")
    assert re.search(r"Attempts: 1;.*cancelled", said)


async def test_a_fire_that_fell_into_a_pause(world: World) -> None:
    await world.ran("x", attempt=0, node="", state=ExecutionState.SKIPPED, reason=Reason.PAUSED, **NEVER_STARTED)
    said = await world.text(failed("x", problem=OutageKind.MISSED))
    assert said.startswith("x did not run: all scheduling was paused\n")
    assert "end of the pause" in said


# ---- What a message says about itself.


async def test_a_default_channel_learns_whom_it_stands_in_for(world: World) -> None:
    lost = {"instead_of": "pager", "undelivered": "there is no channel pager"}
    mail = failed("z", instead_of="owner", undelivered="there is no mail server")
    pager, owner = (await world.message(failed("x", **lost), failed("y", **lost), mail, failed("own"))).notes
    assert re.match(r"x and y .* pager .*no channel pager", pager)
    assert re.match(r"z .* owner .*no mail server", owner)
    assert (await as_json(world, failed("x", **lost))).items() >= lost.items()
    many = await world.message(*(failed(name, instead_of=name, undelivered="it is gone") for name in "abcde"))
    (remainder,) = many.notes[3:]
    assert remainder.startswith("2 more receivers")


@pytest.mark.parametrize(
    ("fields", "why"),
    [
        ({"not_before": NOW}, "collect"),
        ({"not_before": NOW, "attempts": 4}, "not be sent"),
        ({}, "not be sent"),
    ],
)
async def test_a_late_message_says_why(world: World, fields: Any, why: str) -> None:
    message = await world.message(failed("x"), made=NOW - 14 * MINUTE, **fields)
    (note,) = message.notes
    assert re.search(rf"Sun 20 Dec, 02:18 CET.*{why}", note)


async def test_a_relapse_announces_that_the_recovery_waits(world: World) -> None:
    assert re.search(r"next recovery .*15m", await world.text(failed("x", relapse=True)))


@pytest.mark.parametrize(
    "over", [failed("x", ended=NOW, recovery_due=NOW), failed("store", problem=OutageKind.FAULT, ended=NOW)]
)
async def test_nobody_is_reassured_beside_a_failure(world: World, over: NotificationSubject) -> None:
    assert NOTHING_TO_DO_ADVICE in await world.text(over, failed("y", ended=NOW, recovery_due=NOW))
    assert NOTHING_TO_DO_ADVICE not in await world.text(over, more=1)
    for bad in (failed("y"), failed("y", ended=NOW), failed("disk/n1", problem=OutageKind.FAULT)):
        assert NOTHING_TO_DO_ADVICE not in await world.text(over, bad)
