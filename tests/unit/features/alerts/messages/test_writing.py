"""What messages say."""

import re

import msgspec
import pytest

from dkronpy.core.model.outage import OutageKind
from dkronpy.core.model.runs.execution import ExecutionState, Reason, ReasonDetails, Trigger, TriggerOrigin
from dkronpy.features.alerts.messages.details import NOTHING_TO_DO_ADVICE
from dkronpy.features.alerts.model.notification import NotificationSubject
from dkronpy.storage.history.contract import HistoryError
from dkronpy.storage.store.contract import StoreUnavailableError
from tests.support.features.notifying import DAY, DUE, HOUR, MINUTE, NOW, SECOND, URL, World, failed


async def test_a_failed_run() -> None:
    world = World()
    world.job("backup", displayname="Nightly backup", owner="db team")
    await world.ran(
        "backup", DUE - 3 * DAY, state=ExecutionState.SUCCESS, node="db2", finished=DUE - 3 * DAY + 12 * MINUTE
    )
    world.job(
        "backup",
        displayname="Nightly backup",
        owner="db team",
        executor_config={"command": "x"},
        since=NOW - 2 * DAY,
        by="bob",
    )
    await world.ran("backup", attempt=2, output=b"starting\n\x1b[31mno route to db9\x1b[0m\n")
    assert await world.text(failed("backup", since=DUE - DAY, count=2)) == (
        "backup failed on db1: no route to db9\n"
        "\n"
        "Job:           Nightly backup\n"
        "Owner:         db team\n"
        "Node:          db1\n"
        "Due:           Sun 20 Dec, 02:30 CET\n"
        "Ran for:       1m\n"
        "Result:        exit code 1\n"
        "Attempts:      2\n"
        "Failing since: Sat 19 Dec, 02:30 CET (2 runs)\n"
        "Last worked:   Thu 17 Dec, 02:42 CET\n"
        "\n"
        "Changed since it last worked:\n"
        "- bob changed executor_config.command on Fri 18 Dec, 02:32 CET.\n"
        "- It ran on db2 then, and on db1 now.\n"
        "- It took 11m then, and 1m now.\n"
        "\n"
        "Last lines of the output:\n"
        "  | starting\n"
        "  | no route to db9\n"
        "\n"
        "Fix the cause, then run the job again. Its next run is due on Mon 21 Dec, 02:30 CET.\n"
        "\n"
        f"Details: {URL}/ui/#/jobs/backup/executions/{DUE}-2-db1\n"
        f"Acknowledge: {URL}/take/backup.{DUE - DAY}.ops\n"
        f"Run it again: {URL}/ui/#/jobs/backup?dialog=rerun&run={DUE}\n"
        f"Silence: {URL}/ui/#/jobs/backup?dialog=silence\n"
    )


async def test_without_a_dashboard_it_names_the_command() -> None:
    world = World()
    world.job("backup")
    said = await world.text(failed("backup"), url="")
    assert said.endswith(
        "To run it again: dkron job rerun backup\n"
        "To acknowledge:  dkron job ack backup\n"
        "To silence:      dkron job silence backup --for 2h\n"
    )
    assert "http" not in said


@pytest.mark.parametrize(
    ("fields", "headline"),
    [
        ({"exit_code": 127}, "x failed on db1: exit code 127 (the command was not found)"),
        ({"exit_code": 137}, "x failed on db1: exit code 137 (ended by SIGKILL)"),
        ({"exit_code": 250}, "x failed on db1: exit code 250"),
        ({"exit_code": None, "error": "no such user: bob"}, "x failed on db1: no such user: bob"),
        ({"exit_code": None}, "x failed on db1"),
        ({"state": ExecutionState.TIMED_OUT, "error": "ran too long"}, "x timed out on db1: ran too long"),
        ({"state": ExecutionState.KILLED, "error": "killed by anna"}, "x was killed on db1: killed by anna"),
        ({"state": ExecutionState.LOST, "error": "db1 is gone", "exit_code": None}, "x was lost on db1: db1 is gone"),
    ],
)
async def test_headlines_of_failures(fields: dict[str, object], headline: str) -> None:
    world = World()
    world.job("x")
    await world.ran("x", **fields)
    assert await world.title(failed("x")) == headline


async def test_a_run_on_several_nodes() -> None:
    world = World()
    world.job("x")
    for node in ("a", "b", "c"):
        good = node == "c"
        await world.ran(
            "x", node=node, state=ExecutionState.SUCCESS if good else ExecutionState.FAILED, exit_code=0 if good else 3
        )
    await world.ran("x", node="d", attempt=1)
    await world.ran("x", node="d", attempt=2, state=ExecutionState.SUCCESS, exit_code=0)
    said = await world.text(failed("x"))
    assert said.startswith("x failed on 2 of 4 nodes: exit code 3\n")
    assert "Failed on: a, b\n" in said


@pytest.mark.parametrize(
    ("reason", "error", "headline", "advice"),
    [
        (Reason.NO_TARGET, "db1 was away", "tags (db1 was away)", "Start a node"),
        (Reason.OVERLAP, "", "still running", "earlier run hangs"),
        (Reason.OUTSIDE_WINDOW, "", "too late", "run it again for that time."),
    ],
)
async def test_runs_that_did_not_take_place(reason: Reason, error: str, headline: str, advice: str) -> None:
    world = World()
    world.job("x")
    await world.ran("x", attempt=0, node="", state=ExecutionState.MISSED, reason=reason, error=error, started=None)
    said = await world.text(failed("x", problem=OutageKind.MISSED, since=DUE))
    assert re.match(rf"x did not run: .*{re.escape(headline)}", said)
    assert advice in said


async def test_a_missed_fire_in_a_shared_record() -> None:
    world = World()
    world.job("x")
    fields = {"attempt": 0, "node": "", "state": ExecutionState.SKIPPED, "reason": Reason.PAUSED, "started": None}
    await world.ran("x", DUE - HOUR, last=DUE, count=60, **fields)
    assert await world.title(failed("x", problem=OutageKind.MISSED)) == "x did not run: all scheduling was paused"


async def test_a_job_that_runs_elsewhere() -> None:
    world = World()
    world.job("x", executor="external")
    said = await world.text(failed("x", problem=OutageKind.MISSED, since=DUE))
    assert said.startswith("x has not reported a run\n")
    assert "Run it " not in said


async def test_a_run_that_is_late_or_too_long() -> None:
    world = World()
    world.job("x", expected=30 * MINUTE)
    waits = {"attempt": 0, "node": "", "state": ExecutionState.QUEUED, "reason": Reason.GROUP_FULL, "started": None}
    await world.ran("x", finished=None, obstacle=ReasonDetails(full_groups=("db",)), **waits)
    late = failed("x", problem=OutageKind.LATE, since=DUE)
    assert await world.title(late) == "x has not started: all places in db are taken"
    await world.ran("x", DUE - HOUR, started=DUE - 40 * MINUTE, state=ExecutionState.RUNNING, finished=None)
    about = {"run_id": DUE - HOUR, "last": DUE - HOUR}
    assert await world.title(failed("x", problem=OutageKind.LATE, **about)) == (
        "x started late on db1: 20m after it was due"
    )
    said = await world.text(failed("x", problem=OutageKind.LONG, **about))
    assert said.startswith("x has been running too long on db1: 42m so far, 30m expected\n")
    assert "kill it if it hangs" in said
    assert "Run it " not in said


@pytest.mark.parametrize(
    ("newest", "says"),
    [
        ({"state": ExecutionState.LOST, "error": "its node was out of contact"}, "x was lost on db1"),
        ({"state": ExecutionState.SKIPPED, "attempt": 0, "node": "", "started": None}, "x has been running too long"),
    ],
)
async def test_a_run_that_took_too_long_and_what_came_later(newest: dict[str, object], says: str) -> None:
    world = World()
    world.job("x")
    await world.ran("x", exit_code=None, **newest)
    assert (await world.text(failed("x", problem=OutageKind.LONG, detail="it has been running for 42m"))).startswith(
        says
    )


async def test_a_run_that_failed_on_one_node_and_was_lost_on_another() -> None:
    world = World()
    world.job("x")
    await world.ran("x", node="db1", state=ExecutionState.LOST, exit_code=None, error="db1 is gone")
    await world.ran("x", node="db2", output=b"no space left")
    said = await world.text(failed("x"))
    assert said.startswith("x failed on 2 of 2 nodes: no space left")
    assert "no space left" in said


async def test_the_nodes_that_a_rollout_has_skipped_have_not_failed() -> None:
    world = World()
    world.job("x")
    await world.ran("x", node="db1", output=b"no space left")
    await world.ran("x", node="db2", state=ExecutionState.SKIPPED, reason=Reason.ROLLOUT_STOPPED, started=None)
    said = await world.text(failed("x"))
    assert said.startswith("x failed on db1: no space left")
    assert "Rollout stopped before: db2" in said


async def test_fires_that_are_skipped_while_a_run_hangs() -> None:
    world = World()
    world.job("x")
    await world.ran("x", attempt=0, node="", state=ExecutionState.SKIPPED, reason=Reason.OVERLAP, started=None)
    for url in ("", URL):
        said = await world.text(failed("x", problem=OutageKind.MISSED, since=DUE, detail="a run hangs"), url=url)
        assert "earlier run hangs" in said
        assert "Run it " not in said
        assert "To run it" not in said, "that run would be skipped, too"


async def test_a_triggered_run() -> None:
    world = World()
    world.job("x")
    await world.ran("x", trigger=Trigger.MANUAL, origin=TriggerOrigin("anna", DUE))
    assert "Triggered: Sun 20 Dec, 02:30 CET by anna, started 12s late\n" in await world.text(failed("x"))


async def test_reminders_and_recoveries() -> None:
    world = World()
    world.job("x")
    await world.ran("x", output=b"oh no\n")
    since = DUE - 3 * DAY
    assert await world.title(failed("x", since=since, count=4), reminder=True) == (
        "x still fails on db1 (4 runs since Thursday): oh no"
    )
    assert await world.title(failed("x"), reminder=True) == "x failed on db1 and is still broken: oh no"
    known = await world.text(failed("x", since=since, ended=NOW, recovery_due=NOW, count=4))
    assert known.startswith("x works again after 3d\n\nFailed from:   Thu 17 Dec, 02:30 CET (4 runs)\n")
    assert "oh no" not in known
    both = await world.text(failed("x", ended=NOW))
    assert both.startswith("x failed on db1, but works again: oh no\n")
    assert "Working since: Sun 20 Dec, 02:32 CET, 48s later\n" in both
    assert "oh no" in both


async def test_an_outage_that_ended_while_the_message_waited() -> None:
    world = World()
    world.job("x")
    await world.ran("x")
    about = failed("x")
    world.state(about, ended=NOW + MINUTE, recovery_due=NOW + MINUTE)
    world.now += HOUR
    said = await world.text(about)
    assert said.startswith("x failed on db1, but works again: exit code 1\n")
    assert re.search(r"waited since Sun 20 Dec, 02:32 CET.*not be sent", said)


async def test_jobs_are_grouped_by_their_reason() -> None:
    world = World()
    names = [f"job{number}" for number in range(5)]
    for name in names:
        world.job(name)
        await world.ran(name, output=b"oh no" if name == "job2" else b"")
    world.node("db1", alive=False)
    away = [failed(name, problem=OutageKind.MISSED, node="db1", since=DUE) for name in ("a", "b")]
    about = [*map(failed, names), *away, failed("c", ended=NOW)]
    said = await world.message(*about)
    assert said.title == ("db1 is away: 2 jobs affected; 5 jobs failed: job0, job1, job2 …; c failed, but works again")
    titles = [
        "db1 is away",
        "Failed",
        "Work again",
        "job0 failed on db1: exit code 1",
        "job2 failed on db1: oh no",
    ]
    assert [section.title for section in said.sections] == [*titles, ""]
    assert said.sections[0].items[0] == "Sun 20 Dec, 01:30 UTC: a did not run"
    assert said.sections[1].items[4] == "job4 failed on db1: exit code 1"
    assert said.sections[2].items == ("c failed, but works again",)


async def test_more_jobs_than_a_message_lists() -> None:
    world = World()
    world.node("db1", alive=False)
    about = [failed(f"job{number}", problem=OutageKind.MISSED, node="db1", since=DUE) for number in range(60)]
    said = await world.text(*about, more=240, last=True)
    assert said.startswith("db1 is away: 60 jobs affected; 240 more jobs\n")
    assert ": job49 " in said
    assert ": job50 " not in said
    assert "- and 10 more\n" in said
    assert "240 more jobs are affected.\n" in said
    assert re.search(r"collected .*15m", said)
    assert re.search(r"limit .*an hour\.", said)


async def test_faults_of_the_cluster() -> None:
    world = World()
    fault = failed("node/db1", problem=OutageKind.FAULT, since=NOW - HOUR, detail="db1 is gone. Check its machine.")
    assert await world.text(fault) == (
        f"db1 is gone\n\nCheck its machine.\n\nSince: Sun 20 Dec, 00:32 UTC, 1h ago\n\nDashboard: {URL}/ui/#/\n"
    )
    ended = NotificationSubject("node/db1", msgspec.structs.replace(fault.outage, ended=NOW))
    assert (await world.text(ended)).startswith(f"db1 is back\n\n{NOTHING_TO_DO_ADVICE}\n\nAlarm: ")
    assert await world.title(fault, failed("a")) == "db1 is gone; a failed"
    titled = failed(
        "node/St. Paul", problem=OutageKind.FAULT, title="St. Paul is gone.", detail="St. Paul is gone. Look."
    )
    assert (await world.text(titled)).startswith("St. Paul is gone\n\nLook.\n\n")


async def test_an_unchanged_definition() -> None:
    world = World()
    world.job("x")
    await world.ran("x", DUE - DAY, state=ExecutionState.SUCCESS)
    await world.ran("x")
    assert "Last worked: Sat 19 Dec, 02:31:12 CET, with the same definition\n" in await world.text(failed("x"))

    async def away(_: str) -> None:
        raise StoreUnavailableError("connection refused")

    world.edits_of = away
    assert "Last worked: Sat 19 Dec, 02:31:12 CET\n" in await world.text(failed("x"))


async def test_without_the_history_a_message_is_still_useful() -> None:
    world = World()
    world.job("x")
    await world.ran("x")

    async def away(*_: object, **__: object) -> None:
        raise HistoryError("connection refused")

    world.history.query = world.history.read_tails = away
    said = await world.text(failed("x"))
    assert said.startswith("x failed\n")
    assert "Run it again: " in said
    assert "Some details are missing" in said


async def test_a_deleted_job() -> None:
    said = await World().text(failed("x", detail="exit code 3"))
    assert re.fullmatch(r"x failed: exit code 3\n\n.*deleted.*\n", said)


async def test_times_are_in_the_zone_of_the_job() -> None:
    world = World()
    for zone, shown in (("America/New_York", "Sat 19 Dec, 20:30 EST"), ("America/Bogota", "Sat 19 Dec, 20:30 UTC-05")):
        world.job("x", timezone=zone)
        await world.ran("x", started=DUE + SECOND // 2)
        assert f"Due:     {shown}\n" in await world.text(failed("x"))
