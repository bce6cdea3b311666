"""A job that has changed in its old scheduler since the import, with each kind of scheduler."""

import copy
import json
import os
import time
from collections.abc import Generator
from pathlib import Path
from typing import Any

import pytest
import yaml
from msgspec.structs import replace

from dkronpy.core.model.job import CutoverMarker, Job
from dkronpy.features.migration.cutover import driver_calls
from dkronpy.features.migration.importer.dump import DkronDump
from dkronpy.features.migration.importer.imported_job import ImportedJob
from dkronpy.features.migration.model.migration import (
    CutoverResult,
    DriverOperation,
    DriverRequest,
    MigratingJob,
    Observation,
)
from dkronpy.features.migration.sources.dkron import cutover
from dkronpy.features.migration.sources.dkron.importer import convert_dump
from dkronpy.features.migration.sources.dsari.importer import read_dsari
from dkronpy.features.migration.sources.kubernetes.importer import parse_manifests, read_cron_jobs
from dkronpy.features.migration.sources.systemd import driver as systemd_driver
from dkronpy.features.migration.sources.systemd.importer import read_timers
from tests.support.mentions import Mentions
from tests.support.migration.cron_machine import APP, CronMachine
from tests.support.migration.old_dkron import START, OldDkron
from tests.support.outside.cloud_api import cloud_api, write_kubeconfig
from tests.support.outside.fake_api import serving
from tests.support.systemd import Systemd, needs_systemd


def shadow_of(job: ImportedJob, *dependents: MigratingJob) -> MigratingJob:
    assert job.counterpart is not None, job.problem
    return MigratingJob(Job(job.name, schedule="@daily", shadow=True), job.counterpart, START, dependents)


def edited(subject: MigratingJob, **fields: Any) -> MigratingJob:
    return replace(subject, job=replace(subject.job, **fields))


def observed(subject: MigratingJob) -> Observation:
    return driver_calls.handle_request(DriverRequest(DriverOperation.OBSERVE, (subject,))).observations[0]


def switched(operation: DriverOperation, subject: MigratingJob) -> CutoverResult:
    if operation in (DriverOperation.STOP, DriverOperation.RESUME):
        subject = edited(subject, handover=CutoverMarker(open=True))
    return driver_calls.handle_request(DriverRequest(operation, (subject,))).switched[0]


def change(subject: MigratingJob) -> str:
    """Return the change that a poll finds. A cutover must refuse for the same reason."""
    if changed := observed(subject).changed:
        assert switched(DriverOperation.CHECK_STOP, subject).refused == changed
    return changed


# ---- Dkron.


@pytest.fixture
def old(monkeypatch: pytest.MonkeyPatch) -> Generator[OldDkron]:
    with serving() as server:
        dkron = OldDkron(server)
        monkeypatch.setattr(cutover, "sleep", dkron.sleep)
        monkeypatch.setattr(cutover, "time_ns", lambda: dkron.now)
        fields = {"executor_config": {"command": "old"}, "disabled": False, "metadata": None}
        dkron.add("export", 30, dependent_jobs=["upload"], processors={"log": {}}, **fields)
        dkron.add("upload", 30, parent_job="export", **fields)
        yield dkron


def imported_from(old: OldDkron) -> MigratingJob:
    export, *others = convert_dump(DkronDump(copy.deepcopy((*old.jobs.values(),)), {}, old.server.url), now=old.now)
    return shadow_of(export, *map(shadow_of, others))


def test_a_changed_command_counts_until_it_is_imported_again(old: OldDkron) -> None:
    export = imported_from(old)
    old.jobs["export"] |= {"success_count": 7, "status": "success", "processors": {"log": {"reporting_node": "a"}}}
    assert change(edited(export, executor_config={"command": "mine"}, timezone="Asia/Tokyo")) == ""
    old.jobs["export"]["executor_config"] = {"command": "fixed"}
    assert change(export) == Mentions("its definition … executor_config … import it again … --replace")
    assert change(imported_from(old)) == ""


def test_dependents_that_are_new_changed_or_gone(old: OldDkron) -> None:
    export = imported_from(old)
    old.jobs["upload"]["dependent_jobs"] = ["announce"]
    old.add("announce", 30, parent_job="upload")
    assert change(export) == Mentions("announce runs after it there, but not here … import … disable")
    old.jobs["announce"]["disabled"] = True
    assert change(export) == ""
    old.jobs["upload"]["executor_config"] = {"command": "fixed"}
    assert change(export) == Mentions("its dependent upload … executor_config")
    del old.jobs["upload"]
    assert change(export) == Mentions("upload was deleted there")
    assert change(replace(export, dependents=())) == ""


def test_a_job_that_was_disabled_there_does_not_start_here(old: OldDkron) -> None:
    export = imported_from(old)
    old.jobs["export"]["disabled"] = True
    assert change(export) == Mentions("(disabled)")
    assert change(edited(export, disabled=True)) == "", "the sides agree"
    assert change(imported_from(old)) == "", "it was imported like this"


def test_a_change_between_the_check_and_the_cut(old: OldDkron) -> None:
    export = imported_from(old)
    assert switched(DriverOperation.CHECK_STOP, export) == CutoverResult("export")
    old.jobs["export"]["executor_config"] = {"command": "fixed"}
    assert switched(DriverOperation.STOP, export).refused == Mentions("executor_config")
    assert not old.jobs["export"]["disabled"]


def test_a_change_after_the_cut_stops_neither_the_switch_nor_the_way_back(old: OldDkron) -> None:
    export = imported_from(old)
    old.sleep(15)  # Dkron may still store a run of the full minute for ten seconds
    cut = switched(DriverOperation.STOP, export).cut
    assert (bool(cut), observed(edited(export, shadow=False)).changed) == (True, "")
    old.jobs["export"]["executor_config"] = {"command": "fixed"}
    assert switched(DriverOperation.STOP, export).cut == cut, "a new leader repeats the request"
    here = edited(export, shadow=False)
    assert observed(here).changed == Mentions("(executor_config)")
    assert switched(DriverOperation.CHECK_RESUME, here) == CutoverResult("export")


def test_a_counterpart_of_an_earlier_release_learns_its_definition(old: OldDkron) -> None:
    export = imported_from(old)
    assert observed(export).unrecorded == {}
    earlier = replace(export, counterpart=replace(export.counterpart, definition={}))
    assert (change(earlier), observed(earlier).unrecorded) == ("", {"export": export.counterpart.definition})


# ---- The other schedulers.


@pytest.mark.parametrize(
    ("text", "part"),
    [
        ("# new\nDB=one\n\n1 * * * * root other\n30  2 * * * root backup\nBELOW=1\n", ""),
        ("DB=two\n30 2 * * * root backup\n", "variables"),
        ("DB=one\nMAILTO=\n30 2 * * * root backup\n", "variables"),
        ("DB=one\n30 2 1 * * root backup\n", "schedule"),
    ],
)
def test_cron(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, text: str, part: str) -> None:
    machine = CronMachine(tmp_path)
    monkeypatch.setattr(driver_calls, "load_driver", lambda _: machine.driver)
    (backup,) = machine.imported("DB=one\n30 2 * * * root backup\n", shadow=True)
    machine.write(APP, text)
    assert change(backup) == (part and Mentions(f"({part})"))
    assert bool(switched(DriverOperation.STOP, backup).cut) == (not part) == ("took job" in machine.app.read_text())


@needs_systemd[0]
@needs_systemd[1]
def test_systemd(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    with Systemd(tmp_path) as systemd:
        monkeypatch.setenv("PATH", f"{systemd.bin}:{os.environ['PATH']}")
        systemd.write("etc/systemd/system/a.service", "[Service]\nExecStart=/bin/true\n")
        timer = systemd.write("etc/systemd/system/a.timer", "[Timer]\nOnCalendar=2190-01-01\n")
        monkeypatch.setattr(systemd_driver, "SYSTEM_UNIT_DIRS", [timer.parent])
        subject = shadow_of(read_timers([timer], "", time.time_ns())[0])
        systemd.run("systemctl", "start", "a.timer")
        first = observed(subject)
        assert first.changed == ""
        subject = replace(subject, counterpart=replace(subject.counterpart, definition=first.unrecorded["a"]))
        drop_in = systemd.write("etc/systemd/system/a.service.d/more.conf", "[Service]\nEnvironment=DB=two\n")
        assert change(subject) == Mentions("([Service])")
        drop_in.write_text("[Service]\nExecStart=\n")
        assert change(subject) == Mentions("[Service]"), "it can no longer be imported"
        drop_in.unlink()
        systemd.run("systemctl", "stop", "a.timer")
        assert change(subject) == Mentions("(disabled)")


def test_kubernetes(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    sample = (Path(__file__).parents[3] / "data/kubernetes/cronjobs-and-jobs.yaml").read_text()
    live = next(item for item in yaml.safe_load(sample)["items"] if item["kind"] == "CronJob")
    container = live["spec"]["jobTemplate"]["spec"]["template"]["spec"]["containers"][0]
    written = {key: container[key] for key in ("name", "image", "command", "args", "env") if key in container}
    template = {"spec": {"template": {"spec": {"containers": [written]}}}}
    spec = {key: value for key, value in live["spec"].items() if value != "Allow"} | {"jobTemplate": template}
    manifest = {
        "kind": "CronJob",
        "metadata": {key: live["metadata"][key] for key in ("name", "namespace")},
        "spec": spec,
    }
    from_server, from_file = (
        shadow_of(read_cron_jobs(parse_manifests(text, "a file"), "", "kubernetes")[0])
        for text in (sample, json.dumps(manifest))
    )
    with cloud_api() as api:
        monkeypatch.setenv("KUBECONFIG", str(write_kubeconfig(tmp_path / "config", {"server": api.url}, {})))
        batch = f"/apis/batch/v1/namespaces/{live['metadata']['namespace']}"
        api.answers[f"{batch}/cronjobs"] = lambda _: {"items": [live]}
        api.answers[f"{batch}/jobs"] = lambda _: {"items": []}
        assert (change(from_server), change(from_file)) == ("", ""), "the server's defaults are no change"
        container["resources"] = {"limits": {"memory": "2Gi"}}
        assert change(from_server) == Mentions("(jobTemplate)")
        container["image"] = "newer"
        assert change(from_file) == Mentions("(image)")


def test_dsari(tmp_path: Path) -> None:
    def configure(environment: dict[str, str], **job: Any) -> None:
        config = {"environment": environment, "jobs": {"a": {"command": ["true"], "schedule": "H * * * *", **job}}}
        (tmp_path / "dsari.json").write_text(json.dumps(config))

    configure({})
    subject = shadow_of(read_dsari(tmp_path, {}).jobs[0])
    configure({}, schedule=None)
    assert change(subject) == "", "a cutover by hand removes the schedule"
    configure({"DB": "two"}, command=["false"])
    assert change(subject) == Mentions("(command, environment)")
