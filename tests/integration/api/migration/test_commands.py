"""What an import does with a command that needs a shell, and has none."""

import pytest
from aiohttp.test_utils import TestClient

from dkronpy.features.migration.importer.dump import dump_from_documents
from dkronpy.features.migration.importer.imported_job import with_env
from dkronpy.features.migration.sources.dkron.importer import convert_dump
from tests.integration.api.conftest import job
from tests.integration.api.jobs.test_commands import FIELD, with_command


@pytest.mark.parametrize(
    ("command", "ran"),
    [
        ("rm 'a;b' && cp c d", "rm 'a;b'"),
        ("report 2>&1 | mail", "report"),
        ("rsync a\n b # c", "rsync a b '#' c"),
        ("curl http://h/?a=1&b=2", "curl http://h/?a=1&b=2"),
    ],
)
def test_an_import_has_what_dkron_ran(command: str, ran: str) -> None:
    (imported,) = convert_dump(dump_from_documents([with_command(command)]), now=0)
    assert imported.document["executor_config"]["command"] == ran
    assert f"{FIELD}: Dkron" in str(imported.changes)


@pytest.mark.parametrize("value", ["host=db user=app", "'quoted'"])
async def test_imported_variables_never_look_mistyped(api: TestClient, value: str) -> None:
    config = with_env({"command": "date"}, {"A": value})
    assert (await api.put("/v1/jobs/job1", json=job(executor_config=config))).status == 201
