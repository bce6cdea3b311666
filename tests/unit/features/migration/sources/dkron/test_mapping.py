"""Converting Dkron's jobs and executions."""

import json
from typing import Any

import pytest

from dkronpy.api.jobs.dialects import Dialect
from dkronpy.core.model.names import to_job_name
from dkronpy.core.model.runs.execution import ExecutionState
from dkronpy.core.model.runs.execution_spec import parse_execution
from dkronpy.core.values.times import parse_rfc3339
from dkronpy.features.migration.importer.changes import ChangeKind
from dkronpy.features.migration.importer.dump import DkronDump, DumpError, dump_from_documents, dump_from_pairs
from dkronpy.features.migration.importer.imported_job import ImportedJob
from dkronpy.features.migration.sources.dkron.importer import convert_dump
from tests.support.mentions import Mentions
from tests.support.migration.dkron_data import V1, V4_EXECUTIONS, V4_JOBS
from tests.support.valid_job import valid_job

NOW = parse_rfc3339("2026-11-21T12:34:56Z")
ZERO = "0001-01-01T00:00:00Z"


def v1(name: str = "job1", **fields: Any) -> dict[str, Any]:
    """Return a job as in an answer of Dkron 1."""
    return {
        "name": name,
        "timezone": "UTC",
        "schedule": "0 0 * * * *",
        "owner": "",
        "owner_email": "",
        "success_count": 0,
        "error_count": 0,
        "last_success": ZERO,
        "last_error": ZERO,
        "disabled": False,
        "tags": None,
        "retries": 0,
        "dependent_jobs": None,
        "parent_job": "",
        "processors": None,
        "concurrency": "allow",
        "executor": "shell",
        "executor_config": {"command": "date"},
        "status": "success",
        "next": ZERO,
        **fields,
    }


def v4(name: str = "job1", **fields: Any) -> dict[str, Any]:
    return {**v1(name), "id": name, "displayname": "", "metadata": None, "ephemeral": False, "status": "", **fields}


def run(group: int, *, job: str = "job1", attempt: int = 1, success: bool = True, **fields: Any) -> dict[str, Any]:
    """Return an execution as in an answer of Dkron 1."""
    found = {
        "job_name": job,
        "started_at": "2026-11-21T10:00:00Z",
        "finished_at": "2026-11-21T10:00:01Z",
        "node_name": "n1",
        "group": group,
        "attempt": attempt,
        **fields,
    }
    return found | {"success": True} if success else found


def take(*jobs: dict[str, Any], executions: dict[str, Any] | None = None) -> list[ImportedJob]:
    return convert_dump(dump_from_documents(list(jobs), executions), now=NOW)


def kinds(job: ImportedJob) -> list[ChangeKind]:
    assert not job.problem
    return [change.kind for change in job.changes]


def test_converts_all_jobs_of_a_real_dkron_1() -> None:
    found = {job.name: job for job in convert_dump(dump_from_documents(V1), now=NOW)}
    assert found.keys() == {job["name"] for job in V1["jobs"]}
    assert not any(job.problem for job in found.values())
    assert {name: len(job.executions) for name, job in found.items()} == {
        name: len(listed) for name, listed in V1["executions"].items()
    }
    assert {kind for job in found.values() for kind in kinds(job)} == {ChangeKind.EVERY}
    assert found["weekdays"].document["processors"] == {"files": {"forward": "true"}}
    statuses = {name: job.document["status"] for name, job in found.items()}
    assert (statuses["failing"], statuses["job1"], statuses["once"]) == ("failed", "success", "")


def test_converts_all_jobs_of_a_real_dkron_4() -> None:
    found = convert_dump(
        dump_from_documents(json.loads(V4_JOBS.read_text()), json.loads(V4_EXECUTIONS.read_text())), now=NOW
    )
    assert len(found) == 9
    assert not any(job.problem for job in found)
    assert {job.name: kinds(job) for job in found if job.changes} == {
        "failing": [ChangeKind.EVERY],
        "job1": [ChangeKind.EVERY],
        "logs": [ChangeKind.NAMED_ZONE],
    }


@pytest.mark.parametrize(
    ("original", "name"),
    [
        ("backup-db_2", "backup-db_2"),
        ("größe", "größe"),
        ("Nightly Report!", "nightly-report-"),
        ("Größe", "größe"),
        ("日本", "---cf2abf0c"),
    ],
)
def test_converts_names(original: str, name: str) -> None:
    assert to_job_name(original) == name


def test_long_names_stay_unique() -> None:
    one, other = to_job_name("x" * 80 + "1"), to_job_name("x" * 80 + "2")
    assert one != other
    assert len(one) == len(other) == 64


def test_a_renamed_job_keeps_its_display_name_parent_and_hash() -> None:
    long = "j" * 70
    parent, child = take(v4(long, schedule="~ 0 3 * * *"), v4("child", parent_job=long, schedule=""))
    assert kinds(parent) == [ChangeKind.NAME]
    assert parent.document["displayname"] == long
    assert parent.document["hash_id"] == long
    assert child.document["parent_job"] == parent.name


def test_name_collisions_are_reported() -> None:
    one, other = take(v1("a b"), v1("a.b"))
    assert not one.problem
    assert other.problem == Mentions("'a.b' … 'a b' … 'a-b'")


@pytest.mark.parametrize(
    ("value", "written", "expected"),
    [
        ("web", "web", []),
        ("web:2", "web:2", []),
        ("1.2.5", "1.2.5", []),
        ("web|db", "web|db", [ChangeKind.PATTERN]),
        ("web.*", "web.*", [ChangeKind.PATTERN]),
        ("web:0", "web", [ChangeKind.COUNT]),
    ],
)
def test_tags_of_dkron_1(value: str, written: str, expected: list[ChangeKind]) -> None:
    (job,) = take(v1(tags={"role": value}))
    assert job.document["tags"] == {"role": written}
    assert kinds(job) == expected


@pytest.mark.parametrize(
    ("tags", "nodes", "written", "said"),
    [
        ({"expect": "3:1"}, [], {"server": "true:1"}, "selects the servers"),
        ({"expect": "3:2", "server": "true:1", "dc": "eu"}, ["a"], {"server": "true:1", "dc": "eu"}, "the servers"),
        ({"bootstrap": "1"}, ["a", "a"], {"node": "a"}, "selects a, where it ran"),
        ({"version": "4.0.9:1"}, ["a"], {"node": "a:1"}, "selects a, where it ran"),
        ({"version": "4.0.9"}, ["a", "b"], {"version": "4.0.9"}, "does not run … ran on a, b"),
        ({"version": "4.0.9", "node": "b"}, ["a"], {"version": "4.0.9", "node": "b"}, "does not run"),
        ({"bootstrap": "1"}, [], {"bootstrap": "1"}, "does not run"),
        ({"expect": "3:0"}, ["a"], {"expect": "3:0"}, "selects no node"),
        ({"role": "dkron:1"}, ["a"], {"role": "dkron:1"}, "sets its own role"),
    ],
)
def test_tags_that_dkron_gave_its_nodes(
    tags: dict[str, str], nodes: list[str], written: dict[str, str], said: str
) -> None:
    executions = [run(group, node_name=node) for group, node in enumerate(nodes, 1)]
    (job,) = take(v4(tags=tags), executions={"job1": executions})
    assert job.document["tags"] == written
    assert [change.text for change in job.changes] == [Mentions(said)]


def test_the_version_tag_is_the_users_own_in_dkron_1() -> None:
    (job,) = take(v1(tags={"version": "2", "dkron_version": "1.2.5"}), executions={"job1": [run(1)]})
    assert job.document["tags"] == {"version": "2", "node": "n1"}


def test_tags_of_dkron_4() -> None:
    (job,) = take(v4(tags={"role": "web|db", "zone": "a:b:1"}))
    assert job.document["tags"] == {"role": "web|db", "zone": "a"}
    assert kinds(job) == [ChangeKind.COUNT]


@pytest.mark.parametrize("value", ["web:many", "a:b:1"])
def test_ignores_meaningless_tag_counts(value: str) -> None:
    (job,) = take(v1(tags={"role": value}))
    assert job.problem.startswith(f"tags.role: {value!r} has an invalid count")


@pytest.mark.parametrize(
    ("fields", "written", "expected"),
    [
        ({"tags": {"role": "web:0"}}, {"tags": {"role": "web:0"}}, ChangeKind.COUNT),
        ({"tags": {"role": "web:many"}}, {"tags": {"role": "web:0"}}, ChangeKind.COUNT),
        ({"executor": "", "executor_config": None}, {"executor": ""}, ChangeKind.MEANING),
        ({"executor_config": {"cwd": "/"}}, {"executor_config": {"cwd": "/"}}, ChangeKind.MEANING),
        (
            {"executor_config": {"command": "date", "shell": "yes"}},
            {"executor_config": {"command": "date"}},
            ChangeKind.MEANING,
        ),
        ({"retries": 500}, {"retries": 100}, ChangeKind.MEANING),
        ({"expires_at": "9999-12-31T00:00:00Z"}, {"expires_at": None}, ChangeKind.MEANING),
        ({"schedule": "0 0 0 30 2 *"}, {"schedule": "@manually"}, ChangeKind.FIELDS),
        (
            {"schedule": "@at 2999-01-01T00:00:00Z", "next": "2999-01-01T00:00:00Z"},
            {"schedule": "@manually"},
            ChangeKind.FIELDS,
        ),
        ({"processors": {"log": {"forward": "?"}}}, {"processors": {"log": {}}}, ChangeKind.PROCESSOR),
    ],
)
def test_whatever_dkron_4_stores_arrives(fields: dict[str, Any], written: dict[str, Any], expected: ChangeKind) -> None:
    (job,) = take(v4(**{"timezone": "UTC", "schedule": "0 0 0 * * *", **fields}))
    assert {field: job.document.get(field) for field in written} == written
    assert kinds(job) == [expected]
    assert valid_job(job.document, Dialect.BACKUP).name == "job1"


def test_several_tag_counts() -> None:
    (job,) = take(v1(tags={"role": "web:1", "dc": "eu:2"}))
    assert kinds(job) == [ChangeKind.COUNT]


def test_a_job_with_a_missing_parent_never_runs() -> None:
    (job,) = take(v1(parent_job="gone", schedule=""))
    assert (job.document["schedule"], job.document.get("parent_job")) == ("@manually", None)
    assert kinds(job) == [ChangeKind.PARENT]


def test_processors() -> None:
    config = {"forward": True, "limit": 5, "path": "/x", "reporting_node": "n1"}
    (job,) = take(v1(processors={"files": config}))
    assert job.document["processors"] == {"files": {"forward": "true", "limit": "5", "path": "/x"}}
    assert [change.text.partition(" ")[0] for change in job.changes] == [
        "processors.files.limit:",
        "processors.files.path:",
    ]
    assert kinds(job) == [ChangeKind.PROCESSOR, ChangeKind.PROCESSOR]


def test_http_without_codes() -> None:
    config = {"method": "GET", "url": "http://localhost/"}
    with_codes = {**config, "expectCode": "200"}
    one, other = take(
        v1("one", executor="http", executor_config=config), v1("other", executor="http", executor_config=with_codes)
    )
    assert (kinds(one), kinds(other)) == ([ChangeKind.CODES], [])


def test_an_http_job_uses_no_proxy_and_reports_an_expected_redirect() -> None:
    config = {"method": "GET", "url": "http://localhost/", "expectCode": "200,302"}
    (job,) = take(v4(executor="http", executor_config=config))
    assert job.document["executor_config"] == {**config, "noProxy": "true"}
    assert kinds(job) == [ChangeKind.CODES]


def test_numbers_and_booleans_in_maps_of_texts() -> None:
    (job,) = take(v4(tags={"rack": 7}, executor_config={"command": "date", "shell": True, "timeout": 30, "cwd": None}))
    assert job.document["tags"] == {"rack": "7"}
    assert job.document["executor_config"] == {"command": "date", "shell": "true", "timeout": "30"}


@pytest.mark.parametrize(
    ("fields", "problem"),
    [
        ({"schedule": "0 0 25 * * *"}, "schedule: '25' … hour"),
        ({"schedule": "* * * *"}, "schedule: Dkron 1 … 4 fields"),
        ({"schedule": 5}, "schedule: must be a string"),
        ({"tags": ["web"]}, "tags: must be an object"),
        ({"tags": {"role": [1]}}, "tags: … strings"),
        ({"processors": {"log": "x"}}, "log: must be an object"),
    ],
)
def test_problems_are_reported(fields: dict[str, Any], problem: str) -> None:
    (job,) = take(v1(**fields))
    assert job.problem == Mentions(problem)
    assert job.document == {}


def test_status_is_that_of_the_newest_finished_group() -> None:
    def status(*runs: dict[str, Any]) -> str:
        (job,) = take(v1(success_count=1), executions={"job1": list(runs)})
        return job.document["status"]

    assert status(run(1, success=False), run(2)) == "success"
    assert status(run(1), run(2, success=False)) == "failed"
    assert status(run(2, success=False), run(2, attempt=2)) == "partially_failed"
    assert status(run(1), run(2, success=False, finished_at=ZERO)) == "success"
    assert status() == "success"


def test_ignores_duplicate_executions_and_those_of_other_jobs() -> None:
    listed = [run(1, success=False, finished_at=ZERO), run(1), run(5, job="job10")]
    (job,) = take(v1(), executions={"job1": listed})
    assert [(execution["group"], execution["success"]) for execution in job.executions] == [(1, True)]


def test_a_retry_that_ended_before_it_started_was_still_running() -> None:
    times = {"started_at": "2026-01-01T00:00:05Z", "finished_at": "2026-01-01T00:00:04Z"}
    (job,) = take(v4(), executions={"job1": [run(1, attempt=2, success=False, **times)]})
    assert parse_execution(job.executions[0], "job1")[0].state is ExecutionState.LOST


def test_output() -> None:
    listed = [
        run(1, output="Z3L8w59lCg=="),
        run(2, output="oldest\n", id="1-n1"),
        run(3, success=False, finished_at=ZERO),
    ]
    (job,) = take(v1(), executions={"job1": listed})
    first, second, third = (parse_execution(execution, "job1") for execution in job.executions)
    assert first[1] is not None
    assert first[1].data == b"gr\xfc\xc3\x9fe\n"
    assert second[1] is not None
    assert second[1].data == b"oldest\n"
    assert (first[0].state, first[0].output_size) == (ExecutionState.SUCCESS, 7)
    assert (third[0].state, third[0].finished, third[1]) == (ExecutionState.LOST, None, None)


def test_keys_of_a_store() -> None:
    pairs = [
        ("/dkron/jobs/job1", json.dumps(v1()).encode()),
        ("dkron/executions/job1/2-n1", json.dumps(run(2)).encode()),
        ("dkron/executions/job1/1-n1", json.dumps(run(1)).encode()),
        ("dkron/leader", b"n1"),
        ("dkron/jobs", b"\x01"),
        ("other/jobs/job2", b"{}"),
    ]
    assert dump_from_pairs(pairs, "dkron") == DkronDump((v1(),), {"job1": (run(1), run(2))})
    with pytest.raises(DumpError, match=r"no jobs.*'cron'"):
        dump_from_pairs(pairs, "cron")
    with pytest.raises(DumpError, match="dkron/jobs/job1: is not JSON"):
        dump_from_pairs([("dkron/jobs/job1", b"{")], "dkron")


@pytest.mark.parametrize(
    ("documents", "message"),
    [
        ([{}], "jobs: must be a list"),
        ([["x"]], r"jobs\[0\]: must be an object"),
        ([[], "x"], "executions: must be an object"),
        ([[], [{"group": 1}]], r"executions\[0\]\.job_name: is missing"),
        ([[], {"a": {}}], "executions.a: must be a list"),
        ([[], {"a": [1]}], r"executions.a\[0\]: must be an object"),
    ],
)
def test_rejects_invalid_documents(documents: list[Any], message: str) -> None:
    with pytest.raises(DumpError, match=message):
        dump_from_documents(*documents)
