"""What a standby is sent: each change, whatever responses are lost, and little else."""

import random
from collections.abc import AsyncGenerator

import pytest

from dkronpy.core.model.job import Job
from dkronpy.features.standby import feed
from dkronpy.features.standby.model import Pairing, PairingStatus, SyncRequest, SyncResponse
from dkronpy.features.standby.responder import SyncResponder
from dkronpy.features.standby.store import PairingWriter
from dkronpy.storage.catalog.keys import encode
from dkronpy.storage.store.contract import Delete, Put
from tests.simulation.regions import Outside, Region, region


@pytest.fixture
async def east() -> AsyncGenerator[Region]:
    async with region(Outside()) as one:
        yield one


async def write(at: Region, **owners: str | None) -> None:
    """Give each job an owner, or delete it, in one commit."""
    operations = [
        Delete(at.keys.job(name)) if owner is None else Put(at.keys.job(name), encode(Job(name, owner=owner)))
        for name, owner in owners.items()
    ]
    await at.mirror.wait_for_revision(await at.store.commit([], operations))


def ask(responder: SyncResponder, after: int | None, standby: str = "west", **options: int) -> SyncResponse:
    return responder.respond(Pairing("east"), SyncRequest(PairingStatus.of(Pairing(standby)), after, **options), 0)


@pytest.mark.parametrize("seed", range(10))
async def test_two_standbys_get_every_change_although_responses_are_lost(east, monkeypatch, seed) -> None:
    monkeypatch.setattr(feed, "MAX_SORTED_PER_READ", 4)
    rng = random.Random(seed)
    responder = SyncResponder(east.mirror)
    copies = {"west": {}, "south": {}}
    positions = dict.fromkeys(copies, 0)
    complete = 0
    for name in "abcdefghijkl":
        await write(east, **{name: "first"})
    for step in range(400):
        if rng.random() < 0.25:
            names = rng.sample("abcdefghijkl", rng.randint(1, 3))
            deletes = rng.random() < 0.4
            await write(east, **{name: None if deletes and name in east.mirror.jobs else str(step) for name in names})
            continue
        standby = rng.choice([*copies])
        response = ask(responder, positions[standby], standby, most=2)
        if rng.random() < 0.3:
            continue
        assert response.whole == (positions[standby] == 0 < response.revision)
        positions[standby] = response.revision
        copy = copies[standby]
        copy |= response.records
        for key in response.deleted:
            copy.pop(key, None)
        if not response.more:
            assert copy == {f"jobs/{name}": encode(job).decode() for name, job in east.mirror.definitions.items()}
            assert response.total == len(copy)
            complete += 1
    assert complete > 30


@pytest.mark.parametrize("event", ["nothing", "restart", "new revisions", "many deletions", "long silence"])
async def test_a_copy_resumes_only_if_the_server_has_followed_the_store_since(east, monkeypatch, event) -> None:
    responder = SyncResponder(east.mirror)
    await write(east, old="ann", gone="ann")
    position = ask(responder, ask(responder, 0).revision).revision
    match event:
        case "restart":
            responder = SyncResponder(east.mirror)
        case "new revisions":
            east.mirror.renumber(lambda _: position, position)
        case "many deletions":
            monkeypatch.setattr(feed, "MAX_UNREAD_DELETIONS", 0)
        case "long silence":
            monkeypatch.setattr(feed, "MAX_UNREAD_NS", -1)
    await write(east, new="ann", gone=None)
    expected = (False, ["jobs/new"], ("jobs/gone",)) if event == "nothing" else (True, ["jobs/old", "jobs/new"], ())
    for _ in range(2):  # The first response is lost.
        response = ask(responder, 0, resume_after=position)
        assert (response.whole, [*response.records], response.deleted) == expected


async def test_a_server_lists_deletions_that_precede_the_first_request_to_it(east) -> None:
    await PairingWriter(east.store, east.mirror, lambda: 1).create(standby=False)
    first, second = SyncResponder(east.mirror), SyncResponder(east.mirror)
    await write(east, old="ann", gone="ann", back="ann")
    position = ask(first, 0).revision
    await write(east, gone=None, back=None)
    await write(east, back="bob")
    response = ask(second, position)
    assert (response.whole, [*response.records], response.deleted) == (False, ["jobs/back"], ("jobs/gone",))


async def test_a_feed_ends_when_its_standby_takes_over(east) -> None:
    responder = SyncResponder(east.mirror)
    listeners = len(east.mirror._listeners)
    ask(responder, 0)
    assert len(east.mirror._listeners) == listeners + 1
    ask(responder, None)
    assert len(east.mirror._listeners) == listeners
