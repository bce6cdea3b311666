"""One cluster's API, and the copy that another one makes of it."""

import asyncio
import hashlib
import time
from collections.abc import AsyncGenerator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import msgspec
import pytest
from aiohttp.test_utils import TestClient, TestServer

from dkronpy.client.short_form import Part, expand_in_file
from dkronpy.cluster.config import FileToken, TokenScope
from dkronpy.core.model.auth.roles import Role, RoleLevel
from dkronpy.core.model.chain_version import find_unfinished_steps
from dkronpy.core.model.job import Job
from dkronpy.core.model.job_state import JobState
from dkronpy.core.model.records import Backfill, BackfillPolicy
from dkronpy.core.planner.state.rename import Rename, RenameStage
from dkronpy.core.values.units import DAY, SECOND
from dkronpy.features.dashboard.kinds import VIEWS
from dkronpy.features.standby.copier import RecordCopier
from dkronpy.features.standby.kinds import DELETIONS, PAIRING
from dkronpy.features.standby.model import (
    MAX_UNSEEN_JOBS,
    STANDBY_AUTHOR,
    Pairing,
    PairingStatus,
    SyncRequest,
    SyncResponse,
)
from dkronpy.features.standby.peer_client import PeerClusterClient
from dkronpy.features.standby.rules import CopyResult, SyncFailure, apply_response
from dkronpy.features.standby.store import pairing_of
from dkronpy.storage.catalog.chains import descendants
from dkronpy.storage.catalog.keys import encode
from dkronpy.storage.catalog.writers.secrets import SecretCipher
from dkronpy.storage.store.contract import Delete, Put
from tests.integration.api.conftest import job
from tests.support.agents.api_node import ApiNode, api_node
from tests.support.mentions import Mentions
from tests.support.processes import free_port

STANCE = PairingStatus("west", "", schedules=False, turn=0, copied=0)
KEY, OTHER_KEY = b"k" * 16, b"o" * 16


@dataclass
class Regions:
    east: ApiNode
    api: TestClient[Any, Any]
    west: ApiNode
    partner: PeerClusterClient
    copier: RecordCopier

    async def send(self, method: str, path: str, body: object = None) -> None:
        async with self.api.request(method, path, json=body) as response:
            text = await response.text()  # An apply answers while it writes.
            assert response.ok, text

    async def bulletin(self) -> SyncResponse:
        bulletin = await self.partner.exchange(self.copier.next_request(STANCE))
        assert isinstance(bulletin, SyncResponse), bulletin
        return bulletin

    async def try_copy(self, *unseen: str) -> CopyResult | None:
        mine = pairing_of(self.west.mirror)
        assert mine is not None
        mine = msgspec.structs.replace(mine, value=msgspec.structs.replace(mine.value, unseen=unseen))
        return await self.copier.copy(await self.bulletin(), mine)

    async def copy(self, *unseen: str) -> CopyResult:
        copied = await self.try_copy(*unseen)
        assert copied is not None
        return copied

    async def copy_renames(self, *unseen: str) -> CopyResult:
        """Copy until there is a result, while the standby's leader works and its time passes."""
        async with asyncio.timeout(30):
            while (copied := await self.try_copy(*unseen)) is None:
                self.west.now = self.west.catalog.now() + SECOND
        return copied

    async def share(self, *jobs: object) -> None:
        for one in jobs:
            await self.send("POST", "/v1/jobs", one)
        await self.copy()

    async def rename_onto_deleted(self, old: str, new: str) -> None:
        await self.send("DELETE", f"/v1/jobs/{new}")
        await self.east.write(Delete(self.east.keys.state(new)))  # as the leader does once the history is purged
        await self.send("POST", f"/v1/jobs/{old}/rename", {"name": new})


@pytest.fixture
async def regions(tmp_path: Path) -> AsyncGenerator[Regions]:
    async with (
        api_node(tmp_path, standby_of=["http://west.example"]) as east,
        api_node(tmp_path) as west,
        TestClient(TestServer(east.app)) as api,
    ):
        east.store_keys, west.store_keys = [KEY], [KEY]
        await east.pairings.create(standby=False)
        await west.pairings.create(standby=True)
        sealing = SecretCipher(lambda: west.store_keys)
        copier = RecordCopier(west.store, west.mirror, west.catalog.now, sealing)
        partner = PeerClusterClient([f"http://127.0.0.1:{free_port()}", str(api.make_url(""))], "")
        yield Regions(east, api, west, partner, copier)
        await partner.close()


def records(node: ApiNode, kind: str) -> dict[Any, Any]:
    return {id: record.value for id, record in node.mirror.table(node.keys.kinds[kind]).items()}


async def test_the_copy_has_what_jobs_need_and_follows_deletions(regions: Regions) -> None:
    east, west = regions.east, regions.west
    for method, path, body in (
        ("PUT", "/v1/calendars/off", {"days": ["12-24"]}),
        ("PUT", "/v1/groups/a%20b", {"max": 2}),
        ("PUT", "/v1/settings", {"env": {"A": "b"}}),
        ("POST", "/v1/jobs", job("z", calendars=["off"])),
        ("POST", "/v1/jobs", job("a", parent_job="z")),
        ("POST", "/v1/jobs", {"name": "far", "executor": "external", "schedule": "@daily"}),
        ("GET", "/v1/jobs/far/ping", None),
        ("POST", "/v1/jobs/z/links", {}),
        ("POST", "/v1/silences", {"jobs": ["z"]}),
        ("POST", "/v1/jobs/z/run", {"at": "2040-01-01T00:00:00Z"}),
        ("POST", "/v1/pause", {}),
    ):
        await regions.send(method, path, body)
    await east.state("z", success_count=3, adopted=1)
    assert await regions.copy() == CopyResult()
    kinds = "jobs", "calendars", "groups", "settings", "pings", "links", "linkkey", "triggers", "pause", "silences"
    for kind in kinds:
        assert records(west, kind) == records(east, kind) != {}, kind
    assert regions.copier.states == {"z": JobState(success_count=3)}

    await regions.send("POST", "/v1/jobs/z/run")
    assert (await regions.bulletin()).records == {}, "neither what is unchanged, nor a run for now"
    for path in ("/v1/jobs/a", "/v1/jobs/z", "/v1/groups/a%20b"):
        await regions.send("DELETE", path)
    await regions.copy()
    assert ([*west.mirror.jobs], records(west, "groups"), records(west, "silences")) == (["far"], {}, {})

    await regions.send("POST", "/v1/jobs", job("z"))
    await regions.copy()
    assert [edit.job is None for edit in await west.catalog.jobs.list_edits("z")] == [False, True, False]


async def test_a_large_copy_comes_in_pages_and_a_deletion_does_not_repeat_it(
    regions: Regions, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("dkronpy.features.standby.copier.RECORDS_PER_PAGE", 2)
    mine, sent = pairing_of(regions.west.mirror), []
    assert mine is not None
    for name in "abcde":
        await regions.send("POST", "/v1/jobs", job(name))
    while not sent or await regions.copier.copy(sent[-1], mine) is None:
        sent.append(await regions.bulletin())
        if len(sent) == 1:
            await regions.send("DELETE", "/v1/jobs/a")
    assert [[*one.records] for one in sent] == [["jobs/a", "jobs/b"], ["jobs/c", "jobs/d"], ["jobs/e", "states/a"]]
    assert [*regions.west.mirror.jobs] == [*"bcde"]


async def test_a_whole_copy_finds_deletions_if_the_other_cluster_lists_none(regions: Regions) -> None:
    mine = pairing_of(regions.west.mirror)
    assert mine is not None
    await regions.send("PUT", "/v1/groups/a", {"max": 2})
    await regions.copy()
    await regions.send("DELETE", "/v1/groups/a")
    for _ in range(2):
        copied = await regions.copier.copy(msgspec.structs.replace(await regions.bulletin(), deleted=()), mine)
    assert (copied, records(regions.west, "groups")) == (CopyResult(), {})


async def test_deleted_jobs_share_a_commit(regions: Regions) -> None:
    await regions.share(*map(job, "abcd"))
    for name in "abcd":
        await regions.send("DELETE", f"/v1/jobs/{name}")
    before = regions.west.mirror.revision
    await regions.copy()
    assert ([*regions.west.mirror.jobs], regions.west.mirror.revision) == ([], before + 1)
    assert (await regions.west.catalog.jobs.list_edits("a"))[-1].by == STANDBY_AUTHOR


async def test_the_copy_has_the_time_zone_whatever_its_own_host_has(regions: Regions) -> None:
    await regions.east.catalog.zones.initialize("Asia/Tokyo", server="n1")
    await regions.west.catalog.zones.initialize("Europe/Berlin", server="n1")
    assert await regions.copy() == CopyResult()
    zone = regions.west.mirror.zone
    assert zone is not None
    assert (zone.name, zone.follows) == ("Asia/Tokyo", "")


async def test_secrets_are_copied_only_if_a_key_opens_them(regions: Regions) -> None:
    west = regions.west
    west.store_keys = [OTHER_KEY]
    for name in ("db", "mail"):
        await regions.send("PUT", f"/v1/secrets/{name}", {"value": "swordfish"})
    await regions.send("PUT", "/v1/channels/ops", {"webhook": "https://hooks.example/hidden"})
    sent = str((await regions.bulletin()).records)
    assert "swordfish" not in sent
    assert "hidden" not in sent
    (missing,) = (await regions.copy()).missing
    assert "channels/ops, secrets/db, secrets/mail:" in missing

    await west.catalog.secrets.put("db", "own", None, by="ann")
    west.store_keys = [OTHER_KEY, KEY]
    assert await regions.copy() == CopyResult()
    assert [west.catalog.secrets.read_value(name) for name in ("db", "mail")] == ["own", "swordfish"]
    assert "hidden" in str(west.channels.decrypt_channel("ops"))

    for name in ("db", "mail"):
        await regions.send("DELETE", f"/v1/secrets/{name}")
    await regions.copy()
    assert [*west.mirror.secrets] == []


async def test_what_was_made_here_is_deleted_only_if_the_other_cluster_has_deleted_it(regions: Regions) -> None:
    west = regions.west
    for name in ("deleted", "renewed", "own"):
        await west.catalog.secrets.put(name, "older", None, by="ann")
    for name in ("deleted", "renewed"):
        await regions.send("PUT", f"/v1/secrets/{name}", {"value": "swordfish"})
        await regions.send("DELETE", f"/v1/secrets/{name}")
    await west.catalog.secrets.put("renewed", "newer", None, by="ann")
    assert await regions.copy() == CopyResult()
    assert west.mirror.secrets.keys() == {"renewed", "own"}


async def test_old_marks_of_deletions_are_removed(regions: Regions) -> None:
    east = regions.east
    for days, name in ((0, "a"), (10, "b"), (91, "c")):
        east.now = time.time_ns() + days * DAY
        await east.views.put(name, "#/jobs", by="ann")
        await east.views.delete(name, by="ann")
    assert records(east, "deletions").keys() == {"views/b", "views/c"}


async def test_what_is_deleted_on_a_standby_stays_deleted_until_the_other_cluster_changes_it(regions: Regions) -> None:
    west = regions.west
    await regions.send("PUT", "/v1/secrets/db", {"value": "swordfish"})
    await regions.east.catalog.roles.put(Role("team", RoleLevel.VIEWER), by="ann")
    await regions.copy()
    async with TestClient(TestServer(west.app)) as api:
        for path in ("/v1/secrets/db", "/v1/roles/team"):
            assert (await api.delete(path)).ok
    for after in (regions.copier.revision, 0):
        regions.copier.revision = after
        (missing,) = (await regions.copy()).missing
        assert missing == Mentions("secrets/db … deleted")
        assert (west.mirror.secrets, west.mirror.roles) == ({}, {})
    await regions.send("PUT", "/v1/secrets/db", {"value": "marlin"})
    assert await regions.copy() == CopyResult()
    assert west.catalog.secrets.read_value("db") == "marlin"


async def test_a_deletion_is_forgotten_if_the_other_cluster_is_restored(regions: Regions) -> None:
    east = regions.east
    _, view = await east.views.put("a", "#/jobs", by="ann")
    await east.views.delete("a", by="ann")
    await regions.copy()
    await east.write(Delete(east.keys.of(DELETIONS)("views/a")), Put(east.keys.of(VIEWS)("a"), encode(view)))
    regions.copier.revision = 0
    await regions.copy()
    assert ([*regions.west.mirror.table(VIEWS)], records(regions.west, "deletions")) == (["a"], {})


async def test_a_backfill_can_be_cancelled_on_a_standby(regions: Regions) -> None:
    east, west = regions.east, regions.west
    await regions.send("POST", "/v1/jobs", job("a"))
    backfill = Backfill(east.mirror.jobs["a"].value.created, "ann", 0, 3, BackfillPolicy.ALL, 1, (1, 2))
    await east.write(Put(east.keys.backfill("a"), encode(backfill)))
    await regions.copy()
    async with TestClient(TestServer(west.app)) as api:
        assert (await (await api.delete("/v1/jobs/a/backfill")).json())["state"] == "cancelling"
    regions.copier.revision = 0
    await regions.copy()
    assert west.mirror.backfills["a"].value.cancelled


async def test_changes_that_the_other_cluster_has_never_seen_are_kept(regions: Regions) -> None:
    west = regions.west
    await regions.send("POST", "/v1/jobs", job("changed"))
    for name in ("changed", "new", "stale"):
        await west.catalog.jobs.put(Job(name, owner="ann"), by="ann")
    copied = await regions.copy("changed", "new")
    assert {name: one.owner for name, one in records(west, "jobs").items()} == {"changed": "ann", "new": "ann"}
    assert "jobs/changed, jobs/new:" in copied.missing[0]

    await regions.send("PATCH", "/v1/jobs/changed", {"owner": "bob"})
    assert (await regions.copy(*copied.unseen)).unseen == ("new",)
    assert west.mirror.jobs["changed"].value.owner == "bob"


async def test_unseen_jobs_are_kept_although_the_pairing_cannot_list_them_all(regions: Regions) -> None:
    west = regions.west
    await west.catalog.jobs.put(Job("stale"), by="ann")
    await west.write(Put(west.keys.of(PAIRING)(), encode(Pairing("west"))))
    claim = PairingStatus("east", "west", schedules=True, turn=1, copied=west.catalog.now())
    names = {f"call-{number}" for number in range(MAX_UNSEEN_JOBS + 2)}
    await asyncio.gather(*(west.catalog.jobs.put(Job(name), by="ann") for name in names))
    await west.pairings.step_down_if_needed(claim)

    async def sync() -> Pairing:
        pairing, response = pairing_of(west.mirror), await regions.bulletin()
        copied = await regions.copier.copy(response, pairing)
        await west.pairings.replace(pairing, apply_response(pairing.value, response, copied, west.catalog.now()))
        return pairing_of(west.mirror).value

    await regions.send("POST", "/v1/jobs", job("copied"))
    await sync()
    assert west.mirror.jobs.keys() == {*names, "copied"}
    await regions.send("DELETE", "/v1/jobs/copied")
    pairing = await sync()
    assert west.mirror.jobs.keys() == names
    assert f"and {len(names) - 10} more: apply them there" in pairing.missing[0]
    assert len(pairing.unseen) == MAX_UNSEEN_JOBS


async def test_nothing_is_copied_once_the_role_has_changed(regions: Regions) -> None:
    await regions.send("POST", "/v1/jobs", job("a"))
    before = pairing_of(regions.west.mirror)
    assert before is not None
    await regions.west.pairings.replace(before, msgspec.structs.replace(before.value, standby=False))
    assert await regions.copier.copy(await regions.bulletin(), before) is None
    assert not regions.west.mirror.jobs
    assert ("resumed", "scheduling") in [(act.action, act.kind) for act in records(regions.west, "activity").values()]


async def test_a_cluster_that_gives_way_takes_no_more_changes(regions: Regions) -> None:
    await regions.send("POST", "/v1/jobs", job("a"))
    east = (await regions.bulletin()).stance.id
    answer = await regions.partner.exchange(SyncRequest(PairingStatus("west", east, schedules=True, turn=1, copied=0)))
    assert isinstance(answer, SyncResponse)
    assert (answer.stance.schedules, answer.stopped) == (False, False)
    assert ("paused", "scheduling") in [(act.action, act.kind) for act in records(regions.east, "activity").values()]
    posted = "/v1/jobs", "/v1/trials", "/v1/jobs/a/run", "/v1/unpause", "/v1/silences", "/take/a/link"
    for method, path in (("DELETE", "/v1/jobs/a"), *(("POST", path) for path in posted)):
        async with regions.api.request(method, path, json=job("b")) as response:
            assert (response.status, "http://west.example" in await response.text()) == (409, True)
    await regions.send("PUT", "/v1/secrets/db", {"value": "x"})


@pytest.mark.parametrize("token", ["", "wrong", "reader"])
async def test_a_refusal_by_one_server_is_no_silence(tmp_path: Path, token: str) -> None:
    tokens = (FileToken(TokenScope.READ, "ann", hashlib.sha256(b"reader").digest()),)
    async with api_node(tmp_path, tokens=tokens) as node, TestServer(node.app) as server:
        partner = PeerClusterClient([f"http://127.0.0.1:{free_port()}", str(server.make_url(""))], token)
        setback = await partner.exchange(SyncRequest(STANCE))
        await partner.close()
    assert isinstance(setback, SyncFailure)
    assert (setback.is_peer_down, "role admin" in setback.text) == (False, True)


async def test_a_cluster_without_a_leader_is_silent(regions: Regions, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(regions.east.cluster, "leader", lambda: None)
    setback = await regions.partner.exchange(SyncRequest(STANCE))
    assert isinstance(setback, SyncFailure)
    assert setback.is_peer_down


async def test_a_cluster_that_has_just_stopped_answers_while_its_leader_loads(
    regions: Regions, monkeypatch: pytest.MonkeyPatch
) -> None:
    east = regions.east
    monkeypatch.setattr(east.cluster, "leader", lambda: None)
    await east.pairings.follow(by="ann")
    assert isinstance(await regions.partner.exchange(SyncRequest(STANCE)), SyncFailure), "its leader has not stopped"
    pending = pairing_of(east.mirror)
    await east.pairings.replace(pending, msgspec.structs.replace(pending.value, pending=False))
    assert (await regions.bulletin()).stopped
    east.now = east.catalog.now() + 120 * SECOND
    assert isinstance(await regions.partner.exchange(SyncRequest(STANCE)), SyncFailure)


async def test_a_link_works_in_a_standby_that_is_younger_than_a_rename(regions: Regions) -> None:
    await regions.send("POST", "/v1/jobs", job("a"))
    async with regions.api.post("/v1/jobs/a/links", json={}) as response:
        token = (await response.json())["path"].rpartition("/")[2]
    await regions.send("POST", "/v1/jobs/a/rename", {"name": "b"})
    await regions.copy()
    group = await regions.west.catalog.links.use("a", token, lambda *_: "")
    assert list(regions.west.mirror.triggers) == [("b", group)]


async def test_a_history_that_still_moves_does_not_hold_up_the_copy(regions: Regions) -> None:
    west = regions.west
    west.cluster.leader_name = None
    await west.write(Put(west.keys.rename("1"), encode(Rename("x", "y", stage=RenameStage.HISTORY, at=1))))
    await regions.send("POST", "/v1/jobs", job("a"))
    await regions.send("POST", "/v1/jobs/a/rename", {"name": "b"})
    await regions.copy()
    assert list(west.mirror.jobs) == ["b"]


async def test_a_reused_name_holds_up_only_its_own_chain(regions: Regions) -> None:
    west = regions.west
    west.cluster.leader_name = None
    await west.write(Put(west.keys.rename("1"), encode(Rename("x", "y", stage=RenameStage.HISTORY, at=1))))
    for one in (job("x"), job("child", parent_job="x"), job("other")):
        await regions.send("POST", "/v1/jobs", one)
    assert await regions.try_copy() is None, "a planned switch waits a little"
    assert await regions.copy_renames() == CopyResult((Mentions("x and their dependents"),), is_behind=True)
    assert list(west.mirror.jobs) == ["other"]
    await west.write(Put(west.keys.rename("1"), encode(Rename("x", "y", stage=RenameStage.ENDED, at=1))))
    assert await regions.copy() == CopyResult()
    assert records(west, "jobs") == records(regions.east, "jobs")


async def test_a_rename_waits_until_the_deleted_job_has_left_its_name(regions: Regions) -> None:
    west = regions.west
    await regions.share(job("b"), job("a", parent_job="b"))
    await west.state("a", success_count=7)
    await regions.send("POST", "/v1/jobs", job("a"))
    await regions.rename_onto_deleted("a", "b")
    assert (await regions.copy_renames()).is_behind
    assert list(west.mirror.jobs) == ["a"]
    await west.write(Delete(west.keys.state("b")))
    assert await regions.copy_renames() == CopyResult()
    assert records(west, "jobs") == records(regions.east, "jobs")
    assert records(west, "states")["b"].success_count == 7


async def test_the_deleted_parent_of_a_waiting_job_goes_after_the_rename(regions: Regions) -> None:
    await regions.share(job("parent"), job("a", parent_job="parent"), job("b"))
    await regions.send("POST", "/v1/jobs", job("a"))
    await regions.send("DELETE", "/v1/jobs/parent")
    await regions.rename_onto_deleted("a", "b")
    assert (await regions.copy_renames()).is_behind
    await regions.west.write(Delete(regions.west.keys.state("b")))
    await regions.copy_renames()
    assert list(regions.west.mirror.jobs) == ["b"]


async def test_a_job_with_unseen_changes_does_not_make_way_for_a_rename(regions: Regions) -> None:
    await regions.share(job("a"), job("b"))
    before = records(regions.west, "jobs")
    await regions.rename_onto_deleted("a", "b")
    assert (await regions.copy_renames("b")).unseen == ("b",)
    assert records(regions.west, "jobs") == before


async def test_unseen_changes_follow_a_rename(regions: Regions) -> None:
    await regions.share(job("a"))
    edited = msgspec.structs.replace(records(regions.west, "jobs")["a"], retries=3, since=time.time_ns())
    await regions.west.write(Put(regions.west.keys.job("a"), encode(edited)))
    await regions.send("POST", "/v1/jobs/a/rename", {"name": "b"})
    assert (await regions.copy_renames("a")).unseen == ("b",)
    assert records(regions.west, "jobs")["b"].retries == 3


async def test_a_job_that_is_deleted_right_after_its_rename_leaves_the_standby(regions: Regions) -> None:
    await regions.share(job("a"))
    await regions.send("POST", "/v1/jobs/a/rename", {"name": "b"})
    await regions.send("DELETE", "/v1/jobs/b")
    await regions.copy_renames()
    assert records(regions.west, "jobs") == {}


async def test_a_rename_is_repeated_although_the_copy_still_belongs_to_a_directory(regions: Regions) -> None:
    west = regions.west
    await regions.share(job("a"))
    await west.write(Put(west.keys.job("a"), encode(msgspec.structs.replace(records(west, "jobs")["a"], source="/d"))))
    await regions.send("POST", "/v1/jobs/a/rename", {"name": "b"})
    await regions.copy_renames()
    assert [rename.new for rename in west.mirror.past_renames] == ["b"]


async def test_a_rename_that_missed_the_takeover_is_an_unseen_change(regions: Regions) -> None:
    east = regions.east
    await regions.share(job("a"), job("other"))
    claim = PairingStatus("west", pairing_of(east.mirror).value.id, schedules=True, turn=1, copied=east.catalog.now())
    await regions.send("POST", "/v1/jobs/a/rename", {"name": "b"})
    await east.pairings.step_down_if_needed(claim)
    assert pairing_of(east.mirror).value.unseen == ("b",)


async def test_a_reversed_chain_is_copied(regions: Regions) -> None:
    west = regions.west
    await regions.share(job("a"), job("b", parent_job="a"))
    await west.write(Put(west.keys.job("a"), encode(Job("a", parent_job="b"))))
    assert descendants(west.mirror, "a") == ["b"], "halfway through the copy, the jobs form a loop"
    await regions.share(job("b"), job("a", parent_job="b"))
    assert records(west, "jobs") == records(regions.east, "jobs")


async def test_a_chain_is_copied_after_its_steps_and_deleted_before_them(regions: Regions) -> None:
    east, west = regions.east, regions.west
    changed: list[str] = []
    west.mirror.subscribe(lambda changes: changed.extend(change.name for change in changes), west.keys.job)

    async def apply(**commands: str) -> None:
        steps = [{"name": name, "command": command} for name, command in commands.items()]
        jobs = [each.fields for each in expand_in_file(Part((), {"name": "etl", "schedule": "@daily", "steps": steps}))]
        await regions.send("POST", "/v1/apply", {"jobs": jobs})
        changed.clear()
        assert await regions.copy() == CopyResult()
        assert records(west, "jobs") == records(east, "jobs")
        assert changed[-1] == "etl"

    await apply(a="true", b="true")
    await apply(a="false", b="true", c="true")
    head = west.mirror.definitions["etl"]
    assert find_unfinished_steps(head, west.mirror.chains["etl"].values()) == []
    await regions.send("POST", "/v1/jobs/etl/rename", {"name": "night"})
    await regions.copy_renames()
    assert records(west, "jobs") == records(east, "jobs")
    await regions.send("DELETE", "/v1/jobs/night")
    changed.clear()
    await regions.copy()
    assert (changed[0], records(west, "jobs")) == ("night", {})
