"""Every route that changes something, or hands out a secret, leaves a record of who did what to which object."""

import hashlib
from pathlib import Path
from typing import Any

import pytest
from aiohttp.test_utils import TestClient, TestServer

from dkronpy.cluster.config import FileToken, TokenScope
from dkronpy.cluster.gossip.gossip import KeyReport
from dkronpy.cluster.replication.data_directory import EtcdMember, Membership
from dkronpy.core.model.nodes.member import Member
from dkronpy.core.model.outage import Outage, OutageKind
from dkronpy.core.model.records import Cursor
from dkronpy.core.model.runs.execution import Execution, ExecutionState
from dkronpy.storage.catalog.keys import encode
from dkronpy.storage.store.contract import Put
from tests.integration.api.conftest import NOW, SECOND, job, recorded
from tests.support.agents.api_node import NODE, ApiNode, FakeKeyring, api_node
from tests.support.features.removable import needs_all_features, uses_deleted_feature
from tests.support.operations import specification

OF_JOIN_TOKENS = {"createJoinCommand", "revokeNode"}
"""Checked in test_join_tokens.py and test_dialling.py."""
SECRETS_HANDED_OUT = {"joinCommand", "keyring", "pingUrl"}
"""Operations that change nothing but return a secret."""
OF_SESSIONS = {"endSession", "signOut", "endedAtProvider"}
"""Operations whose acts `test_sign_in.py` checks."""
OF_DRILLS = {"drill"}
"""Operations whose acts `test_drill.py` checks."""
OF_STANDBYS = {"promote", "followOther", "exchange"}
"""Operations whose acts `test_standby.py` checks."""
OF_MESSAGES = {"useTakeLink"}
"""Operations whose acts `test_ack_page.py` checks."""
OF_APPROVALS = {"approve", "reject"}
"""Operations whose acts `test_approvals.py` checks."""
WITHOUT_ACT = {
    "previewCalendar": "changes nothing",
    "previewCrontab": "changes nothing",
    "previewRecipients": "changes nothing",
    "previewSchedule": "changes nothing",
    "previewTimeline": "changes nothing",
    "whatIf": "changes nothing",
    "refreshComparisons": "only brings forward what the leader does anyway",
    "putRecordOutput": "belongs to a run whose report is recorded",
    "pingWithOutput": "the run itself says when it was reported, and from where",
    "pingSignalWithOutput": "the run itself says when it was reported, and from where",
}
KEY = {"key": "MDEyMzQ1Njc4OTAxMjM0NQ=="}
FINISHED = {"group": NOW - SECOND, "finished_at": "2026-11-18T11:06:39Z", "success": True}
ELSEWHERE = {"name": "far", "executor": "external", "schedule": "@daily"}
HOOK = {"webhook": "https://hooks.example/x"}

# The operation, its request, and the act: action, kind and name.
STEPS: list[tuple[str, str, str, Any, tuple[str, str, str]]] = [
    ("createJob", "POST", "/v1/jobs", job("a"), ("created", "job", "a")),
    ("patchNamedJob", "PATCH", "/v1/jobs", {"name": "a", "retries": 1}, ("changed", "job", "a")),
    ("replaceJob", "PUT", "/v1/jobs/a", job("a", retries=2), ("changed", "job", "a")),
    ("patchJob", "PATCH", "/v1/jobs/a", {"retries": 3}, ("changed", "job", "a")),
    ("chooseForUntagged", "POST", "/v1/untagged", {"run_on": "all"}, ("changed", "settings", "")),
    ("toggleJob", "POST", "/v1/jobs/a/toggle", None, ("disabled", "job", "a")),
    ("runJobShort", "POST", "/v1/jobs/a", None, ("ran", "run", "a")),
    ("tryJob", "POST", "/v1/trials", {"name": "new", "script": "date"}, ("ran", "run", "new")),
    ("runJob", "POST", "/v1/jobs/a/run", {"at": "2030-01-01T00:00:00Z"}, ("ran", "run", "a")),
    ("cancelTrigger", "DELETE", "/v1/jobs/a/triggers/{run_id}", None, ("ended", "run", "a")),
    ("killExecution", "POST", "/v1/jobs/a/executions/{flying}/kill", None, ("ended", "run", "a")),
    ("addExecutions", "POST", "/v1/jobs/a/executions", [FINISHED], ("imported", "run", "a")),
    ("rerun", "POST", f"/v1/jobs/a/runs/{NOW + 1}/rerun", None, ("ran", "run", "a")),
    ("rerunFailure", "POST", "/v1/jobs/a/rerun", None, ("ran", "run", "a")),
    ("clearExecutions", "DELETE", "/v1/jobs/a/executions", None, ("cleared", "job", "a")),
    ("createLink", "POST", "/v1/jobs/a/links", {}, ("created", "link", "a")),
    ("useLink", "POST", "{path}", None, ("used", "link", "a")),
    ("takeLink", "PUT", "/v1/jobs/a/links/{id}/owner", None, ("changed", "link", "a")),
    ("revokeLink", "DELETE", "/v1/jobs/a/links/{id}", None, ("deleted", "link", "a")),
    (
        *("askBackfill", "POST", "/v1/jobs/a/backfill"),
        {"from": "2026-11-18T11:06:45Z", "to": "2026-11-18T11:06:55Z"},
        ("created", "backfill", "a"),
    ),
    ("cancelBackfill", "DELETE", "/v1/jobs/a/backfill", None, ("ended", "backfill", "a")),
    ("setCounterpart", "PUT", "/v1/jobs/a/counterpart", {"scheduler": "cron", "name": "date"}, ("changed", "job", "a")),
    ("addObservations", "POST", "/v1/comparisons", {"observations": [{"job": "a"}]}, ("imported", "job", "a")),
    ("giveBack", "POST", "/v1/jobs/a/give-back", {"by_hand": True}, ("switched", "job", "a")),
    ("finishSwitch", "POST", "/v1/jobs/a/switch", None, ("switched", "job", "a")),
    ("takeOver", "POST", "/v1/jobs/a/take", None, ("switched", "job", "a")),
    ("cancelSwitch", "DELETE", "/v1/jobs/a/switch", None, ("switched", "job", "a")),
    ("forgetCounterpart", "DELETE", "/v1/jobs/a/counterpart", None, ("changed", "job", "a")),
    ("restore", "POST", "/v1/restore", [job("b")], ("created", "job", "b")),
    ("apply", "POST", "/v1/apply", {"jobs": [ELSEWHERE]}, ("created", "job", "far")),
    ("pingUrl", "GET", "/v1/jobs/far/ping", None, ("read", "ping", "far")),
    ("renewPingUrl", "POST", "/v1/jobs/far/ping", None, ("changed", "ping", "far")),
    ("putRecord", "PUT", "/v1/jobs/far/records/r1", {"host": "h"}, ("reported", "run", "far")),
    ("createSilence", "POST", "/v1/silences", {"jobs": ["a"]}, ("created", "silence", "a")),
    ("deleteSilence", "DELETE", "/v1/silences/{id}", None, ("deleted", "silence", "a")),
    ("acknowledge", "POST", "/v1/jobs/a/acknowledgement", None, ("acknowledged", "silence", "a")),
    ("unacknowledge", "DELETE", "/v1/jobs/a/acknowledgement", None, ("deleted", "silence", "a")),
    ("putSecret", "PUT", "/v1/secrets/db", {"value": "swordfish"}, ("created", "secret", "db")),
    ("deleteSecret", "DELETE", "/v1/secrets/db", None, ("deleted", "secret", "db")),
    ("renameJob", "POST", "/v1/jobs/far/rename", {"name": "near"}, ("renamed", "job", "near")),
    ("deleteJob", "DELETE", "/v1/jobs/b", None, ("deleted", "job", "b")),
    ("purgeJob", "DELETE", "/v1/deleted-jobs/b", None, ("cleared", "job", "b")),
    ("deleteJob", "DELETE", "/v1/jobs/near", None, ("deleted", "job", "near")),
    ("undeleteJob", "POST", "/v1/deleted-jobs/near/undelete", None, ("restored", "job", "near")),
    ("defineGroup", "PUT", "/v1/groups/db", {"max": 2}, ("created", "group", "db")),
    ("undefineGroup", "DELETE", "/v1/groups/db", None, ("deleted", "group", "db")),
    ("putView", "PUT", "/v1/views/Mine", {"address": "#/jobs"}, ("created", "view", "Mine")),
    ("deleteView", "DELETE", "/v1/views/Mine", None, ("deleted", "view", "Mine")),
    ("putCalendar", "PUT", "/v1/calendars/off", {"days": ["2026-12-24"]}, ("created", "calendar", "off")),
    ("deleteCalendar", "DELETE", "/v1/calendars/off", None, ("deleted", "calendar", "off")),
    ("putChannel", "PUT", "/v1/channels/ops", HOOK, ("created", "channel", "ops")),
    ("testChannel", "POST", "/v1/channels/ops/test", None, ("tested", "channel", "ops")),
    ("deleteChannel", "DELETE", "/v1/channels/ops", None, ("deleted", "channel", "ops")),
    ("putSettings", "PUT", "/v1/settings", {"env": {"A": "b"}}, ("changed", "settings", "")),
    ("pause", "POST", "/v1/pause", {}, ("paused", "scheduling", "")),
    ("unpause", "POST", "/v1/unpause", None, ("resumed", "scheduling", "")),
    ("drain", "POST", f"/v1/nodes/{NODE}/drain", None, ("drained", "node", NODE)),
    ("undrain", "POST", f"/v1/nodes/{NODE}/undrain", None, ("undrained", "node", NODE)),
    ("keyring", "GET", "/v1/keyring", None, ("read", "keyring", "")),
    ("removeNode", "DELETE", "/v1/nodes/gone", None, ("deleted", "node", "gone")),
    ("joinCommand", "GET", "/v1/join-command", None, ("read", "keyring", "")),
    ("installKey", "POST", "/v1/keyring/install", KEY, ("created", "keyring", "")),
    ("useKey", "POST", "/v1/keyring/use", KEY, ("used", "keyring", "")),
    ("removeKey", "POST", "/v1/keyring/remove", KEY, ("deleted", "keyring", "")),
    ("putRole", "PUT", "/v1/roles/team", {"level": "viewer"}, ("created", "role", "team")),
    ("createToken", "POST", "/v1/tokens", {"name": "ci", "roles": ["team"]}, ("created", "token", "ci")),
    ("createToken", "POST", "/v1/tokens", {"name": "ben", "roles": ["team"]}, ("created", "token", "ben")),
    ("endPerson", "DELETE", "/v1/people/ben", None, ("ended", "session", "ben")),
    ("revokeToken", "DELETE", "/v1/tokens/ci", None, ("deleted", "token", "ci")),
    ("deleteRole", "DELETE", "/v1/roles/team", None, ("deleted", "role", "team")),
    ("dismiss", "POST", "/v1/nodes/a1/leave", None, ("left", "node", "a1")),
    ("leave", "POST", "/v1/leave", None, ("left", "node", NODE)),
]


@needs_all_features
def test_every_route_that_writes_is_tried() -> None:
    """A new one needs a step above, or a reason why it leaves no act."""
    paths = specification()["paths"]
    writing = {
        operation["operationId"]
        for item in paths.values()
        for method, operation in item.items()
        if method in ("post", "put", "patch", "delete")
    }
    elsewhere = OF_SESSIONS | OF_DRILLS | OF_STANDBYS | OF_MESSAGES | OF_JOIN_TOKENS | OF_APPROVALS
    assert writing | SECRETS_HANDED_OUT == {step[0] for step in STEPS} | WITHOUT_ACT.keys() | elsewhere


async def test_every_route_that_writes_leaves_an_act(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("dkronpy.api.jobs.trash.WAIT_SECONDS", 0)  # No leader brings back the runs.
    token = FileToken(TokenScope.WRITE, "anna", hashlib.sha256(b"write-secret").digest())
    async with api_node(tmp_path, tokens=(token,)) as node, TestClient(TestServer(node.app)) as api:
        node.now, node.cluster.keys = NOW, FakeKeyring(KeyReport(1, 1, primary={KEY["key"]: 1}))
        node.cluster.others = [Member("a1", "192.0.2.1", 8946, {"rpc_addr": "192.0.2.1:6868"})]
        node.cluster.membership = Membership(seats=(EtcdMember(1, "gone", ""),))
        await node.write(Put(node.keys.cursor(), encode(Cursor(2 * NOW))))
        running = Execution("a", NOW, 1, NODE, ExecutionState.RUNNING, decided=NOW)
        known = {"flying": running.id}
        for operation, method, path, body, told in (step for step in STEPS if not uses_deleted_feature(step[2])):
            node.now += SECOND
            if operation == "killExecution":
                await node.fly(running)
            if operation == "rerun":
                for group in (NOW + 1, node.now):
                    await node.finish(Execution("a", group, 1, NODE, ExecutionState.FAILED, fire=group))
            if operation == "askBackfill":  # the leader knows the job by then
                await node.state("a", adopted=node.mirror.jobs["a"].value.since)
            if operation == "acknowledge":
                await node.state("a", outage=Outage(OutageKind.FAILED, NOW, NOW))
            before = set(node.mirror.audit_events)
            headers = {} if operation == "useLink" else {"Authorization": "Bearer write-secret"}
            async with api.request(method, path.format(**known), json=body, headers=headers) as response:
                answer = None if response.status == 204 else await response.json()
                assert response.status < 300, (operation, answer)
            if isinstance(answer, dict):
                known |= {**answer, **(answer.get("run") or {})}
            who = known["id"] if operation == "useLink" else "anna"
            await leaves(node, before, (who, "127.0.0.1", *told))


async def leaves(node: ApiNode, before: set[str], told: tuple[str, ...]) -> None:
    """Wait until there is a new act that says this."""

    def found() -> bool:
        acts = [held.value for id, held in node.mirror.audit_events.items() if id not in before]
        return told in [(act.by, act.origin, act.action, act.kind, act.name) for act in acts]

    await recorded(node, found)
