"""What the same job becomes at each door through which jobs come in."""

import asyncio
import json
from datetime import date, timedelta

import pytest

from dkronpy.core.model.job import tried_definition
from tests.integration.api.conftest import create, problem

ROUTES = {
    "apply": ("POST", "/v1/apply", {}),
    "create": ("PUT", "/v1/jobs/a", {"If-None-Match": "*"}),
    "put": ("PUT", "/v1/jobs/a", {}),
    "patch": ("PATCH", "/v1/jobs", {}),
    "post": ("POST", "/v1/jobs", {}),
    "restore": ("POST", "/v1/restore", {}),
}
OWN = ("apply", "create", "put", "patch", "try")
DKRON = ("post", "restore", "import", "undelete")
"""What is undeleted has come from a backup."""
DAILY = {"name": "a", "schedule": "@daily"}
REFUSED = None


def shell(**options):
    return {"executor": "shell", "executor_config": options}


def everywhere(result):
    return split(result, result)


def split(own, dkron):
    return dict.fromkeys(OWN, own) | dict.fromkeys(DKRON, dkron)


ONLY_BACKUPS = split(REFUSED, REFUSED) | {"restore": {}, "import": {}}


TABLE = {
    "short command": ({"command": "date | wc"}, everywhere(shell(command="date | wc", shell="true", strict="true"))),
    "short list": ({"command": ["date", "-u"], "timeout": "5 min"}, everywhere(shell(command="date -u", timeout="5m"))),
    "short call": (
        {"url": "http://a/", "body": {"n": 1}},
        everywhere({"executor": "http", "executor_config": {"url": "http://a/", "method": "POST", "body": '{"n":1}'}}),
    ),
    "short script": (
        {"script": "date\n", "cwd": "/srv"},
        everywhere(shell(script="date\n", cwd="/srv", strict="true")),
    ),
    "short form's nodes": ({"script": "date\n"}, everywhere({"every_node": False})),
    "long form's nodes": (shell(command="date"), split({"every_node": False}, {"every_node": True})),
    "command in both places": (
        {"command": "a", **shell(command="b")},
        split(REFUSED, shell(command="b")),
    ),
    "several lines": (
        shell(command="a\nb", shell="true"),
        split(shell(command="a\nb", shell="true", strict="true"), shell(command="a\nb", shell="true")),
    ),
    "several short lines": (
        {"command": "a\nb"},
        everywhere(shell(command="a\nb", shell="true", strict="true")),
    ),
    "variable for a shell": (
        {"executor": "http", "executor_config": {"method": "GET", "url": "http://a/$RUN_ID"}},
        split(REFUSED, {}),
    ),
    "unknown variable": ({"url": "http://a/{{var: NONE}}"}, ONLY_BACKUPS),
    "no executor": ({}, split(REFUSED, {"executor": ""})),
    "no command": ({"executor": "shell"}, split(REFUSED, {"executor": "shell"})),
    "no node": ({**shell(command="a"), "tags": {"a": "b:0"}}, split(REFUSED, {"tags": {"a": "b:0"}})),
    "expansion without a shell": (shell(command="ls *"), split(REFUSED, shell(command="ls *"))),
    "redirection without a shell": (shell(command="ls > a"), split(REFUSED, shell(command="ls"))),
    "null for an option": (
        shell(command="a", cwd=None),
        everywhere(shell(command="a")) | {"apply": REFUSED, "create": REFUSED, "try": REFUSED},
    ),
    "unknown parent": ({**shell(command="a"), "depends_on": "none"}, everywhere(REFUSED)),
    "parent's nodes": (
        {"command": "a", "depends_on": "parent"},
        everywhere({"tags": {"node": "node1"}}),
    ),
    "step without a chain": ({**shell(command="a"), "chain": "none", "depends_on": "parent"}, everywhere(REFUSED)),
    "value that never arrives": (
        {**shell(command="echo $PARENT_PARAM_A", shell="true"), "depends_on": "parent"},
        ONLY_BACKUPS | {"undelete": {}},
    ),
    "unknown calendar": ({"command": "a", "calendars": ["none"]}, everywhere(REFUSED)),
    "unknown role": ({**shell(command="a"), "approval": "none"}, ONLY_BACKUPS),
    "unknown group": ({**shell(command="a"), "concurrency_groups": ["none"]}, ONLY_BACKUPS),
    "unknown secret": ({"command": "a", "env": {"A": {"secret": "none"}}}, ONLY_BACKUPS),
}


async def send(api, door, job):
    """Return the job as the server shows it afterwards, or None."""
    method, path, headers = ROUTES[door]
    body = {"apply": {"jobs": [job]}, "restore": [job]}.get(door, job)
    async with api.request(method, path, data=json.dumps(body), headers=headers) as response:
        assert response.status < 500
        await response.read()
    stored = await api.get("/v1/jobs/a")
    return await stored.json() if stored.ok else None


async def enter(node, api, door, job):
    """Like `send`, for all doors."""
    if door in ROUTES:
        return await send(api, door, job)
    if door == "try":
        response = await api.post("/v1/trials", json=job)
        assert response.status in (201, 400)
        name = (await response.json()).get("job_name")
        return name and tried_definition(node.mirror.states[name].value).to_document()
    if door == "import":
        importer = pytest.importorskip("tests.integration.api.migration.import_door")  # The feature can be deleted.
        await asyncio.to_thread(importer.import_job, str(api.make_url("")), job)
    elif await send(api, "restore", job):
        await api.delete("/v1/jobs/a")
        assert (await api.post("/v1/deleted-jobs/a/undelete")).status in (200, 409)
    stored = await api.get("/v1/jobs/a")
    return await stored.json() if stored.ok else None


@pytest.fixture(autouse=True)
async def _parent(api, monkeypatch):
    monkeypatch.setattr("dkronpy.api.jobs.trash.WAIT_SECONDS", 0)  # No leader brings back the runs.
    await create(api, "parent", tags={"node": "node1"})


@pytest.mark.parametrize("case", TABLE)
async def test_table_of_doors(node, api, case):
    fields, expected = TABLE[case]
    found = {}
    for door, wanted in expected.items():
        stored = await enter(node, api, door, DAILY | fields)
        found[door] = stored and {field: stored[field] for field in wanted or ()}
        await api.delete("/v1/jobs/a")
    assert found == expected


@pytest.mark.parametrize("case", TABLE)
async def test_saving_a_job_as_it_was_read_is_no_edit(api, case):
    for first in ("apply", "post", "restore"):
        if stored := await send(api, first, DAILY | TABLE[case][0]):
            for door in ("apply", "put", "patch", "post"):
                assert await send(api, door, stored) == stored, (first, door)
            await api.delete("/v1/jobs/a")


async def test_saving_a_dependent_job_again_is_no_edit_although_its_parent_has_got_tags(api):
    await create(api, "parent")
    stored = await send(api, "put", {"name": "a", "command": "date", "depends_on": "parent"})
    await create(api, "parent", tags={"role": "web"})
    assert (await send(api, "put", stored))["tags"] == stored["tags"]


async def test_a_short_job_without_a_schedule_is_manual(api):
    assert (await send(api, "post", {"name": "a", "command": "date"}))["schedule"] == "@manually"


async def test_a_patch_takes_the_short_form(api):
    await create(api, "a", executor_config={"command": "date", "cwd": "/srv", "env": "A=1"})
    patched = await send(api, "patch", {"name": "a", "command": "date | wc", "cwd": None, "env": {"B": 2}})
    assert patched["executor_config"] == {
        "command": "date | wc",
        "shell": "true",
        "strict": "true",
        "env": '{"A":"1","B":"2"}',
    }
    assert patched["schedule"] == "@every 10s"


async def test_a_trial_follows_the_parents_that_come_with_it(node, api):
    parent = {"name": "parent", "command": "date", "tags": {"role": "db"}}
    response = await api.post(
        "/v1/trials", json={"name": "a", "command": "a", "depends_on": "parent", "with_jobs": [parent]}
    )
    assert "no node has the tag role=db" in await problem(response, 409)
    assert node.mirror.definitions["parent"].tags == {"node": "node1"}


async def test_a_patch_of_one_header_leaves_the_others(api):
    await send(api, "put", {"name": "a", "url": "http://a/", "headers": {"Authorization": "a", "X-Debug": 1}})
    patched = await send(api, "patch", {"name": "a", "headers": {"x-debug": None}})
    assert patched["executor_config"]["headers"] == '["Authorization: a"]'


async def test_a_date_may_be_yesterday_in_the_jobs_zone(api):
    await create(
        api, "a", schedule="@manually", timezone="Pacific/Kiritimati", parameters=[{"name": "DAY", "type": "date"}]
    )
    assert (await api.post("/v1/jobs/a/run", json={"parameters": {"DAY": "yesterday"}})).ok
    (trigger,) = await (await api.get("/v1/triggers")).json()
    assert trigger["env"] == {"DAY": "2026-11-18"}


async def test_a_holiday_feed_with_700_events_fits(api):
    days = [date(2020, 1, 1) + timedelta(7 * number) for number in range(700)]
    events = "".join(
        f"BEGIN:VEVENT\r\nDTSTART;VALUE=DATE:{day:%Y%m%d}\r\nDTEND;VALUE=DATE:{day + timedelta(1):%Y%m%d}\r\n"
        f"UID:{day:%Y%m%d}_{'x' * 26}@example.com\r\nSEQUENCE:1\r\nSUMMARY:Day of Repentance (regional holiday)\r\n"
        "TRANSP:TRANSPARENT\r\nEND:VEVENT\r\n"
        for day in days
    )
    response = await api.put("/v1/calendars/a", json={"icalendar": f"BEGIN:VCALENDAR\r\n{events}END:VCALENDAR\r\n"})
    events = (await response.json())["events"]
    assert (events["count"], events["next"][0]["summary"]) == (700, "Day of Repentance (regional holiday)")
