"""A pair of clusters that switch, compared with one cluster that never does."""

import asyncio
import functools
import time
from collections.abc import Awaitable, Callable, Collection
from typing import Any

import msgspec
import pytest

from dkronpy.agent.features import FEATURE_KINDS
from dkronpy.core.model.auth.credentials import TokenRecord
from dkronpy.core.model.auth.roles import Role, RoleLevel
from dkronpy.core.model.dependency import Dependency, Parent
from dkronpy.core.model.job import Job, RetryPolicy
from dkronpy.core.model.job_state import JobState, JobStatus
from dkronpy.core.model.outage import NotifySettings
from dkronpy.core.model.records import Backfill, BackfillPolicy, TriggerRecord
from dkronpy.core.planner.starting.backfills import backfill_progress
from dkronpy.core.values.times import format_rfc3339
from dkronpy.core.values.units import DAY, MINUTE, SECOND
from dkronpy.features.alerts.kinds import CHANNELS, SILENCES
from dkronpy.features.alerts.model.notification import Alarm
from dkronpy.features.alerts.model.silence import AcknowledgeSpec, SilenceSpec
from dkronpy.features.standby.kinds import DELETIONS
from dkronpy.features.standby.model import with_replicated_fields
from dkronpy.features.standby.store import pairing_of, replicated_kinds, replicated_records
from dkronpy.storage.catalog.keys import Keys
from dkronpy.storage.catalog.kinds import OnStandby
from tests.conftest import sample
from tests.simulation.features.test_on_call import words
from tests.simulation.regions import Outside, Region, pair, region
from tests.support.features.removable import needs_all_features
from tests.support.virtual_time import on_virtual_clocks

BEGIN = 1_800_001_020 * SECOND
"""A whole minute, soon after the virtual clock starts."""
MINUTES = 16
VARYING = frozenset({"sealed", "latency", "recent", "detail", "streak", "failed"})
"""Fields that are random, hold fractions of a second, or are brought up to date by every new leader."""
OPS = {"mail": {"to": ["ops@example.com"]}, "default": True, "limit": 100}


async def reach(minute: int, second: int) -> None:
    await asyncio.sleep((BEGIN + minute * MINUTE + second * SECOND - time.time_ns()) / SECOND)


async def add(at: Region, name: str, schedule: str = "@manually", **fields: Any) -> None:
    await at.catalog.jobs.put(Job(name, schedule=schedule, executor="shell", **fields), by="ann")


async def run(at: Region, *names: str) -> None:
    for name in names:
        await at.catalog.requests.trigger(name, lambda _, now: TriggerRecord(now, by="ann"))


def told(outside: Outside) -> list[str]:
    return [words(subject) for message in outside.messages for subject in message.subjects]


# ---- The same story with and without switches.


async def act(at: Region, minute: int) -> None:
    """Do what people do in this minute, in the cluster that schedules."""
    catalog, outside = at.catalog, at.outside
    match minute:
        case 0:
            outside.failing = {"mended", "broken", "taken", "deleted", "disabled", "silenced", "slow-bad", "cleared"}
            outside.takes = {"slow-bad": 150, "slow-good": 150, "left": 150, "once": 150, "past": 70, "stuck": 400}
            for name in ("ops", "old"):
                await at.channels.put(name, OPS | {"default": name == "ops"}, by="ann")
            await catalog.secrets.put("old", "swordfish", None, by="ann")
            for name in ("old", "red"):
                await catalog.roles.put(Role(name, RoleLevel.VIEWER, jobs=(f"{name}-*",)), by="ann")
            await at.views.put("old view", "#/jobs", by="ann")
            await catalog.groups.define("old", 2, "", by="ann")
            for name in ("mended", "taken", "deleted", "disabled", "silenced", "red-flaps"):
                await add(at, name, "0 * * * * *")
            await add(at, "broken", "0 * * * * *", notify=NotifySettings(every=5 * MINUTE + 30 * SECOND))
            for name in ("slow-bad", "slow-good", "left", "right", "brief", "past", "cleared"):
                await add(at, name)
            await add(at, "stuck", expected=100 * SECOND)
            await add(at, "once", ephemeral=True)
            await add(at, "child", "", parent_job="left")
            await add(at, "both", "", depends_on=Dependency((Parent("left"), Parent("right"))))
            await at.silences.create(SilenceSpec(("silenced",), duration=7 * MINUTE), by="ann")
        case 1:
            await run(at, "cleared")
            outside.failing ^= {"red-flaps"}
        case 2:
            await at.silences.acknowledge("taken", AcknowledgeSpec(), by="bob")
            await run(at, "slow-bad", "slow-good", "left", "once", "stuck")
            outside.failing |= {"brief"}
            await run(at, "brief")
            await asyncio.sleep(2)
            outside.failing -= {"brief"}
            await run(at, "brief")
            wanted = Backfill(time.time_ns(), "ann", 0, 9, BackfillPolicy.ALL, 1, (1, 2, 3, 4, 5))
            await catalog.backfills.put(wanted, at.mirror.jobs["past"], None, {})
        case 3 | 5 | 7 | 9 | 11:
            outside.failing ^= {"red-flaps"}
        case 4:
            outside.failing -= {"mended"}
            await run(at, "right")
            await catalog.jobs.delete("deleted", by="ann")
            await catalog.jobs.change("disabled", lambda job: msgspec.structs.replace(job, disabled=True), by="ann")
            await catalog.requests.clear("cleared", by="ann")
        case 6:
            await at.channels.delete("old", by="ann")
            await catalog.secrets.delete("old", by="ann", can_see=lambda _: True)
            await catalog.roles.delete("old", by="ann")
            await at.views.delete("old view", by="ann")
            await catalog.groups.undefine("old", by="ann")
            await catalog.secrets.put("new", "marlin", None, by="ann")
            await at.views.put("new view", "#/nodes", by="ann")
        case 8:
            outside.failing -= {"slow-bad"}
            await run(at, "slow-bad")
            await add(at, "deleted", "0 * * * * *")
        case 12:
            await catalog.controls.pause(reason="works", by="ann")
        case 13:
            await catalog.controls.unpause(by="ann")


def plain(value: Any) -> Any:
    """Return a record without what a switch may shift by a second or two: times are cut to their minute."""
    if isinstance(value, dict):
        return {key: plain(one) for key, one in value.items() if key not in VARYING}
    if isinstance(value, (list, tuple)):
        return [plain(one) for one in value]
    if isinstance(value, str) and value[:19].isdecimal():  # the id of an execution
        return plain(int(value.partition("-")[0]))
    if isinstance(value, int) and value > 10_000 * DAY:
        return f"minute {(value - BEGIN + SECOND) // MINUTE}"
    return round(value / SECOND) if isinstance(value, int) and value > SECOND // 2 else value


def content(at: Region) -> dict[str, Any]:
    """Return the records that the two clusters of a pair share."""
    keys, records = at.keys, {}
    for kind, id, stored in replicated_records(at.mirror):
        value = stored.value
        if kind is keys.state:
            assert value.leftovers is None, id
            if id not in at.mirror.jobs:
                continue
            heard = () if value.told is None else value.told.after.heard
            records[f"heard/{id}"] = [(one.receiver, one.owed, one.by) for one in heard]
            value = with_replicated_fields(JobState(), msgspec.structs.replace(value, absorbed=None, told=None))
        elif kind.life_cycle.standby is OnStandby.TWO_WAY:
            value = msgspec.structs.replace(value, by="")
        if kind is not keys.of(DELETIONS):
            records[f"{kind.name}/{value.job if kind is keys.of(SILENCES) else id}"] = plain(msgspec.to_builtins(value))
    return records


def effects(outside: Outside) -> dict[str, Any]:
    """Return in which minutes each job has run, and what people were told of it."""
    found: dict[str, list[Any]] = {}
    for job, at in outside.starts:
        found.setdefault(f"runs/{job}", []).append(plain(at))
    for message in outside.messages:
        for subject in message.subjects:
            found.setdefault(f"told/{subject.name}", []).append((message.channel, subject.team, words(subject)))
    return found


async def story(first: Region, after_minute: Callable[[int], Awaitable[Region]]) -> None:
    at = first
    for minute in range(MINUTES):
        await reach(minute, 10)
        await act(at, minute)
        await reach(minute, 30)
        at = await after_minute(minute)
    await reach(MINUTES, 55)


@functools.cache
def without_switches() -> dict[str, Any]:
    found: dict[str, Any] = {}

    @on_virtual_clocks
    async def play() -> None:
        async with region(Outside()) as alone:
            alone.start()
            await story(alone, lambda _: asyncio.sleep(0, alone))
            found.update(content(alone), **effects(alone.outside))

    play()
    return found


def with_switches(minutes: Collection[int]) -> list[dict[str, Any]]:
    found: list[dict[str, Any]] = []

    @on_virtual_clocks
    async def play() -> None:
        async with pair(Outside()) as regions:
            roles = list(regions)

            async def switch(minute: int) -> Region:
                if minute in minutes:
                    roles.reverse()
                    await roles[0].promote()
                return roles[0]

            await story(roles[0], switch)
            found.extend(content(one) | effects(one.outside) for one in regions)

    play()
    return found


def flat(value: Any, path: str = "") -> dict[str, Any]:
    """Return the values in nested objects by their paths, so that a difference is easy to see."""
    if not isinstance(value, dict):
        return {path: value}
    return {name: leaf for key, one in value.items() for name, leaf in flat(one, f"{path}.{key}").items()}


@pytest.mark.slow
def test_the_story_has_what_a_switch_could_lose() -> None:
    found = without_switches()
    said = {key[5:]: [text.partition(" ")[2] for *_, text in told] for key, told in found.items() if key[:5] == "told/"}
    assert said["mended"] == said["slow-bad"] == said["stuck"] == ["fails", "works"]
    assert (said["brief"], said["taken"]) == (["failed and works"], ["fails"])
    assert said["broken"][:2] == ["fails", "reminder"]
    assert (said["red-flaps"], found["states/red-flaps"]["flapping"]["outages"]) == (["fails", "works", "fails"], 3)
    assert (found["silences/taken"]["by"], found["told/red-flaps"][0][1]) == ("bob", "red")
    assert [len(found[f"runs/{job}"]) for job in ("child", "both", "past", "once")] == [1, 1, 5, 1]
    assert "jobs/once" not in found


SWITCHES = [[2, 9], range(MINUTES), *([first, back] for first in range(12) for back in (first + 1, first + 3))]


@pytest.mark.slow
@pytest.mark.parametrize("minutes", sample(SWITCHES, *SWITCHES[:2]), ids=str)
def test_after_switches_both_clusters_equal_one_that_never_switched(minutes: Collection[int]) -> None:
    expected = without_switches()
    for found in with_switches(minutes):
        assert flat(found) == flat(expected)


@needs_all_features
def test_each_kind_of_record_is_copied_or_known_to_stay() -> None:
    """Whoever adds a kind has to decide this, and to name it in docs/reference/standby.md."""
    keys = Keys("dkron", FEATURE_KINDS)
    of_runs = "runs answers kills tombstones trash oldedits clears hostreports imported receipts comparisons"
    of_nodes = (
        "drains limits roster absences executors growth sources files takeover alarms leader lease cursor standby"
    )
    of_runs += " runparts formersteps"
    of_people = "home authority enrolments tokens sessions people notifications activity edits"
    assert keys.kinds.keys() - replicated_kinds(keys) == {*f"{of_runs} {of_nodes} {of_people}".split()}


@on_virtual_clocks
async def test_a_one_time_job_from_just_before_a_switch_is_no_unseen_change() -> None:
    async with pair(outside := Outside()) as (east, west):
        await reach(0, 10)
        await asyncio.sleep(0.5)
        await add(east, "once", "20 * * * * *", ephemeral=True)
        west.reachable = False  # With many jobs, the first copy in the other direction takes as long.
        await west.promote()
        await reach(0, 30)
        west.reachable = True
        await reach(0, 40)
        assert [job for job, _ in outside.starts] == ["once"]
        assert ([*east.mirror.jobs], pairing_of(east.mirror).value.missing) == ([], ())


@on_virtual_clocks
async def test_a_failed_sync_does_not_repeat_the_full_copy() -> None:
    async with pair(Outside()) as (east, west):
        await add(east, "old")
        await asyncio.sleep(5)
        east.reachable = False
        await add(east, "new")
        await asyncio.sleep(5)
        east.sent.clear()
        east.reachable = True
        await asyncio.sleep(5)
        assert (sorted(east.sent), [*west.mirror.jobs]) == (["jobs/new", "states/new"], ["old", "new"])


# ---- Switches that nobody has planned.


def state(at: Region, job: str) -> JobState:
    return at.mirror.states[job].value


@pytest.mark.slow
@on_virtual_clocks
async def test_a_takeover_knows_what_is_broken_who_has_it_and_who_was_not_told_yet() -> None:
    async with pair(outside := Outside({"taken", "brief"})) as (east, west):
        await east.channels.put("ops", OPS, by="ann")
        for name in outside.failing:
            await add(east, name)
        await run(east, "taken")
        await asyncio.sleep(60)
        id, _ = await east.silences.acknowledge("taken", AcknowledgeSpec(), by="bob")
        await asyncio.sleep(2)
        for _ in range(2):
            await run(east, "brief")
            await asyncio.sleep(3)
            outside.failing.clear()
        await east.kill()
        await west.alarms.raise_alarm("standby/link", Alarm("It does not answer.", time.time_ns(), "s1"))
        await asyncio.sleep(120)
        assert told(outside) == ["taken fails", "standby/link fails"]

        await west.promote()
        await asyncio.sleep(60)
        assert told(outside)[2:] == ["brief failed and works"]
        assert (west.mirror.outages, west.mirror.table(SILENCES)[id].value.by) == ({"taken"}, "bob")
        await run(west, "taken")
        await asyncio.sleep(60)
        east.start()
        await asyncio.sleep(60)
        await east.promote()
        await asyncio.sleep(60)
        assert told(outside)[3:] == ["taken works"]
        for one in (east, west):
            assert (state(one, "taken").status, one.mirror.outages, one.mirror.table(SILENCES)) == (
                "success",
                set(),
                {},
            )


@pytest.mark.slow
@pytest.mark.parametrize("absorbed", [False, True])
@on_virtual_clocks
async def test_a_run_that_ends_in_a_standby_counts_once_if_the_other_cluster_dies(absorbed: bool) -> None:
    async with pair(outside := Outside({"slow"}, {"slow": 30})) as (east, west):
        await east.channels.put("ops", OPS, by="ann")
        await add(east, "slow")
        await run(east, "slow")
        await asyncio.sleep(5)
        await west.promote()
        await asyncio.sleep(5)
        east.reachable, west.reachable = absorbed, False
        await asyncio.sleep(30)
        assert (state(east, "slow").error_count, state(west, "slow").error_count) == (0, absorbed)
        await west.kill()
        await east.promote()
        await asyncio.sleep(60)
        west.reachable = east.reachable = True
        west.start()
        await asyncio.sleep(60)
        assert told(outside) == ["slow fails"]
        for one in (east, west):
            assert (state(one, "slow").status, state(one, "slow").error_count) == (JobStatus.FAILED, 1)


@on_virtual_clocks
async def test_a_backfill_goes_on_without_the_cluster_that_has_its_last_run() -> None:
    async with pair(outside := Outside(takes={"past": 20})) as (east, west):
        await add(east, "past")
        wanted = Backfill(time.time_ns(), "ann", 0, 9, BackfillPolicy.ALL, 1, (1, 2, 3))
        await east.catalog.backfills.put(wanted, east.mirror.jobs["past"], None, {})
        await asyncio.sleep(5)
        await west.promote()
        await asyncio.sleep(10)
        assert len(outside.starts) == 1
        await east.kill()
        await asyncio.sleep(60)
        assert len(outside.starts) == 3


# ---- What people do on the standby.


@on_virtual_clocks
async def test_a_backfill_that_is_cancelled_on_the_standby_stops_in_the_other_cluster() -> None:
    async with pair(outside := Outside(takes={"past": 20})) as (east, west):
        await add(east, "past")
        wanted = Backfill(time.time_ns(), "ann", 0, 9, BackfillPolicy.ALL, 1, (1, 2, 3))
        await east.catalog.backfills.put(wanted, east.mirror.jobs["past"], None, {})
        await asyncio.sleep(5)
        await west.promote()
        await east.catalog.backfills.cancel("past", by="bob")
        await asyncio.sleep(90)
        assert len(outside.starts) == 1
        for one in (east, west):
            assert one.mirror.backfills["past"].value.cancelled_by == "bob"
            assert backfill_progress(wanted, state(one, "past")).ended


@pytest.mark.parametrize("after_switch", [False, True])
@on_virtual_clocks
async def test_what_is_deleted_on_the_standby_is_gone_after_a_switch_and_back(after_switch: bool) -> None:
    """After a switch, the standby has the originals and not the copies."""
    async with pair(Outside()) as (first, second):
        await first.channels.put("ops", OPS, by="ann")
        await first.catalog.secrets.put("db", "swordfish", None, by="ann")
        await asyncio.sleep(5)
        if after_switch:
            await second.promote()
            first, second = second, first
        await second.channels.delete("ops", by="ann")
        await second.catalog.secrets.delete("db", by="ann", can_see=lambda _: True)
        await asyncio.sleep(5)
        assert ([*first.mirror.table(CHANNELS)], [*first.mirror.secrets]) == (["ops"], ["db"])
        for one in (second, first):
            await one.promote()
            await asyncio.sleep(5)
        for one in (first, second):
            assert (one.mirror.table(CHANNELS), one.mirror.secrets, pairing_of(one.mirror).value.missing) == (
                {},
                {},
                (),
            )


@pytest.mark.slow
@pytest.mark.parametrize("switches_first", [False, True])
@on_virtual_clocks
async def test_a_retry_on_the_standby_keeps_its_work_after_a_follow_up(switches_first: bool) -> None:
    async def save(at: Region, command: str, minute: int) -> None:
        schedule = f"@at {format_rfc3339(BEGIN + minute * MINUTE)}"
        retry = RetryPolicy(initial=3 * MINUTE, maximum=3 * MINUTE)
        await add(at, "call", schedule, executor_config={"command": command}, retries=1, retry=retry)

    async with pair(outside := Outside(failing={"call"})) as (east, west):
        await reach(0, 10)
        await save(east, "first", 1)
        await reach(1, 10)
        outside.failing.clear()
        if switches_first:
            await west.promote()
            await save(west, "second", 2)
        else:
            await save(east, "second", 2)
            await reach(1, 20)
            await west.promote()
        await reach(5, 0)
        assert outside.commands == ["first", "second", "first"]
        assert [one.mirror.states["call"].value.earlier_work for one in (east, west)] == [(), ()]


@on_virtual_clocks
async def test_a_revocation_also_shuts_the_machine_out_of_the_standby() -> None:
    async with pair(Outside()) as (active, standby):
        token = TokenRecord("", (), 0, "ann", node="shop")
        for one in (active, standby):
            await one.catalog.enrolments.enrol("shop", "aa", "token", token, {}, None)
        await asyncio.sleep(5)
        assert standby.catalog.enrolments.find("shop") is not None
        await active.catalog.enrolments.revoke("shop", by="ann")
        await asyncio.sleep(5)
        assert standby.catalog.enrolments.find("shop") is None
