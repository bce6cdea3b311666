"""A viewer of team b tries every way to learn something about the jobs of team a. Another viewer, who sees all jobs but
no output, tries to read what their runs have written."""

import json
from collections.abc import Iterator, Sequence
from itertools import product
from typing import Any
from urllib.parse import quote, urlencode

import pytest
from msgspec.structs import replace

from dkronpy.core.model.outage import Outage, OutageKind
from dkronpy.core.model.records import Backfill, BackfillPolicy
from dkronpy.core.model.runs.execution import Execution, ExecutionState, Reason
from dkronpy.core.values.times import format_rfc3339
from dkronpy.features.alerts.kinds import ALARMS, NOTIFICATIONS
from dkronpy.features.alerts.model.notification import Alarm, Notification, NotificationSubject
from dkronpy.features.dashboard.api.events import EVENT_NAMES
from dkronpy.storage.catalog.keys import encode
from dkronpy.storage.store.contract import Delete, Put
from tests.integration.api.conftest import NOW, SECOND, create, define_groups, events, job
from tests.support.agents.api_node import NODE, ApiNode
from tests.support.agents.signed_in import Person, SignedIn
from tests.support.operations import Operation, operations

OUTPUT = ("wombat", "echidna")
"""Words that a run of team a has written and returned."""
SECRETS = ("quokka", "numbat", "bilby", "potoroo", "dunnart", "kowari", *OUTPUT)
"""Words that only the things of team a contain."""
FAILED_RUN = NOW - 60 * SECOND
PLACES = {
    "job": ("b-seen", "a-quokka"),
    "node": (NODE,),
    "group": ("shared", "a-numbat"),
    "channel": ("ops",),
    "run": (str(FAILED_RUN),),
    "execution": (f"{FAILED_RUN}-1-{NODE}", f"{NOW}-1-{NODE}"),
}
"""What the parameters of paths name."""
BODIES: dict[str, Any] = {
    "/v1/apply": {"jobs": [job("a-quokka")], "dry_run": True},
    "/v1/notifications/preview": {"name": "b-new"},
    "/v1/schedule/preview": {"name": "a-quokka", "schedule": "@daily"},
    "/v1/timeline/preview": {"job": "b-seen", "schedule": "@daily"},
    "/v1/whatif": {"deleted_jobs": ["b-seen"], "timezone": "Asia/Tokyo", "away": [{"nodes": [NODE]}]},
}
STREAMS = {"GET /v1/events"}
READ = [
    each
    for each in operations()
    if (each.method == "get" or each.needs in ("view", "sign-in")) and str(each) not in STREAMS
]


@pytest.fixture
async def viewer(filled: SignedIn) -> Person:
    """A viewer of team b, who may see the output of that team's runs."""
    await filled.role("team-b", level="viewer", jobs=["b-*"], output=True)
    return await filled.token("ben", "team-b")


@pytest.fixture
async def filled(node: ApiNode, signed_in: SignedIn) -> SignedIn:
    api = signed_in.admin
    ops = {"mail": "ops@example.com", "rules": [{"jobs": ["a-quokka", "b-*"]}, {"owner": "bilby"}]}
    assert (await api.put("/v1/channels/ops", json=ops)).status == 201
    await signed_in.role("team-a", level="viewer", jobs=["a-*"])  # makes a-numbat the group of a team
    await define_groups(api, "shared", "a-numbat")
    await create(api, "b-seen", concurrency_groups=["shared"])
    await create(
        api,
        "a-quokka",
        displayname="quokka",
        owner="bilby",
        owner_email="bilby@example.com",
        notes="potoroo",
        executor_config={"command": "numbat"},
        tags={"kowari": "yes"},
        metadata={"kowari": "kowari"},
        concurrency_groups=["shared", "a-numbat"],
        timezone="Asia/Tokyo",
    )
    await create(api, "a-after-quokka", schedule="", depends_on={"parents": ["b-seen"]})
    request = {"description": "dunnart", "env": {"X": "dunnart"}}
    assert (await api.post("/v1/jobs/a-quokka/links", json=request)).status == 201
    assert (await api.post("/v1/jobs/a-quokka/run", json={"at": format_rfc3339(NOW + SECOND), **request})).status == 200
    await change_hidden_things(node)
    for name, output in (("a-quokka", b"wombat\n"), ("b-seen", b"seen\n")):
        run = Execution(
            name, FAILED_RUN, 1, NODE, ExecutionState.FAILED, exit_code=1, fire=FAILED_RUN, decided=FAILED_RUN
        )
        await node.finish(ended(run, len(output)), output)
    return signed_in


def ended(run: Execution, size: int) -> Execution:
    changes = {
        "started": run.run_id,
        "finished": run.run_id + SECOND,
        "env": {"X": "dunnart"},
        "return_data": '"echidna"',
    }
    changes = changes if run.job == "a-quokka" else {"started": run.run_id, "finished": run.run_id + SECOND}
    return replace(run, output_size=size, **changes)


async def change_hidden_things(node: ApiNode) -> None:
    """Let a run hold a place, another one wait, and the job be in an outage of which people were told."""
    running = Execution(
        "a-quokka", NOW, 1, NODE, ExecutionState.RUNNING, decided=NOW, started=NOW, concurrency_group="shared"
    )
    await node.fly(replace(running, env={"X": "dunnart"}))
    await node.fly(
        Execution("a-quokka", NOW + 1, state=ExecutionState.QUEUED, reason=Reason.GROUP_FULL, decided=NOW + 1)
    )
    outage = Outage(OutageKind.FAILED, since=NOW, due=NOW, detail="potoroo")
    await node.state("a-quokka", outage=outage)
    fires = (NOW - 3600 * SECOND,)
    await node.write(
        Put(node.keys.backfill("a-quokka"), encode(Backfill(NOW, "bilby", 1, NOW, BackfillPolicy.ALL, 1, fires))),
        Put(
            node.keys.of(NOTIFICATIONS)("7"),
            encode(Notification("ops", NOW, (NotificationSubject("a-quokka", outage),))),
        ),
        Put(node.keys.of(ALARMS)("late"), encode(Alarm("Jobs are late. One of them is a-quokka.", NOW, NODE))),
    )


def requests(operation: Operation) -> Iterator[str]:
    """Yield paths with all known names, and with each of the parameters that openapi.yaml lists."""
    names = [part[1:-1] for part in operation.path.split("/") if part.startswith("{")]
    for places in product(*(PLACES.get(name, ("none",)) for name in names)):
        path = operation.path.format(**{name: quote(place) for name, place in zip(names, places, strict=True)})
        yield path
        for parameter, schema in operation.query.items():
            for value in values(schema):
                name = f"{parameter}[kowari]" if schema.get("type") == "object" else parameter
                yield f"{path}?{urlencode({'by': 'owner', name: value} if name == 'folder' else {name: value})}"


def values(schema: dict[str, Any]) -> tuple[object, ...]:
    if "enum" in schema:
        return tuple(schema["enum"])
    if schema.get("format") == "date-time":
        return format_rfc3339(FAILED_RUN), format_rfc3339(NOW)
    texts = ("a-quokka", "yes", *SECRETS)
    return {"boolean": ("true",), "integer": (1, FAILED_RUN)}.get(schema.get("type", ""), texts)


def disguised(text: str, secrets: Sequence[str]) -> str:
    """Return the text with words that mean nothing instead of the secrets."""
    for word in secrets:
        text = text.replace(word, word[::-1])
    return text


@pytest.mark.parametrize("operation", READ, ids=str)
async def test_nothing_of_another_team_is_told(viewer: Person, operation: Operation) -> None:
    await check(viewer, operation, SECRETS)


@pytest.mark.parametrize("operation", READ, ids=str)
async def test_no_output_is_told(filled: SignedIn, operation: Operation) -> None:
    await check(await filled.token("vera", "viewer"), operation, OUTPUT)


async def check(person: Person, operation: Operation, secrets: Sequence[str]) -> None:
    """Check that no response tells a secret. If the request contained it, the response may repeat it, but must be the
    same as for words that mean nothing."""

    async def ask(path: str, body: str) -> str:
        async with person.request(operation.method, path, data=body) as response:
            told = {name: value for name, value in response.headers.items() if name not in ("Date", "Content-Length")}
            return f"{response.status} {told} {await response.text()}"

    body = json.dumps(BODIES.get(operation.path, {})) if operation.method != "get" else ""
    for path in requests(operation):
        found = await ask(path, body)
        if any(word in path + body for word in secrets):
            other = await ask(disguised(path, secrets), disguised(body, secrets))
            assert disguised(found, secrets) == other, path
        else:
            assert [word for word in secrets if word in found.lower()] == [], (path, found)


async def test_events_tell_nothing_either(node: ApiNode, signed_in: SignedIn, viewer: Person) -> None:
    names = ",".join(name for name in EVENT_NAMES if name != "overview")
    async with viewer.get(f"/v1/events?only={names}") as response:
        stream = events(response)
        assert (await anext(stream))[0] == "ready"
        await node.write(Delete(node.keys.run("a-quokka", NOW)), Delete(node.keys.of(NOTIFICATIONS)("7")))
        await change_hidden_things(node)
        for method, path in (("POST", "a-quokka/toggle"), ("POST", "a-quokka/run"), ("DELETE", "a-quokka")):
            assert (await signed_in.admin.request(method, f"/v1/jobs/{path}")).status == 200
        await signed_in.admin.post("/v1/jobs/b-seen/toggle")
        told = [await anext(stream), await anext(stream)]
    assert {(event, data["name"]) for event, data, _ in told} == {("job", "b-seen"), ("activity", "b-seen")}
    assert [word for word in SECRETS if word in str(told)] == []


async def test_overview_events_tell_nothing_either(viewer: Person) -> None:
    async with viewer.get("/v1/events?only=overview") as response:
        stream = events(response)
        assert (await anext(stream))[0] == "ready"
        event, data, _ = await anext(stream)
    assert (event, data["jobs"]["total"]) == ("overview", 1)
    assert [word for word in SECRETS if word in str(data)] == []
