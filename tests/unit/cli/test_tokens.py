"""`dkron role` and `dkron token`."""

from __future__ import annotations

import json

from tests.support.fake_api import FakeServer
from tests.unit.cli.conftest import Dkron
from tests.unit.cli.test_every_format import ROLE, TOKEN


def test_a_token_is_printed_alone(dkron: Dkron, server: FakeServer) -> None:
    """So that it can be redirected into a file."""
    server.on("POST", "/v1/tokens", {**TOKEN, "token": "dkron_secret"})
    result = dkron("token", "create", "ci", "--role", "runner", "--role", "team-a", "--expires-in", "90d")
    assert (result.code, result.out) == (0, "dkron_secret\n")
    assert "is not shown again" in result.err
    (sent,) = server.seen("POST")
    assert sent.body == {"name": "ci", "roles": ["runner", "team-a"], "expires_in": "90d"}
    assert json.loads(dkron("token", "create", "ci", "--role", "a", "--format", "json").out)["token"] == "dkron_secret"


def test_a_team_that_can_become_root(dkron: Dkron, server: FakeServer) -> None:
    server.on("PUT", "/v1/roles/team-a", {**ROLE, "users": []})
    result = dkron("role", "create", "team-a", "--level", "editor", "--job", "team-a-*")
    assert (result.code, "--user limits that" in result.err) == (0, True)


def test_a_role_is_only_replaced_on_demand(dkron: Dkron, server: FakeServer) -> None:
    server.on("PUT", "/v1/roles/team-a", ROLE)
    create = (
        *("role", "create", "team-a", "--level", "editor", "--job", "team-a-*", "--user", "team-a", "--tag", "dc=eu"),
        *("--metadata", "team=a", "--no-output"),
        *("--channel", "ops", "--concurrency-group", "database"),
    )
    assert dkron(*create).code == 0
    (sent,) = server.seen("PUT")
    assert {field: value for field, value in sent.body.items() if value not in ("", [])} == {
        "level": "editor", "jobs": ["team-a-*"], "users": ["team-a"], "tags": {"dc": "eu"}, "metadata": {"team": "a"},
        "output": False, "channels": ["ops"], "concurrency_groups": ["database"],
    }  # fmt: skip
    server.on("GET", "/v1/roles/team-a", ROLE)
    result = dkron(*create)
    assert (result.code, len(server.seen("PUT"))) == (1, 1)
    assert "--replace" in result.err
