"""A message says what holds when it is sent."""

import random
import re
from pathlib import Path
from typing import Any
from unittest.mock import Mock, call

import pytest

from dkronpy.cluster.node.reachability import PortReport
from dkronpy.core.model.outage import Flapping, NotificationReason, OutageKind
from dkronpy.core.model.records import Drain
from dkronpy.core.model.runs.execution import ExecutionState, Reason
from dkronpy.features.alerts.kinds import ALARMS, NOTIFICATIONS
from dkronpy.features.alerts.messages.faults import UnrepairedEnd, format_alarm_end
from dkronpy.features.alerts.messages.message import Tone, as_text
from dkronpy.features.alerts.model.notification import Alarm, NotificationSubject
from dkronpy.storage.catalog.tables import Versioned
from tests.conftest import seeds
from tests.support.agents.host import health_checks
from tests.support.features.notifying import DAY, DUE, HOUR, MINUTE, NOW, World, failed, notification
from tests.support.features.removable import needs_all_features
from tests.support.mentions import Mentions

GONE: dict[str, Any] = {"problem": OutageKind.FAULT, "node": "n2", "detail": "The node n2 is gone. Check it."}
NEVER_RAN: dict[str, Any] = {"attempt": 0, "node": "", "started": None, "exit_code": None}

# ---- Jobs.


async def test_jobs_that_took_long_or_were_late_have_not_failed() -> None:
    world = World()
    for name in "abc":
        world.job(name)
        await world.ran(name, state=ExecutionState.RUNNING, finished=None)
    about = [
        failed("a", problem=OutageKind.LONG),
        failed("b", problem=OutageKind.LONG),
        failed("c", problem=OutageKind.LATE),
    ]
    assert await world.title(*about) == "2 jobs have been running too long: a, b; c started late on db1"
    await world.ran("d", state=ExecutionState.SUCCESS, exit_code=0)
    world.job("d", expected=MINUTE // 2)
    assert await world.title(failed("d", problem=OutageKind.LONG, ended=NOW)) == (
        "d took too long on db1, but succeeded: 1m, 30s expected"
    )
    assert await world.title(failed("d", problem=OutageKind.LATE, ended=NOW, recovery_due=NOW)) == (
        "d has succeeded after it started late"
    )


async def test_a_reminder_describes_the_run_that_hangs() -> None:
    world = World()
    world.job("x")
    hanging = await world.ran("x", DUE - DAY, state=ExecutionState.RUNNING, finished=None)
    world.mirror.executions["x"] = {hanging.key: Versioned(hanging, 1)}
    await world.ran("x", state=ExecutionState.SKIPPED, reason=Reason.OVERLAP, **NEVER_RAN)
    assert await world.title(failed("x", problem=OutageKind.LONG, run_id=DUE - DAY), reminder=True) == (
        "x has been running too long on db1: 1d so far"
    )


@pytest.mark.parametrize(
    ("occasion", "title"),
    [
        (NotificationReason.NEWS, "x failed, but works again"),
        (NotificationReason.ESCALATED, "x failed, but works again"),
        (NotificationReason.UNSILENCED, "x works again after 48s"),
        (NotificationReason.REMINDER, "x works again after 48s"),
        (NotificationReason.RETURNED, "x works again after 48s"),
    ],
)
async def test_only_those_who_knew_of_a_failure_are_spared_it(occasion: NotificationReason, title: str) -> None:
    world = World()
    about = failed("x", occasion=occasion)
    world.state(about, ended=NOW, recovery_due=NOW)
    assert await world.title(about) == title


async def test_a_job_that_broke_again_while_its_recovery_waited() -> None:
    world = World()
    world.job("x")
    world.state(failed("x", since=NOW + MINUTE))
    about = failed("x", ended=NOW, recovery_due=NOW)
    message = await world.message(about)
    assert (message.title, message.tone) == (Mentions("x … broken again"), Tone.BAD)
    assert (await world.facts(notification(about))).subjects[0].subject.ended, "the first incident is over"


async def test_a_job_that_no_longer_runs_does_not_still_fail() -> None:
    world = World()
    world.job("x", disabled=True)
    said = await world.text(failed("x", count=4), reminder=True)
    assert said.startswith("x failed\n")
    assert "The job is disabled now." in said


async def test_a_message_that_waited_says_nothing_about_a_new_job_with_the_same_name() -> None:
    world = World()
    world.job("x", since=NOW + MINUTE)
    world.state(failed("x", since=NOW + MINUTE), ended=NOW + 2 * MINUTE)
    said = await world.text(failed("x"))
    assert said.startswith("x failed\n")
    assert "The job has been deleted since." in said


async def test_a_job_that_a_standby_copied_during_its_outage_is_still_the_same_job() -> None:
    world = World()
    world.job("x", since=NOW + MINUTE)
    world.state(failed("x"))
    assert "deleted" not in await world.text(failed("x"), reminder=True)


async def test_a_run_whose_retry_found_no_node_has_run() -> None:
    world = World()
    world.job("x")
    await world.ran("x")
    await world.ran("x", attempt=2, state=ExecutionState.MISSED, reason=Reason.NO_TARGET, started=None, exit_code=None)
    assert await world.title(failed("x", node="db1")) == "x could not be retried on db1: db1 was away"


@pytest.mark.parametrize("reminder", [False, True])
async def test_a_lost_run_whose_success_is_reported_later(reminder: bool) -> None:
    world = World()
    world.job("x")
    world.node("db1", alive=True)
    await world.ran("x", state=ExecutionState.SUCCESS, exit_code=0, replaced=(f"lost at {NOW}: out of contact",))
    said = await world.text(failed("x", node="db1"), reminder=reminder, url="")
    assert said.startswith("x was lost on db1, but has since reported success\n")
    assert "until its next success" in said
    assert "run it again" not in said


async def test_the_wait_for_a_retry_is_no_late_start() -> None:
    world = World()
    world.job("x")
    await world.ran("x", started=DUE)
    await world.ran("x", attempt=2, started=DUE + MINUTE)
    assert " late" not in await world.text(failed("x"))


async def test_a_late_run_that_waits_for_its_retry_has_started() -> None:
    world = World()
    world.job("x")
    await world.ran("x")
    await world.ran("x", attempt=2, state=ExecutionState.QUEUED, started=None, finished=None, exit_code=None)
    assert await world.title(failed("x", problem=OutageKind.LATE, node="db1")) == "x was late: db1 was away"


async def test_an_unusual_run_ends_a_failure() -> None:
    world = World()
    world.state(failed("x", problem=OutageKind.UNUSUAL, since=NOW))
    assert await world.title(failed("x")) == "x failed, but works again"
    assert await World().title(failed("x", problem=OutageKind.UNUSUAL, ended=NOW)) == "x succeeded, but looked unusual"


# ---- Nodes and alarms.


@pytest.mark.parametrize("alive", [True, False])
async def test_a_node_behind_closed_ports_is_neither_back_nor_stopped(alive: bool) -> None:
    world = World()
    world.job("a")
    about = [failed(name, problem=OutageKind.MISSED, node="n2") for name in "ab"]
    world.node("n2", alive=alive)
    world.closed_ports["n2"] = PortReport("open TCP port 6868", blocks_runs=True)
    assert await world.title(*about) == "n2 is unreachable: 2 jobs affected"
    said = await world.text(about[0])
    assert "names the closed ports" in said
    assert not re.search("Start n2|is back", said)
    world.closed_ports["n2"] = PortReport("open UDP port 8946")
    assert "closed ports" not in await world.text(about[0])


async def test_what_has_become_of_a_node() -> None:
    world = World()
    world.job("a", executor="docker")
    about = [failed(name, problem=OutageKind.MISSED, node="n2") for name in "ab"]
    world.node("n2", alive=False)
    assert await world.title(*about) == "n2 is away: 2 jobs affected"
    assert "Start n2 again." in await world.text(about[0])
    world.node("n2", alive=True)
    assert await world.title(*about) == "n2 was away, but is back: 2 jobs affected"
    assert re.search(r"n2 is back.*can't wait", await world.text(about[0]))
    world.node("n2", alive=True, dkron_executors="-docker")
    assert "Check that n2" in await world.text(about[0])
    world.mirror.drains["n2"] = Versioned(Drain(NOW), 1)
    assert await world.title(*about) == "n2 is drained: 2 jobs affected"
    said = await world.text(about[0])
    assert said.startswith("a did not run: n2 is drained\n")
    assert "dkron node undrain n2" in said
    world.node("n2", alive=False)
    assert await world.title(*about) == "n2 is drained and away: 2 jobs affected"
    assert await world.text(about[0]) == Mentions("a did not run: n2 is drained … Start n2 again … node undrain n2")


@needs_all_features
async def test_every_alarm_has_words_for_its_end() -> None:
    page = (Path(__file__).parents[5] / "docs/reference/alarms.md").read_text()
    table = page[page.index("| Alarm |") :].partition("\n\n")[0]
    first_column = " ".join(row.split("|")[1] for row in table.splitlines())
    names = [re.sub("[A-Z]+", "n2", name) for name in re.findall(r"`(\S+)`", first_column)]
    assert len(names) > 15
    ends = [failed(name, problem=OutageKind.FAULT, detail="It is broken. Mend it.", ended=NOW) for name in names]
    titles = {await World().title(end) for end in ends}
    assert len(titles) == len(names)
    assert not [title for title in titles if re.search("broken|has ended|{", title)]
    assert await World().title(failed("new/n2", problem=OutageKind.FAULT, ended=NOW)) == "The alarm new/n2 has ended"


@pytest.mark.parametrize(
    ("alarm", "end"),
    [
        *(("node/n2", end) for end in UnrepairedEnd),
        *(("standby/link", end) for end in health_checks()["standby"].other_end_texts),
    ],
)
async def test_an_alarm_that_ends_without_a_repair(alarm: str, end: str) -> None:
    text = format_alarm_end(end, alarm)
    said = await World().text(failed(alarm, **GONE | {"detail": text}, ended=NOW))
    assert said.startswith(f"{text[:-1]}\n\nAlarm: {alarm}\n")


async def test_an_alarm_that_ends_while_its_message_waits() -> None:
    world, about = World(), failed("node/n2", **GONE)
    world.node("n2", alive=False)
    assert await world.title(about) == "The node n2 is gone"
    world.node("n2", alive=True)
    assert await world.title(about) == "n2 was gone, but is back"
    world.mirror.table(ALARMS)["node/n2"] = Versioned(
        Alarm(GONE["detail"], about.outage.since, "s1", "n2", ended=NOW), 1
    )
    assert await world.title(about) == "n2 is back"
    del world.mirror.table(ALARMS)["node/n2"]
    world.mirror.table(NOTIFICATIONS)["1"] = Versioned(notification(failed("node/n2", **GONE, ended=NOW)), 1)
    assert await world.title(about) == "n2 is back"
    world.node("n2", alive=False)
    assert await world.title(about) == Mentions("n2 … away again")


async def test_alarms_among_jobs() -> None:
    world = World()
    world.node("n2", alive=False)
    full = [failed(f"disk/{name}", problem=OutageKind.FAULT, detail=f"{name} is full. Free it.") for name in "abc"]
    away = failed("x", problem=OutageKind.MISSED, node="n2")
    assert await world.title(failed("node/n2", **GONE), full[0], away) == "a is full; n2 is away: x is affected"
    assert await world.title(*full) == "a is full; 2 more alarms"


# ---- Any mixture of these.

RUNS: dict[OutageKind, list[dict[str, Any]]] = {
    OutageKind.FAILED: [{}, {"state": ExecutionState.TIMED_OUT}],
    OutageKind.MISSED: [{"state": ExecutionState.MISSED, "reason": Reason.OUTSIDE_WINDOW, **NEVER_RAN}],
    OutageKind.LATE: [
        {"state": ExecutionState.RUNNING, "finished": None},
        {"state": ExecutionState.QUEUED, "finished": None, **NEVER_RAN},
    ],
    OutageKind.LONG: [{"state": ExecutionState.RUNNING, "finished": None}],
}
"""The last run of an outage that lasts."""


class Story:
    """A notification, and what has happened between its making and its sending."""

    def __init__(self, seed: int) -> None:
        self.chance = chance = random.Random(seed)
        self.world = World()
        self.world.now += chance.choice([0, 6 * HOUR])
        self.node = chance.choice(["away", "back", "drained", "drained and away"])
        self.world.node("n2", alive="away" not in self.node)
        if "drained" in self.node:
            self.world.mirror.drains["n2"] = Versioned(Drain(NOW), 1)
        # In most stories the jobs have much in common, so that they are summed up together.
        self.problems = chance.sample([*RUNS], chance.choice([1, 1, 2, 4]))
        self.shares = [chance.choice([0, 0, 0.5, 1]) for _ in range(3)]
        self.troubled: list[bool] = []
        """For each job, whether it is in trouble when the message is sent."""

    async def subject(self, name: str) -> NotificationSubject:
        chance, world = self.chance, self.world
        problem = chance.choice(self.problems)
        was_over, is_over, flaps = (chance.random() < share for share in self.shares)
        subject = failed(
            name,
            problem=problem,
            count=chance.choice([1, 2]),
            node=chance.choice(["", "n2"]) if problem in (OutageKind.MISSED, OutageKind.LATE) else "",
            ended=NOW if was_over else 0,
            recovery_due=chance.choice([0, NOW]) if was_over else 0,
            occasion=chance.choice([one for one in NotificationReason if one is not NotificationReason.CLOSED]),
            urgent=chance.random() < 0.2,
            flapping=Flapping(NOW - DAY, 3, 3, 12, problem=problem) if flaps else None,
        )
        world.job(name, expected=MINUTE // 2)
        slow = problem in (OutageKind.LATE, OutageKind.LONG) and (was_over or is_over)
        await world.ran(
            name, **{"state": ExecutionState.SUCCESS, "exit_code": 0} if slow else chance.choice(RUNS[problem])
        )
        again = was_over and not is_over
        world.state(
            subject, subject.flapping, ended=NOW if is_over else 0, since=NOW if again else subject.outage.since
        )
        self.troubled.append(flaps or not is_over)
        return subject


@pytest.mark.parametrize("seed", seeds(2, full=20))
async def test_no_message_says_what_does_not_hold(seed: int) -> None:
    for number in range(150):
        story = Story(seed * 1000 + number)
        about = [await story.subject(name) for name in ("aa", "bb", "cc", "dd")[: story.chance.choice([1, 1, 2, 4])]]
        message = await story.world.message(*about, digest=story.chance.random() < 0.2)
        text = as_text(message)
        body = text.removesuffix("\n".join(message.notes) + "\n")
        problems = {subject.outage.problem for subject in about}
        untrue = {
            r"(?i)\bfail(ed|s|ing)\b(?! or were missed)": OutageKind.FAILED not in problems,
            r"n2 is away|Start n2": "away" not in story.node,
            r"is back": story.node != "back",
            r"drained": "drained" not in story.node,
            r"(?i)still|urgent|acknowledge|has not|so far|fix the|waits? for": not any(story.troubled),
            r"works? again|succeeded|have to do anything": all(story.troubled),
            r"\b1 (more )?(jobs|runs|days)|\b([2-9]|\d\d) (job|run|day)\b|\b1 job (fail|work|are|have)\b": True,
            r" {2}\w+ {2}|\.\.| [,.:;]|\(\)|\bon( and|:|,|$)|None": True,
        }
        said = [match[0] for words, applies in untrue.items() if applies and (match := re.search(words, body))]
        assert not said, text
        assert (message.tone is Tone.BAD) == any(story.troubled), text
        assert story.node != "back" or "Until n2" not in text


async def test_the_ends_of_many_deleted_alarms_are_found_in_one_pass(monkeypatch) -> None:
    world, names = World(), [f"node/n{number}" for number in range(20)]
    ends = [failed(name, **GONE, ended=NOW - number) for number, name in enumerate(names)]
    world.mirror.table(NOTIFICATIONS)["1"] = Versioned(notification(*ends), 1)
    monkeypatch.setattr(world.mirror, "table", Mock(wraps=world.mirror.table))
    facts = await world.facts(notification(*(failed(name, **GONE) for name in names)))
    assert [one.subject for one in facts.subjects] == ends
    assert world.mirror.table.call_args_list.count(call(NOTIFICATIONS)) == 1
