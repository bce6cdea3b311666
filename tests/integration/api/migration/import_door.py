"""Imports one job, for the table in `test_doors.py`."""

from contextlib import suppress

from dkronpy.client import Client, Refused
from dkronpy.features.migration.importer.imported_job import ImportedJob
from dkronpy.features.migration.importer.plan import execute_import, plan_import
from tests.integration.api.conftest import NOW


def import_job(url, job):
    with Client(url) as client:
        stored = {each["name"]: each for each in client.jobs()}
        plans = plan_import(client, [ImportedJob("a", job, "Dkron")], stored, replace=False, now=NOW)
        with suppress(Refused):
            execute_import(client, plans, lambda _done, _total: None)
