"""The output of the other commands in all formats, compared with golden files.

`DKRONPY_GOLDEN=write` rewrites them; review the changes. Every command is either here, in test_formats.py, or has the
same output in all formats.
"""

import json
from typing import Any

import pytest
import yaml

from dkronpy.cli.commands import build_parser
from tests.support.features.removable import uses_deleted_feature
from tests.support.outside.fake_api import FakeServer
from tests.unit.cli import test_formats
from tests.unit.cli.conftest import Dkron
from tests.unit.cli.test_commands import paths
from tests.unit.cli.test_formats import SILENCE, TAKEN, WINDOW
from tests.unit.cli.test_views import OVERVIEW, STATS

OTHERS = {
    "dkron agent": "a node",
    "dkron mcp": "speaks a protocol: its own tests",
    "dkron service install": "changes the machine: its own tests",
    "dkron exec": "prints the command's output: tests/cluster/jobs/test_fleet.py",
    "dkron job try": "prints the job's output: the guide to scripts runs it",
    "dkron service uninstall": "changes the machine: its own tests",
    "dkron exporter": "a node",
    "dkron help": "test_commands.py",
    "dkron whatif": "test_whatif.py",
    "dkron backup": "works on a store: tests/unit/cli/cluster/test_backup.py",
    "dkron restore": "works on a store: tests/unit/cli/cluster/test_backup.py",
    "dkron check": "speaks as Nagios' plugins do: test_check.py",
    "dkron cluster join-command": "one line: test_joining.py",
    "dkron cluster recover": "works on a data directory: tests/cluster/failover/own_store",
    "dkron completion": "scripts: test_views.py",
    "dkron config check": "dsari's: its own tests",
    "dkron config dump": "dsari's: its own tests",
    "dkron execution output": "bytes: test_commands.py",
    "dkron execution tail": "bytes: test_commands.py",
    "dkron job logs": "bytes: test_following.py",
    "dkron keygen": "a new key: test_commands.py",
    "dkron record": "runs a command: tests/integration/cli/record",
    "dkron token create": "shows a secret: test_tokens.py",
    "dkron secret set": "reads standard input: test_secrets.py",
    "dkron link create": "with a path that depends on the server: its own tests",
    "dkron replay": "tests/unit/cli/replay/test_replay.py",
    "dkron report": "a report: test_views.py",
    "dkron shell": "Python: test_views.py",
    "dkron job create": "test_create.py",
    "dkron job edit": "test_edit.py",
    "dkron node silence": "as dkron job silence: test_silences.py",
    "dkron node unsilence": "as dkron job unsilence: test_silences.py",
    "dkron channel silence": "as dkron job silence: test_silences.py",
    "dkron channel unsilence": "as dkron job unsilence: test_silences.py",
    "dkron job detach": "test_commands.py",
    "dkron job enable": "test_unchanged.py",
    "dkron job disable": "test_unchanged.py",
    "dkron job approvals": "tests/cluster/failover/features/test_approvals.py",
    "dkron job approve": "one sentence: tests/cluster/failover/features/test_approvals.py",
    "dkron job reject": "as dkron job approve",
    "dkron job kill": "test_guesses.py",
    "dkron compare": "test_compare.py",
    "dkron cut-over": "test_switches.py",
    "dkron give-back": "test_switches.py",
    "dkron drill": "test_drill.py",
    "dkron leave": "test_commands.py",
    "dkron apply": "as dkron job apply: test_apply.py",
    "dkron job apply": "test_apply.py",
    "dkron job export": "files: test_export.py",
    "dkron job schema": "always JSON: test_check.py",
}
NOTES = {
    ("job backfill", "tabular"): "3 left out: has run\n",
    ("job backfill", "pretty"): "This was a dry run: nothing was changed.\n",
}
GROUPS = [
    {
        "name": name,
        "max": places,
        "description": about,
        "defined": bool(about),
        "updated_at": None,
        "updated_by": "",
        "source": "",
        "running": [{"job": "backup", "group": 1, "since": "2026-11-21T11:00:00Z"}][:places],
        "waiting": [{"job": f"job{number}", "group": 1, "since": None} for number in range(waiting)],
    }
    for name, places, about, waiting in (("database", 3, "The old one", 5), ("gpu", 1, "", 0))
]
STANDBY = {
    "standby": True,
    "since": "2026-11-21T11:00:00Z",
    "by": "standby",
    "other": ["https://east.example.com"],
    "after": "2m",
    "copied_at": "2026-11-21T11:59:59Z",
    "switching": False,
    "trouble": "",
    "missing": [],
}
BACKFILL = {
    "job_name": "backup",
    "state": "cancelling",
    "total": 30,
    "started": 12,
    "in_flight": 2,
    "from": "2026-10-01T00:00:00Z",
    "to": "2026-11-01T00:00:00Z",
    "policy": "missing",
    "parallel": 2,
    "asked_at": "2026-11-21T11:00:00Z",
    "asked_by": "ann",
}
FIRES = ["2026-10-01T00:00:00Z", "2026-10-02T00:00:00Z"]
LINK = {
    "job_name": "backup",
    "id": "k3j9",
    "created_at": "2026-11-20T12:00:00Z",
    "created_by": "ann",
    "owner": "ops",
    "owner_via": "token",
    "expires_at": "2026-11-22T12:00:00Z",
    "once": True,
    "uses": 1,
    "used_at": "2026-11-21T11:00:00Z",
    "fault": "it was used",
    "type": "",
    "description": "for the partner",
    "env": {},
}
CALENDAR = {
    "name": "company",
    "description": "Closed days",
    "timezone": "Europe/Berlin",
    "all_jobs": True,
    "days": ["12-24", "2026-12-27..2026-12-31"],
    "holidays": ["DE-BY"],
    "holiday_days": ["2026-01-01", "2026-01-06"],
    "icalendar": "BEGIN:VCALENDAR\nBEGIN:VEVENT\nEND:VEVENT\nEND:VCALENDAR\n",
    "blackouts": [{"schedule": "0 22 * * FRI", "duration": "8h"}],
}
CHANNEL = {
    "name": "ops",
    "type": "mail",
    "target": "ops@example.com, ann@example.com",
    "description": "The team on call",
    "mail": {
        "to": ["ops@example.com", "ann@example.com"],
        "host": "smtp.example.com",
        "port": 587,
        "encryption": "auto",
        "username": "dkron",
        "sender": "",
    },
    "webhook": None,
    "default": False,
    "cluster": True,
    "rules": [{"jobs": ["db-*", "backup"], "tags": {"role": "db"}, "metadata": {}, "groups": [], "owner": ""}],
    "quiet": [{"schedule": "0 22 * * *", "duration": "9h", "timezone": "Europe/Berlin"}],
    "limit": 20,
    "escalate": {"after": "30m", "to": ["boss"]},
    "secrets": ["mail.password"],
    "fault": "",
    "unused": "",
    "updated_at": "2026-11-20T12:00:00Z",
    "updated_by": "ann",
}
NOTIFICATION = {
    "id": "01795139400000000000-1",
    "channel": "ops",
    "address": "",
    "made_at": "2026-11-21T10:00:00Z",
    "state": "failed",
    "ended_at": "2026-11-21T11:00:00Z",
    "attempts": 7,
    "next_attempt_at": None,
    "error": "smtp.example.com rejects the login",
    "title": "backup failed",
    "reminder": False,
    "digest": False,
    "subjects": [
        {
            "name": "backup",
            "problem": "failed",
            "since": "2026-11-21T09:59:00Z",
            "ended_at": None,
            "count": 2,
            "node": "n1",
            "detail": "exit code 1",
            "cause": "",
            "occasion": "escalated",
            "urgent": True,
            "flapping": False,
            "group": 5,
        }
    ],
    "more": 3,
}
ACTIVITY = [
    {
        "id": f"0179513940000000000{number}-a1b2c3",
        "at": f"2026-11-21T11:0{number}:00.25Z",
        "by": by,
        "action": action,
        "kind": kind,
        "name": name,
        "run_id": execution.partition("-")[0],
        "execution": execution,
        "detail": detail,
        "from": "192.0.2.7" if by == "anna" else "",
        "allowed": action != "refused",
        "count": number + 1 if action == "refused" else 1,
    }
    for number, by, action, kind, name, execution, detail in (
        (4, "ben", "refused", "job", "payroll", "", "DELETE /v1/jobs/{job}"),
        (3, "anna", "ended", "run", "backup", "1795139400000000000-2-n1", ""),
        (2, "api", "paused", "scheduling", "", "", "moving to the new rack"),
        (1, "directory /etc/dkron/jobs on node1", "changed", "job", "backup", "", "schedule, executor_config"),
    )
]
KEYS = {
    "complete": True,
    "members": 3,
    "answered": 3,
    "errors": {},
    "keys": {"a2V5": 3, "b2xk": 1},
    "primary": {"a2V5": 3},
}
MEMBERS = [{**member, "drained": None} for member in test_formats.MEMBERS]
MEMBERS[1]["drained"] = {"since": "2026-11-21T10:00:00Z", "by": "ops"}
SETTINGS = {"env": {"HTTPS_PROXY": "http://proxy:3128"}, "updated_at": "2026-11-21T10:00:00Z", "updated_by": "ops"}
PEERS = [{"node": "n1", "address": "10.0.0.1:6868", "state": "leader"}]
KEEPER = {
    "node": "n1",
    "state": "leader",
    "url": "https://10.0.0.1:7868",
    "version": "3.4.23",
    "size": 3_500_000,
    "snapshot_at": "2026-11-21T11:30:00Z",
    "problem": "",
}
SILENT = dict.fromkeys(KEEPER) | {"node": "n2", "state": "unavailable", "url": "", "problem": "does not answer"}
STORE = {"backend": "embedded", "members": [KEEPER, SILENT], "tolerates": 0, "recoveries": 0}
ROLE = {
    "name": "team-a",
    "level": "editor",
    "description": "The jobs of team A",
    "jobs": ["team-a-*"],
    "owners": ["Anna"],
    "metadata": {"team": "a"},
    "output": None,
    "executors": ["shell"],
    "users": ["team-a", "web"],
    "tags": {"role": "web"},
    "channels": ["ops"],
    "concurrency_groups": ["database"],
    "groups": ["cron-team-a"],
    "built_in": False,
    "updated_at": "2026-11-21T10:00:00Z",
    "updated_by": "ops",
}
EMPTY = {"jobs": [], "owners": [], "metadata": {}, "executors": [], "users": [], "tags": {}, "groups": []}
EMPTY |= {"channels": [], "concurrency_groups": []}
ROLES = [{**ROLE, **EMPTY, "name": "viewer", "level": "viewer", "description": "", "built_in": True}, ROLE]
TOKEN = {
    "name": "ci",
    "roles": ["runner", "team-a"],
    "created_at": "2026-11-21T10:00:00Z",
    "created_by": "ops",
    "expires_at": "2026-11-23T12:00:00Z",
    "used_at": "2026-11-21T11:00:00Z",
    "used_from": "192.0.2.7",
    "expired": False,
}
TOKENS = [TOKEN, {**TOKEN, "name": "old", "expires_at": None, "used_at": None, "used_from": ""}]
LEFT = {"links": [{**LINK, "fault": "token ci was revoked"}], "made_tokens": ["spare"], "ping_jobs": ["far"]}
SESSION = {
    "id": "3f9a1c0b77de" + "0" * 52,
    "name": "anna",
    "roles": ["team-a"],
    "created_at": "2026-11-21T10:00:00Z",
    "expires_at": "2026-11-21T22:00:00Z",
    "used_at": "2026-11-21T11:00:00Z",
    "from": "192.0.2.7",
}
CALLER = {
    "name": "ci",
    "roles": ROLES,
    "allows": ["view", "output", "run", "edit", "view-all"],
    "groups": [],
    "via": "token",
    "expires_at": "2026-11-23T12:00:00Z",
}
PING = {"job_name": "backup", "path": "/v1/ping/4f0c", "url": "https://cron.example.com/v1/ping/4f0c"}
PAUSE = {"paused": True, "since": "2026-11-21T12:00:00Z", "reason": "moving", "by": "ops"}
ID = "1795139400000000000-2-n1"
FILE = {"job_name": "backup", "execution_id": ID, "name": "rows.csv", "size": 409_000, "sha256": "5e" * 32}
TRIGGER = {"job_name": "backup", "group": 5, "at": "2026-11-21T12:30:00Z"}
SECRET = {
    "name": "db",
    "description": "of the database",
    "updated_at": "2026-11-21T11:00:00Z",
    "updated_by": "ann",
    "jobs": ["backup", "check"],
}
EXECUTORS: list[dict[str, Any]] = [
    {
        "name": "ping",
        "description": "Asks a host for an answer.\n\nIt needs no rights.",
        "package": "dkronpy-ping 1.0",
        "options": [
            {
                "name": name,
                "type": type,
                "description": about,
                "required": not default,
                "default": default,
                "choices": [],
            }
            for name, type, about, default in (("host", "text", "Whom to ask.", ""), ("wait", "duration", "", "10s"))
        ],
        "nodes": [f"n{number}" for number in range(1, 8)],
    },
    {"name": "shell", "description": "Runs a command on the node.", "package": "", "options": [], "nodes": []},
]
JOB = {"name": "backup", "disabled": True}  # short, so new job fields don't change the output
DELETED_JOB = {
    "name": "backup",
    "deleted_at": "2026-10-01T02:00:00Z",
    "deleted_by": "anna",
    "expires_at": "2026-10-08T02:00:00Z",
}
COMMANDS: dict[str, tuple[tuple[str, ...], dict[tuple[str, str], Any]]] = {
    "activity": ((), {("GET", "/v1/activity"): ACTIVITY}),
    "backfill cancel": (("backup",), {("DELETE", "/v1/jobs/backup/backfill"): BACKFILL}),
    "backfill list": ((), {("GET", "/v1/backfills"): [BACKFILL]}),
    "calendar delete": (("company",), {("DELETE", "/v1/calendars/company"): CALENDAR, ("GET", "/v1/deleted-jobs"): []}),
    "calendar list": ((), {("GET", "/v1/calendars"): [CALENDAR]}),
    "calendar set": (("company", "--day", "05-01"), {("PUT", "/v1/calendars/company"): CALENDAR}),
    "calendar show": (("company",), {("GET", "/v1/calendars/company"): CALENDAR}),
    "channel delete": (("ops",), {("DELETE", "/v1/channels/ops"): CHANNEL, ("GET", "/v1/deleted-jobs"): []}),
    "channel list": ((), {("GET", "/v1/channels"): [CHANNEL]}),
    "channel set": (("ops", "--mail", "ops@example.com"), {("PUT", "/v1/channels/ops"): CHANNEL}),
    "channel show": (("ops",), {("GET", "/v1/channels/ops"): CHANNEL}),
    "channel test": (("ops",), {("POST", "/v1/channels/ops/test"): CHANNEL}),
    "cluster status": ((), {("GET", "/v1/store"): STORE}),
    "cluster remove": (("n3",), {("DELETE", "/v1/nodes/n3"): {}}),
    "cluster untagged": ((), {("GET", "/v1/untagged"): {"jobs": [{"name": "backup", "obstacle": ""}]}}),
    "execution kill": (
        ("backup", ID),
        {("POST", f"/v1/jobs/backup/executions/{ID}/kill"): {"id": ID, "state": "running"}},
    ),
    "execution files": (("backup", ID), {("GET", f"/v1/jobs/backup/executions/{ID}/files"): [FILE]}),
    "execution stats": ((), {("GET", "/v1/stats/jobs"): STATS}),
    "executor list": ((), {("GET", "/v1/executors"): EXECUTORS}),
    "executor show": (("ping",), {("GET", "/v1/executors/ping"): EXECUTORS[0]}),
    "group delete": (("gpu",), {("DELETE", "/v1/groups/gpu"): GROUPS[1], ("GET", "/v1/deleted-jobs"): []}),
    "group list": ((), {("GET", "/v1/groups"): GROUPS}),
    "group set": (("database", "--max", "3"), {("PUT", "/v1/groups/database"): GROUPS[0]}),
    "group show": (("database",), {("GET", "/v1/groups/database"): GROUPS[0]}),
    "job ack": (("backup",), {("POST", "/v1/jobs/backup/acknowledgement"): TAKEN}),
    "job backfill": (
        ("backup", "--from", "2026-10-01T00:00Z", "--dry-run"),
        {("POST", "/v1/jobs/backup/backfill"): {"fires": FIRES, "left_out": {"has_run": 3}, "backfill": None}},
    ),
    "job delete": (("backup",), {("DELETE", "/v1/jobs/backup"): JOB}),
    "job undelete": ((), {("GET", "/v1/deleted-jobs"): [DELETED_JOB]}),
    "job ping": (("backup",), {("GET", "/v1/jobs/backup/ping"): PING}),
    "job rerun": (
        ("backup",),
        {("POST", "/v1/jobs/backup/rerun"): {"run": None, "scheduled_time": FIRES[0], "nodes": [], "warnings": []}},
    ),
    "job run": (("backup",), {("POST", "/v1/jobs/backup/run"): {"run": {"group": 5}}}),
    "job shadow": (
        ("backup", "--off"),
        {("PATCH", "/v1/jobs/backup"): JOB, ("GET", "/v1/jobs"): []},
    ),
    "job silence": (("db-*", "--for", "2h"), {("POST", "/v1/silences"): SILENCE}),
    "job rename": (("a", "b"), {("POST", "/v1/jobs/a/rename"): {"name": "b", "previous_name": "a", "notices": []}}),
    "job toggle": (("backup",), {("POST", "/v1/jobs/backup/toggle"): JOB}),
    "job trigger": (("backup", "--at", "2026-11-21T12:30Z"), {("POST", "/v1/jobs/backup/run"): {"run": {"group": 5}}}),
    "job unack": (("backup",), {("DELETE", "/v1/jobs/backup/acknowledgement"): TAKEN}),
    "job unsilence": (("db-*",), {("GET", "/v1/silences"): [SILENCE], ("DELETE", "/v1/silences/4f0c9a1e"): SILENCE}),
    "keyring install": (("a2V5",), {("POST", "/v1/keyring/install"): KEYS}),
    "keyring list": ((), {("GET", "/v1/keyring"): KEYS}),
    "keyring remove": (("a2V5",), {("GET", "/v1/keyring"): KEYS, ("POST", "/v1/keyring/remove"): KEYS}),
    "keyring use": (("a2V5",), {("POST", "/v1/keyring/use"): KEYS}),
    "link list": ((), {("GET", "/v1/links"): [LINK]}),
    "link take": (("backup", "k3j9"), {("PUT", "/v1/jobs/backup/links/k3j9/owner"): {**LINK, "fault": None}}),
    "link revoke": (("backup", "k3j9"), {("DELETE", "/v1/jobs/backup/links/k3j9"): LINK}),
    "node drain": (("n2",), {("GET", "/v1/members"): test_formats.MEMBERS, ("POST", "/v1/nodes/n2/drain"): MEMBERS[1]}),
    "node list": ((), {("GET", "/v1/members"): MEMBERS}),
    "node revoke": (
        ("n2",),
        {
            ("POST", "/v1/nodes/n2/revoke"): {
                "node": "n2",
                "token": "join-outbound-1",
                "secrets": ["till"],
                "hidden_options": ["password"],
            }
        },
    ),
    "node undrain": (("n2",), {("GET", "/v1/members"): MEMBERS, ("POST", "/v1/nodes/n2/undrain"): MEMBERS[0]}),
    "notification list": ((), {("GET", "/v1/notifications"): [NOTIFICATION]}),
    "notification show": ((NOTIFICATION["id"],), {("GET", "/v1/notifications"): [NOTIFICATION]}),
    "pause": (("moving",), {("GET", "/v1/pause"): {"paused": False}, ("POST", "/v1/pause"): PAUSE}),
    "raft list-peers": ((), {("GET", "/v1/raft/peers"): PEERS}),
    "raft remove-peer": (("--peer-id", "n3"), {("DELETE", "/v1/nodes/n3"): {}}),
    "role create": (
        ("team-a", "--level", "editor", "--replace"),
        {("PUT", "/v1/roles/team-a"): ROLE},
    ),
    "role delete": (("team-a",), {("DELETE", "/v1/roles/team-a"): ROLE, ("GET", "/v1/deleted-jobs"): []}),
    "role list": ((), {("GET", "/v1/roles"): ROLES}),
    "role show": (("team-a",), {("GET", "/v1/roles/team-a"): ROLE}),
    "schedule preview": (("30 2 * * *",), {("POST", "/v1/schedule/preview"): {"fires": test_formats.FIRES}}),
    "secret delete": (("db",), {("DELETE", "/v1/secrets/db"): SECRET, ("GET", "/v1/deleted-jobs"): []}),
    "secret list": ((), {("GET", "/v1/secrets"): [SECRET]}),
    "settings set": (("--env", "A=1"), {("GET", "/v1/settings"): SETTINGS, ("PUT", "/v1/settings"): SETTINGS}),
    "settings show": ((), {("GET", "/v1/settings"): SETTINGS}),
    "silence delete": (("0d15ea5e",), {("DELETE", "/v1/silences/0d15ea5e"): WINDOW}),
    "silence list": ((), {("GET", "/v1/silences"): [SILENCE, TAKEN, WINDOW]}),
    "standby follow": (("--yes",), {("POST", "/v1/standby/follow"): STANDBY}),
    "standby promote": (
        (),
        {
            ("GET", "/v1/standby"): STANDBY,
            ("GET", "/v1/pause"): {"paused": False},
            ("POST", "/v1/standby/promote"): STANDBY | {"standby": False},
        },
    ),
    "session end": (
        ("--person", "anna"),
        {("DELETE", "/v1/people/anna"): {"name": "anna", "sessions": 2, "token": True, "in_token_file": True, **LEFT}},
    ),
    "session list": ((), {("GET", "/v1/sessions"): [SESSION]}),
    "standby status": ((), {("GET", "/v1/standby"): STANDBY}),
    "token list": ((), {("GET", "/v1/tokens"): TOKENS}),
    "token revoke": (("ci",), {("DELETE", "/v1/tokens/ci"): TOKEN | LEFT}),
    "trigger cancel": (
        ("backup", str(TRIGGER["group"])),
        {("DELETE", f"/v1/jobs/backup/triggers/{TRIGGER['group']}"): TRIGGER},
    ),
    "unpause": ((), {("GET", "/v1/pause"): PAUSE, ("POST", "/v1/unpause"): {"paused": False}}),
    "version": ((), {}),
    "watch": ((), {("GET", "/v1/overview"): OVERVIEW, ("GET", "/v1/members"): MEMBERS}),
    "whoami": ((), {("GET", "/v1/whoami"): CALLER}),
}


def test_every_command_is_covered() -> None:
    elsewhere = {" ".join(("dkron", *argv)) for argv in test_formats.COMMANDS.values()}
    for path in sorted({*paths(build_parser())}):
        here = path.removeprefix("dkron ") in COMMANDS or any(f"{found} ".startswith(f"{path} ") for found in elsewhere)
        assert here or path in OTHERS or path.startswith("dkron import "), path


@pytest.mark.parametrize("name", [name for name in COMMANDS if not uses_deleted_feature(f"dkron {name}")])
def test_all_formats(dkron: Dkron, server: FakeServer, monkeypatch: pytest.MonkeyPatch, name: str) -> None:
    argv, answers = COMMANDS[name]
    for (method, path), answer in answers.items():
        server.on(method, path, answer)
    monkeypatch.setenv("LINES", "24")
    printed: dict[str, str] = {}
    for form, width in (("pretty", 80), ("pretty", 200), ("tabular", 80), ("json", 80), ("yaml", 80)):
        monkeypatch.setenv("COLUMNS", str(width))
        result = dkron(*name.split(), *argv, "--format", form)
        assert (result.code, result.err) == (0, NOTES.get((name, form), ""))
        assert "\x1b" not in result.out
        if form == "pretty" and result.out.count("\n") > 1:  # more than a single sentence
            assert all(len(line) <= width for line in result.out.splitlines())
        printed[f"{form} {width}" if form == "pretty" else form] = result.out
    assert json.loads(printed["json"]) == yaml.safe_load(printed["yaml"])
    text = "".join(f"--- {form}\n{out}" for form, out in printed.items())
    test_formats.check(name.replace(" ", "-"), text)


@pytest.mark.parametrize(("state", "verdict"), [("leader", "still works"), ("unavailable", "has no quorum")])
def test_a_store_whose_servers_have_crashed_may_still_work(
    dkron: Dkron, server: FakeServer, state: str, verdict: str
) -> None:
    members = [KEEPER | {"state": state}, SILENT, SILENT | {"node": "n3"}]
    server.on("GET", "/v1/store", STORE | {"members": members, "tolerates": -1})
    result = dkron("cluster", "status", "--format=pretty")
    assert result.code == 4
    assert result.out.splitlines()[-1].startswith(f"The store {verdict}")
