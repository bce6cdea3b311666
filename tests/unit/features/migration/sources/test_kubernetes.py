"""Importing Kubernetes CronJobs as jobs."""

import re
from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from dkronpy.core.options.executors import check_executor_config
from dkronpy.core.values.times import parse_rfc3339
from dkronpy.core.values.units import SECOND
from dkronpy.executors.found import installed
from dkronpy.executors.kubernetes.options import read_template
from dkronpy.features.migration.importer.changes import ChangeKind
from dkronpy.features.migration.importer.imported_job import ImportedJob
from dkronpy.features.migration.sources.kubernetes.importer import keep_stored_names, parse_manifests, read_cron_jobs
from dkronpy.util.files.documents import VerbatimFloat
from tests.support.migration.readings import command_of, fires_here, kinds
from tests.support.valid_job import valid_job

installed()
NOW = parse_rfc3339("2026-11-26T16:35:12Z")


def manifest(spec: dict[str, Any] | None = None, job: dict[str, Any] | None = None, **container: Any) -> dict[str, Any]:
    return {
        "apiVersion": "batch/v1",
        "kind": "CronJob",
        "metadata": {"name": "report", "namespace": "shop", "labels": {"team": "db"}},
        "spec": {
            "schedule": "30 2 * * 1-5",
            "timeZone": "Europe/Berlin",
            "jobTemplate": {
                "spec": {
                    "template": {
                        "spec": {
                            "restartPolicy": "Never",
                            "containers": [
                                {"name": "main", "image": "shop:7", "command": ["/opt/report", "a b"], **container}
                            ],
                        }
                    },
                    **(job or {}),
                }
            },
            **(spec or {}),
        },
    }


def read(document: object, runtime: str = "") -> ImportedJob:
    (job,) = read_cron_jobs([("jobs.yml, document 1", document)], "", runtime)
    return job


def one(document: object, runtime: str = "") -> ImportedJob:
    job = read(document, runtime)
    assert not job.problem
    return job


def test_a_cron_job() -> None:
    job = one(
        manifest(
            {"concurrencyPolicy": "Forbid", "startingDeadlineSeconds": 600, "suspend": True},
            {"backoffLimit": 3, "activeDeadlineSeconds": 900},
            args=["--to", "$(TO)", "$(OTHER)", "$$(TO)"],
            env=[{"name": "TO", "value": "ops"}, {"name": "KEY", "valueFrom": {"secretKeyRef": {"name": "s"}}}],
            workingDir="/srv",
            resources={"limits": {"memory": "1Gi"}},
        )
    )
    document = job.document
    assert (document["schedule"], document["timezone"], document["disabled"]) == (
        *("30 2 * * 1-5", "Europe/Berlin", True),
    )
    assert document["concurrency"] == "forbid"
    assert document["catchup"] == {"window": "600s", "policy": "latest"}
    assert document["retries"] == 3
    assert document["metadata"] == {
        "team": "db",
        "imported_from": "jobs.yml, document 1",
        "imported_name": "shop/report",
    }
    config = command_of(job)
    assert config.argv == ("/opt/report", "a b", "--to", "ops", "$(OTHER)", "$(TO)")
    assert (config.env, config.cwd, config.timeout, config.grace) == ({"TO": "ops"}, "/srv", 900 * SECOND, 30 * SECOND)
    told = "\n".join(change.text for change in job.changes)
    assert "env KEY came from secretKeyRef" in told
    assert "containers[0].resources is not imported" in told
    assert "the image shop:7" in told


def test_defaults() -> None:
    document = manifest()
    del document["spec"]["timeZone"]
    job = one(document)
    assert job.document["timezone"] == "UTC"
    assert "zone" in kinds(job)
    assert (job.document["retries"], job.document["concurrency"]) == (6, "allow")
    assert job.document["catchup"] == {"window": "3650d", "policy": "latest"}


@pytest.mark.parametrize(
    "schedule",
    ["*/90 * * * *", "0 */2 */2 * MON", "@daily", "@weekly", "15 10 1,15 JAN-MAR ?", "TZ=Asia/Tokyo 5 4 * * *"],
)
def test_the_schedule_matches_kubernetes(schedule: str) -> None:
    job = one(manifest({"schedule": schedule}))
    assert job.source_fires is not None
    assert job.source_fires(NOW, 6) == fires_here(job, NOW, 6) != []


def test_containers_run_with_the_given_runtime() -> None:
    job = one(manifest(env=[{"name": "A", "value": "1"}], args=["-v"], workingDir="/w"), "docker")
    config = command_of(job)
    assert config.argv == (
        *("docker", "run", "--rm", "--env=A", "--workdir=/w", "--entrypoint=/opt/report", "shop:7", "a b", "-v"),
    )
    assert config.env == {"A": "1"}
    assert command_of(one(manifest(command=None), "podman --remote")).argv == (
        "podman",
        "--remote",
        "run",
        "--rm",
        "shop:7",
    )


def pod_of(job: ImportedJob) -> Any:
    """Return the pod's spec that a job has kept."""
    assert job.document["executor"] == "kubernetes"
    assert not check_executor_config("kubernetes", {**job.document["executor_config"]})
    return read_template(job.document["executor_config"]["template"]).pod


def test_the_whole_pod_is_kept_in_the_cluster() -> None:
    document = manifest(
        None,
        {"activeDeadlineSeconds": 900, "completions": 3, "ttlSecondsAfterFinished": 5},
        env=[{"name": "KEY", "valueFrom": {"secretKeyRef": {"name": "s", "key": "k"}}}],
        resources={"limits": {"cpu": VerbatimFloat("0.50")}},
    )
    template = document["spec"]["jobTemplate"]["spec"]["template"]
    template["metadata"] = {"annotations": {"a": "b"}, "creationTimestamp": None}
    template["spec"]["containers"].append({"name": "proxy", "image": "proxy:1"})
    template["spec"] |= {"serviceAccountName": "reporter", "volumes": [{"name": "v", "emptyDir": {}}]}
    document["spec"]["jobTemplate"]["metadata"] = {"labels": {"queue": "batch"}}
    job = one(document, "kubernetes")
    config = job.document["executor_config"]
    assert (config["namespace"], config["timeout"], config["kill_grace"]) == ("shop", "900s", "30s")
    pod = pod_of(job)
    assert {key: pod[key] for key in ("serviceAccountName", "volumes")} == {
        "serviceAccountName": "reporter",
        "volumes": [{"name": "v", "emptyDir": {}}],
    }
    assert [container["name"] for container in pod["containers"]] == ["main", "proxy"]
    assert pod["containers"][0]["env"][0]["valueFrom"] == {"secretKeyRef": {"name": "s", "key": "k"}}
    assert pod["containers"][0]["resources"] == {"limits": {"cpu": "0.50"}}
    found = read_template(config["template"])
    assert (found.metadata["labels"], found.pod_metadata["annotations"]) == ({"queue": "batch"}, {"a": "b"})
    left_out = [change.text for change in job.changes if change.kind is ChangeKind.LEFT_OUT]
    assert left_out == ["jobTemplate.spec.completions is not imported"]


def test_pods_that_are_more_than_a_command_stay_in_the_cluster() -> None:
    inside = one(manifest(command=None))
    assert pod_of(inside)["containers"][0]["image"] == "shop:7"
    assert "its command is inside its image, so it still runs in the cluster" in str(inside.changes)
    document = manifest()
    document["spec"]["jobTemplate"]["spec"]["template"]["spec"]["containers"].append({"name": "b", "image": "b"})
    assert len(pod_of(one(document))["containers"]) == 2
    assert "use --runtime kubernetes to keep them all" in read(document, "docker").problem


def test_lists_and_other_kinds() -> None:
    listed = {"kind": "List", "items": [manifest(), {"kind": "Service"}, manifest()]}
    told: list[str] = []
    documents = [("a", {"kind": "Deployment"}), ("b", listed), ("c", "text"), ("d", None), ("e", {"a": 1})]
    jobs = read_cron_jobs(documents, "k8s-", "", told.append)
    assert told == ["only CronJobs are imported. Left out: 1 Deployment, 1 Service, 1 without a kind"]
    assert [(job.name, job.location) for job in jobs] == [
        ("k8s-report", "b, items[0]"),
        ("k8s-report-2", "b, items[2]"),
    ]


def test_every() -> None:
    job = one(manifest({"schedule": "@every 90m"}))
    assert job.document["schedule"] == "@every 90m"
    assert "every" in kinds(job)


@pytest.mark.parametrize(
    ("change", "message"),
    [
        ({"schedule": "* * * *"}, "spec.schedule: '* * * *' must have five fields"),
        ({"schedule": "61 * * * *"}, "spec.schedule: '61' is not a valid minute"),
        ({"schedule": "~ * * * *"}, "Kubernetes rejects"),
        ({"schedule": "@manually"}, "Kubernetes rejects"),
        ({"schedule": ""}, "spec.schedule: is missing"),
        ({"schedule": [5]}, "schedule: must be a string"),
        ({"timeZone": "Mars/Base"}, "no time zone"),
        ({"suspend": "maybe"}, "suspend: 'maybe' must be true or false"),
        ({"startingDeadlineSeconds": "0100"}, "startingDeadlineSeconds: must be a whole number"),
        ({"concurrencyPolicy": "Maybe"}, "spec.concurrencyPolicy: 'Maybe' must be one of"),
        ({"startingDeadlineSeconds": -1}, "startingDeadlineSeconds: must be a whole number"),
        ({"jobTemplate": []}, "spec.jobTemplate: must be an object"),
        ({"jobTemplate": {}}, "template.spec.containers: is missing"),
    ],
)
def test_rejects_unsupported_cron_jobs(change: dict[str, Any], message: str) -> None:
    assert message in read(manifest(change)).problem


@pytest.mark.parametrize(
    ("container", "message"),
    [
        ({"command": "text"}, "must be a list of strings"),
        ({"env": [{"name": "a-b", "value": ""}]}, "env[0].name"),
        ({"env": [1]}, "env: must be a list of objects"),
    ],
)
def test_rejects_unsupported_containers(container: dict[str, Any], message: str) -> None:
    assert message in read(manifest(**container)).problem


@pytest.mark.parametrize(
    ("text", "disabled"), [("yes", True), ("On", True), ("true", True), ("no", False), ("", False)]
)
def test_booleans_of_yaml_1_1(text: str, disabled: bool) -> None:
    ((_, document),) = parse_manifests(f"kind: CronJob\nspec:\n  suspend: {text}\n", "a.yml")
    assert isinstance(document, dict)
    assert one(manifest(document["spec"])).document["disabled"] is disabled


@pytest.mark.parametrize("suspend", [False, True])
def test_the_mark_of_a_cutover_is_no_metadata(suspend: bool) -> None:
    document = manifest({"suspend": suspend})
    document["metadata"]["annotations"] = {"dkronpy/switched": "2026-11-02T12:00:20Z"}
    job = one(document)
    assert (job.was_cut_over, "dkronpy/switched" in job.document["metadata"]) == (suspend, False)


def test_labels_and_annotations_that_are_left_out_are_named_in_order() -> None:
    document = manifest()
    document["metadata"]["labels"] = {f"k{number}": "x" for number in range(92)}
    document["metadata"]["annotations"] = dict.fromkeys("fedcba", "x" * 1001)
    job = one(document)
    too_long, too_many = (change.text for change in job.changes if "labels and annotations" in change.text)
    assert (too_long.rpartition(": ")[2], too_many.rpartition(": ")[2]) == ("f, e, d, c, b, a", "k90, k91")
    assert ("k89" in job.document["metadata"], "k90" in job.document["metadata"]) == (True, False)


def test_numbers_and_texts_that_say_the_same() -> None:
    ((_, document),) = parse_manifests("args: [1.10, -p, 80, true, 0815]\nenv: [{name: A, value: 1.10}]", "a.yml")
    assert isinstance(document, dict)
    made = manifest(
        {"startingDeadlineSeconds": "600"}, {"backoffLimit": "2"}, args=document["args"], env=document["env"]
    )
    job = one(made)
    assert command_of(job).argv[2:] == ("1.10", "-p", "80", "true", "0815")
    assert command_of(job).env == {"A": "1.10"}
    assert (job.document["retries"], job.document["catchup"]["window"]) == (2, "600s")


@pytest.mark.parametrize(
    ("schedule", "deadline", "concurrency"),
    [
        ("30 2 * * *", None, "queue_newest"),
        ("*/5 * * * *", 300, "queue_newest"),
        ("*/5 * * * *", 200, "forbid"),
        ("0 9-17 * * *", 3600, "forbid"),
        ("@every 10m", 600, "queue_newest"),
    ],
)
def test_forbid_starts_a_missed_fire_when_the_run_ends(schedule: str, deadline: int | None, concurrency: str) -> None:
    spec = {"concurrencyPolicy": "Forbid", "schedule": schedule, "startingDeadlineSeconds": deadline}
    assert one(manifest(spec)).document["concurrency"] == concurrency


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ('kind: CronJob\nmetadata: {name: {{ include "a.name" . }}}', "a.yml is a template of Helm: render it first"),
        ("schedule: '{{ .Values.schedule }}'", "a.yml is a template of Helm"),
        ("{{- if $a }}\nkind: CronJob\n{{- end }}", "If it is a template of Helm, render it first"),
        ("schedule: */5 * * * *", "a.yml: line 1, column 12: put the schedule in quotes"),
    ],
)
def test_rejects_files_that_are_no_manifests(text: str, message: str) -> None:
    with pytest.raises(ValueError, match=re.escape(message)):
        parse_manifests(text, "a.yml")


def test_templates_of_commands_are_no_templates_of_helm() -> None:
    assert parse_manifests("args: [ps, --format, '{{.Names}}']", "a.yml")[0][1] == {
        "args": ["ps", "--format", "{{.Names}}"]
    }


VALUES = st.recursive(
    st.one_of(st.none(), st.booleans(), st.integers(), st.text(max_size=5)),
    lambda inner: st.one_of(st.lists(inner, max_size=2), st.dictionaries(st.text(max_size=5), inner, max_size=2)),
    max_leaves=5,
)


@settings(max_examples=50)
@given(st.data(), VALUES)
def test_any_value_anywhere_is_read_or_rejected(data: st.DataObject, value: object) -> None:
    document = manifest(
        {"suspend": False, "concurrencyPolicy": "Allow"},
        {"backoffLimit": 1},
        args=["a"],
        env=[{"name": "A", "value": "1"}],
    )
    place: Any = document
    while True:
        key = data.draw(st.sampled_from(sorted(place) if isinstance(place, dict) else range(len(place))))
        if isinstance(place[key], dict | list) and place[key] and data.draw(st.booleans()):
            place = place[key]
            continue
        place[key] = value
        break
    for job in read_cron_jobs([("file", document)], "", ""):
        assert job.problem or job.document["executor"] in ("shell", "kubernetes")


def load(jobs: dict[str, Any], *full_names: str, prefix: str = "") -> list[str]:
    """Import CronJobs, given as namespace/name, into `jobs`. Return the names of their jobs."""
    documents = [("a.yml", manifest()) for _ in full_names]
    for (_, document), full_name in zip(documents, full_names, strict=True):
        document["metadata"]["namespace"], _, document["metadata"]["name"] = full_name.partition("/")
    named = keep_stored_names(read_cron_jobs(documents, prefix, ""), jobs.values(), prefix)
    for job in named:
        jobs.setdefault(job.name, valid_job(job.document).to_document())
    return [job.name for job in named]


def test_cron_jobs_of_two_namespaces_keep_their_jobs() -> None:
    jobs: dict[str, Any] = {}
    assert load(jobs, "a/x", "b/x", "b/y-1") == ["x", "x-2", "y-1"]
    assert load(jobs, "b/y-1", "b/x", "c/x") == ["y-1", "x-2", "x-3"]
    assert load(jobs, "/x", "/y-1") == ["x", "y-1"]
    assert load(jobs, "c/y-1") == load(jobs, "c/y-1") == ["y-1-2"]
    assert load(jobs, "a/x", prefix="db-") == ["db-x"]
    assert load(jobs, "a/x") == ["x"]


def test_cron_jobs_that_0_1_imported_are_recognised_by_name() -> None:
    jobs: dict[str, Any] = {}
    load(jobs, "a/x", "a/y")
    for job in jobs.values():
        del job["metadata"]["imported_name"]
    assert load(jobs, "a/y", "a/x") == ["y", "x"]
