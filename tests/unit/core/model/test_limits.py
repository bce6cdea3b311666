"""What the jobs of an editor may be."""

from typing import Any

import pytest

from dkronpy.core.model.auth.role_limits import find_env_refusals, find_refusals
from dkronpy.core.model.auth.roles import BUILT_IN_ROLES, FULL_ACCESS, READ_ACCESS, Access, Role, RoleLevel
from dkronpy.core.model.job import Job, parse_job
from dkronpy.core.options import executors
from dkronpy.core.options.options import PluginDescription


def made(name: str = "team-a-1", **fields: Any) -> Job:
    config = {"command": "date", **fields.pop("config", {})}
    return parse_job({"name": name, "schedule": "@daily", "executor": "shell", "executor_config": config, **fields})


def http(**config: str) -> Job:
    return made(executor="http", config={"method": "GET", "url": "http://a.example", **config})


def editor(**fields: Any) -> Access:
    return Access((Role("team-a", RoleLevel.EDITOR, **fields),))


def fields(access: Access, new: Job, old: Job | None = None) -> list[str]:
    return [field for field, _ in find_refusals(access, old, new)]


def test_a_role_covers_a_job_before_and_after() -> None:
    team = editor(users=("*",), jobs=("team-a-*",), owners=("Anna",), metadata={"team": "a"})
    ours = made(owner="Anna", metadata={"team": "a"})
    assert fields(team, ours) == fields(team, ours, ours) == []
    assert fields(team, made("other")) == ["name", "owner", "metadata.team"]
    assert fields(team, made(owner="Bob", metadata={"team": "a"}), ours) == ["owner"]
    assert fields(team, ours, made(owner="Bob")) == ["name"], "they can't take the jobs of others"


def test_a_stored_role_for_some_jobs_without_users_allows_no_user() -> None:
    team = editor(jobs=("team-a-*",))
    assert fields(team, made()) == fields(team, made(config={"su": "nobody"})) == ["executor_config.su"]
    assert fields(team, http()) == []
    assert fields(team, http(tlsRootCAsFile="/etc/dkron/tokens")) == ["executor_config.tlsRootCAsFile"]
    assert fields(team, made(config={"su": "x"}, processors={"files": {}}))[-1] == "processors.files"


def test_a_job_keeps_the_limits_that_an_administrator_has_given_to_its_user() -> None:
    team = editor(users=("team-*",))
    config = {"su": "team-a", "nice": "-1", "ulimits": "nofile=4096"}
    old = made(config=config)
    assert fields(team, made(config={**config, "command": "id"}), old) == []
    assert fields(team, made(config={**config, "nice": "-2"}), old) == ["executor_config.nice"]
    other_user = made(config={**config, "su": "team-b"})
    assert fields(team, other_user, old) == ["executor_config.nice", "executor_config.ulimits"]


def test_only_one_role_counts_for_a_job() -> None:
    """The limits of two roles don't add up."""
    http_only = Role("a", RoleLevel.EDITOR, executors=("http",))
    as_team = Role("b", RoleLevel.EDITOR, jobs=("team-a-*",), users=("team-a",))
    both = Access((http_only, as_team))
    assert fields(both, made(config={"su": "team-a"})) == []
    assert fields(both, made(executor="http", config={"method": "GET", "url": "http://a.example"})) == []
    assert fields(both, made("x", config={"su": "team-a"})) == ["executor"]
    assert fields(both, made()) in (["executor"], ["executor_config.su"])


def test_patterns_have_no_other_special_characters() -> None:
    assert fields(editor(users=("*",), owners=("Team [A] *",)), made(owner="Team [A] in Berlin")) == []
    assert fields(editor(owners=("Team [A]",)), made(owner="Team A")) == ["owner"]


def test_who_may_not_edit_writes_nothing() -> None:
    for access in (READ_ACCESS, Access(()), Access((BUILT_IN_ROLES["runner"],))):
        assert fields(access, made()) == [""]
    assert fields(FULL_ACCESS, made()) == fields(Access((BUILT_IN_ROLES["editor"],)), made()) == []


@pytest.mark.parametrize(
    ("su", "allowed"),
    [
        ("team-a", True), ("web-1", True), ("backup:disk", True),
        (None, False), ("root", False), ("0", False), ("team-a:root", False), ("team-a:docker", False),
        ("web-1:web-1", False), ("backup:root", False), ("team-ab", False),
    ],
)  # fmt: skip
def test_jobs_run_as_allowed_users(su: str | None, allowed: bool) -> None:
    team = editor(users=("team-a", "web-*", "backup:disk"))
    found = find_refusals(team, None, made(config={"su": su} if su else {}))
    assert [field for field, _ in found] == ([] if allowed else ["executor_config.su"])
    assert allowed or "team-a or web-* or backup:disk" in found[0][1]


def test_any_user_includes_the_agents() -> None:
    assert fields(editor(users=("*",)), made(config={"cwd": "/root"})) == []


@pytest.mark.parametrize(
    ("job", "field"),
    [
        (made(config={"su": "team-a", "cwd": "/root/x"}), "executor_config.cwd"),
        (made(config={"su": "team-a", "nice": "-1"}), "executor_config.nice"),
        (made(config={"su": "team-a", "ulimits": "core=unlimited"}), "executor_config.ulimits"),
        (made(config={"su": "team-a", "run_dir": "true", "env": "PWD=/root/x"}), "executor_config.env"),
        (
            made(config={"su": "team-a", "run_dir": "true"}, schedules=[{"schedule": "@daily", "env": {"PWD": "/x"}}]),
            "schedules.0.env.PWD",
        ),
        (
            made(config={"su": "team-a", "run_dir": "true"}, parameters=[{"name": "PWD", "default": "/x"}]),
            "parameters.0.name",
        ),
        (http(tlsRootCAsFile="/etc/ca.pem"), "executor_config.tlsRootCAsFile"),
        (http(tlsNoVerifyPeer="true"), "executor_config.tlsNoVerifyPeer"),
        (http(tlsCertificateFile="/etc/agent.pem"), "executor_config.tlsCertificateFile"),
        (made(config={"su": "team-a"}, processors={"files": {"log_dir": "/etc/cron.d"}}), "processors.files"),
        (made(config={"su": "team-a"}, processors={"files": {}}), "processors.files"),
        (
            made(config={"su": "team-a"}, processors={"syslog": {"address": "/run/docker.sock"}}),
            "processors.syslog.address",
        ),
    ],
)
def test_jobs_do_nothing_as_the_agents_user(job: Job, field: str) -> None:
    assert fields(editor(users=("team-a",)), job) == [field]
    assert fields(editor(), job) == []


def test_jobs_may_do_what_needs_no_rights_of_the_agent() -> None:
    team = editor(users=("team-a",))
    for job in (
        http(headers='["A: b"]', tlsNoVerifyPeer="false"),
        http(tlsRootCAs="-----BEGIN CERTIFICATE-----\nMIIB\n-----END CERTIFICATE-----"),
        made(config={"su": "team-a", "run_dir": "true", "env": "LD_PRELOAD=x"}, processors={"log": {}, "syslog": {}}),
        made(config={"su": "team-a"}, processors={"syslog": {"address": "udp://logs.example:514"}}),
        parse_job({"name": "elsewhere", "executor": "external"}),
    ):
        assert fields(team, job) == []


def test_executors_and_nodes() -> None:
    team = editor(executors=("http",), tags={"team": "a", "zone": "eu-*"})
    assert fields(team, made()) == ["executor", "tags.team", "tags.zone"]
    assert fields(team, made(tags={"team": "b", "zone": "us-1:1"})) == ["executor", "tags.team", "tags.zone"]
    job = made(
        tags={"team": "a:1", "zone": "eu-1", "other": "x"},
        executor="http",
        config={"method": "GET", "url": "http://a.example"},
    )
    assert fields(team, job) == []
    files = made(tags={"team": "a"}, processors={"files": {}})
    assert fields(editor(tags={"team": "a"}), files) == ["processors.files"], "servers are no nodes of the team"


def test_limits_on_users_shut_out_executors_that_run_as_the_agent() -> None:
    executors.register_installed(PluginDescription("docker"))
    job = made(executor="docker", config={})
    assert fields(editor(), job) == fields(editor(users=("*",)), job) == []
    assert fields(editor(users=("team-a",)), job) == ["executor"]
    assert fields(editor(users=("team-a",), executors=("*",)), job) == ["executor"], "docker is not meant by name"
    for patterns in (("docker",), ("http", "dock*")):
        assert fields(editor(users=("team-a",), executors=patterns), job) == []


def test_only_those_who_may_write_a_job_set_other_variables_than_its_parameters() -> None:
    job = made(config={"su": "team-a"}, parameters=[{"name": "VERSION", "default": "1"}])
    runner = Access((BUILT_IN_ROLES["runner"],))
    assert find_env_refusals(runner, job, {"VERSION": "2"}) == []
    assert [field for field, _ in find_env_refusals(runner, job, {"VERSION": "2", "LD_PRELOAD": "x"})] == [
        "env.LD_PRELOAD"
    ]
    team = editor(users=("team-a",))
    assert find_env_refusals(team, job, {"LD_PRELOAD": "x"}) == []
    assert find_env_refusals(team, made(config={"su": "root"}), {"LD_PRELOAD": "x"}), "an administrator wrote this job"
    assert find_env_refusals(team, made(config={"su": "team-a", "run_dir": "true"}), {"PWD": "/root/x"})
