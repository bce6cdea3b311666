"""Listing and downloading the files of a run, and the jobs that can't have any."""

import hashlib

import aiohttp
import pytest

from dkronpy.core.model.runs import files
from dkronpy.core.model.runs.execution import Execution, ExecutionState, OutputChunk, ParentRun, TriggerOrigin
from tests.integration.api.conftest import NOW, create
from tests.support.agents.signed_in import TOKENS, SignedIn

PAGE = b"<script>alert(1)</script>"
PATH = f"/v1/jobs/export/executions/{NOW}-1-n1"


async def leave(node, api, name="a/ü.html", content=PAGE) -> Execution:
    await create(api, "export")
    archive = content + files.encode_index([files.FileEntry(name, len(PAGE), hashlib.sha256(PAGE).hexdigest())])
    run = Execution("export", NOW, 1, "n1", ExecutionState.SUCCESS, finished=NOW, files_size=len(archive))
    await node.history.write([run], [OutputChunk(*files.archive_key(run.key), 0, archive)])
    return run


async def test_a_download_is_never_a_page(node, api) -> None:
    await leave(node, api)
    assert [(one["name"], one["size"]) for one in await (await api.get(f"{PATH}/files")).json()] == [("a/ü.html", 25)]
    response = await api.get(f"{PATH}/file", params={"name": "a/ü.html"})
    assert (await response.read(), response.content_type) == (PAGE, "application/octet-stream")
    assert response.headers["Content-Disposition"] == "attachment; filename*=UTF-8''%C3%BC.html"
    assert (await api.get(f"{PATH}/file", params={"name": "../a"})).status == 404


@pytest.mark.parametrize(("name", "content"), [("../a", PAGE), ("/a", PAGE), ("a", PAGE[1:])])
async def test_a_forged_index_is_refused(node, api, name, content) -> None:
    await leave(node, api, name, content)
    assert (await api.get(f"{PATH}/files")).status == 410


async def test_a_damaged_file_does_not_arrive_whole(node, api) -> None:
    await leave(node, api, "a", PAGE.upper())
    with pytest.raises(aiohttp.ClientError):
        await (await api.get(f"{PATH}/file?name=a")).read()


async def test_files_need_the_right_to_read_the_output_of_their_job(node, api) -> None:
    run = await leave(node, api)
    await create(api, "load")
    origin = TriggerOrigin(parents=(ParentRun("export", NOW, files=(run.archive,)),))
    await node.history.write([Execution("load", NOW, 1, "n1", ExecutionState.SUCCESS, finished=NOW, origin=origin)], [])
    node.settings = node.settings.with_values(tokens=TOKENS)
    signed_in = SignedIn(node, api)
    await signed_in.role("loaders", level="runner", jobs=["load"])
    await signed_in.role("visitors", level="viewer", jobs=["export"])
    ann = await signed_in.token("ann", "loaders", "visitors")
    for route in ("files", "file?name=a/ü.html"):
        assert (await ann.get(f"{PATH}/{route}")).status in (403, 404)
    of_parents = f"/v1/jobs/load/executions/{NOW}-1-n1/files?parents=true"
    assert [len(await (await one.get(of_parents)).json()) for one in (ann, signed_in.admin)] == [0, 1]


@pytest.mark.parametrize(("executor", "keeps_files"), [("docker", True), ("shell", False)])
async def test_a_job_that_cannot_have_files_is_refused(node, api, executor, keeps_files) -> None:
    node.history.keeps_files = keeps_files
    config = {"command": "sh -c 'date > $RETURN_FILES_DIR/a'"} | ({"image": "alpine"} if keeps_files else {})
    job = {"name": "a", "schedule": "@daily", "executor": executor, "executor_config": config}
    response = await api.put("/v1/jobs/a", json=job)
    assert (
        "files"
        in {one["field"]: one["message"] for one in (await response.json())["errors"]}["executor_config.command"]
    )
