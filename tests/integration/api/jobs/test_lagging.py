"""A server that has yet to hear of a new job must not tell a writer that there is none."""

import asyncio
from unittest.mock import AsyncMock

import pytest

from dkronpy.core.model.job import Job
from dkronpy.storage.catalog.keys import encode
from dkronpy.storage.store.contract import Put, StoreUnavailableError
from tests.integration.api.conftest import create, problem


@pytest.mark.parametrize(("method", "path"), [("DELETE", ""), ("POST", "/toggle"), ("POST", "/run")])
async def test_a_write_finds_a_job_that_another_server_has_just_created(node, api, monkeypatch, method, path):
    mirror, held = node.mirror, asyncio.Queue()
    monkeypatch.setattr(mirror, "_apply", held.put_nowait)
    job = Job("new", schedule="@daily", executor="shell", executor_config={"command": "date"}, since=1, created=1)
    await node.store.commit([], [Put(node.keys.job("new"), encode(job))])
    events = await held.get()

    async def catch_up(_revision):
        monkeypatch.undo()
        mirror._apply(events)

    monkeypatch.setattr(mirror, "wait_for_revision", catch_up)
    assert (await api.request(method, f"/v1/jobs/new{path}")).ok
    for name in ("other", "No%20Name"):
        await problem(await api.request(method, f"/v1/jobs/{name}{path}"), 404)


@pytest.mark.parametrize(("level", "status"), [("editor", 503), ("viewer", 403)])
async def test_a_failing_store_does_not_show_which_hidden_jobs_exist(node, signed_in, monkeypatch, level, status):
    await create(signed_in.admin, "hidden")
    await signed_in.role("team", level=level, jobs=["mine-*"])
    person = await signed_in.token("ann", "team")
    monkeypatch.setattr(node.store, "get", AsyncMock(side_effect=StoreUnavailableError("it is down")))
    assert [(await person.delete(f"/v1/jobs/{name}")).status for name in ("hidden", "absent")] == [status, status]
