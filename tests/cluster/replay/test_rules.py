"""What an earlier release has stored, and this one refuses, is named before and after the upgrade."""

import asyncio
import json

import pytest

from dkronpy.core.model.auth.roles import Role, RoleLevel
from dkronpy.core.model.job import Job
from dkronpy.core.model.records import ClusterSettings
from dkronpy.storage.catalog.keys import Keys, encode
from dkronpy.storage.store.contract import Put
from dkronpy.storage.store.embedded.store import SqliteStore
from tests.support import forked
from tests.support.waiting import until


def shell(name, command, **fields):
    return Job(name, schedule="@monthly", executor="shell", executor_config={"command": command}, **fields)


JOBS = [
    shell("fine", "date"),
    shell("operators", "make && make install"),
    shell("off", "make | mail root", disabled=True),
    shell("literal", "echo $HOME"),
]
VIOLATIONS = [
    ("job", "operators", "broken", "executor_config.command"),
    ("role", "shop", "broken", "users"),
    ("settings", "", "broken", "env.PW"),
    ("job", "off", "disabled", "executor_config.command"),
    ("job", "literal", "refused", "executor_config.command"),
]


@pytest.fixture
def upgraded(make_agent):
    """Return a server whose store has records that have not passed its validation."""
    agent = make_agent().start()
    assert agent.terminate() == 0
    keys = Keys("dkron")
    records = {keys.job(job.name): job for job in JOBS}
    records[keys.role("shop")] = Role("shop", RoleLevel.EDITOR, jobs=("shop-*",))
    records[keys.settings()] = ClusterSettings({"PW": "{{secret: db}}"})

    async def write():
        store = SqliteStore(agent.data / "store.db")
        await store.open()
        await store.commit([], [Put(key, encode(record)) for key, record in records.items()])
        await store.close()

    asyncio.run(write())
    return agent.start()


def test_replay_names_each_with_its_fix(upgraded, tmp_path):
    api, backup = f"--api=http://127.0.0.1:{upgraded.port}", tmp_path / "backup"
    forked.dkron("backup", str(backup), f"--data-dir={upgraded.data}")
    for source in (api, f"--backup={backup}"):
        violations = json.loads(forked.dkron("replay", "--from=1h", "--format=json", source, code=1))["violations"]
        assert [(each["kind"], each["name"], each["effect"], each["field"]) for each in violations] == VIOLATIONS
        assert "executor_config.shell" in violations[0]["problem"]
    assert "job literal: executor_config.command" in forked.dkron("replay", "literal", "off", "--from=1h", source)


def test_the_alarm_names_what_does_not_work_until_it_is_fixed(upgraded):
    def warnings():
        return " ".join(upgraded.get("/health").get("warnings", ()))

    alarm = until(
        lambda: next((line for line in upgraded.logged().splitlines() if "alarm rules" in line), ""), 60, "an alarm"
    )
    named = [name for name in ("job operators", "role shop", "env.PW", "job off", "job literal") if name in alarm]
    assert named == ["job operators", "role shop", "env.PW"]
    assert "dkron replay" in warnings()

    upgraded.change("operators", executor_config={"shell": "true"})
    assert upgraded.call("DELETE", "/v1/roles/shop").status == 200
    assert upgraded.call("PUT", "/v1/settings", {}).status == 200
    until(lambda: "dkron replay" not in warnings(), 60, "the warning has ended")

    upgraded.post("/v1/jobs/off/rename", {"name": "on"})
    upgraded.post("/v1/jobs/on/toggle")
    until(lambda: "dkron replay" in warnings(), 60, "the warning is back")
