"""Which files a dependent job gets, and when it must not run without them."""

import pytest
from msgspec.structs import replace

from dkronpy.core.model.job import Job
from dkronpy.core.model.runs.execution import Execution, ExecutionState, ParentRun, TriggerOrigin
from dkronpy.core.model.runs.files import is_bundle, list_parent_archives
from dkronpy.core.model.runs.node_results import Archive, NodeResult
from dkronpy.core.planner.chains.parent_runs import as_parent_run, fit_into_record
from dkronpy.core.planner.chains.sharing import without_private_data
from dkronpy.core.planner.run import Run
from dkronpy.core.planner.starting.chain_variables import describe_missing_data

ARCHIVE = Archive(1, 1, "n1", 50)
PARENT = ParentRun("export", 1, status="success", files=(ARCHIVE,))
JOB = Job("load", parent_job="export", executor="shell", executor_config={"script": 'cat "$PARENT_FILES_DIR"/*'})


def after(*parents: ParentRun) -> Execution:
    return Execution("load", 2, 1, "n2", origin=TriggerOrigin(parents=parents))


def test_a_rerun_hands_on_the_files_of_its_last_attempts_and_of_the_nodes_that_it_left_out() -> None:
    origin = TriggerOrigin(kept=(NodeResult("n1", True, "", ARCHIVE),))
    failed = Execution("export", 5, 1, "n2", ExecutionState.FAILED, finished=6, origin=origin, files_size=7)
    retry = replace(failed, attempt=2, state=ExecutionState.SUCCESS, files_size=8)
    assert as_parent_run(Run([failed, retry]), None).files == (ARCHIVE, Archive(5, 2, "n2", 8))


def test_an_author_who_may_not_read_the_parent_gets_no_files() -> None:
    private = replace(JOB, private_parents=("export",))
    assert list_parent_archives(without_private_data(after(PARENT), JOB)) == (("export", ARCHIVE),)
    assert list_parent_archives(without_private_data(after(PARENT), private)) == ()
    assert "may not read" in describe_missing_data(after(PARENT), private, ())


@pytest.mark.parametrize(
    ("parents", "may_run"),
    [((PARENT,), True), ((), False), (fit_into_record([replace(PARENT, run_id=7, files=(ARCHIVE,) * 9999)]), False)],
)
def test_a_job_that_reads_files_only_runs_with_them(parents, may_run) -> None:
    assert (not describe_missing_data(after(*parents), JOB, ())) == may_run


@pytest.mark.parametrize("parent", ["other", ""])
def test_no_script_runs_without_the_files_of_a_former_parent(parent) -> None:
    edited = replace(JOB, parent_job=parent, executor_config={"command": "/opt/load.sh"})
    assert "no longer its parent" in describe_missing_data(after(PARENT), edited, ())
    assert not describe_missing_data(after(replace(PARENT, files=())), edited, ())


def test_the_files_of_700_nodes_are_handed_on_as_a_bundle() -> None:
    done = Execution("export", 1 << 60, 1, "", ExecutionState.SUCCESS, finished=6, files_size=70_000)
    run = Run(replace(done, node=f"branch-{number}.shops.emea.intranet.example.com") for number in range(700))
    (parent,) = fit_into_record([as_parent_run(run, None)])
    assert ([is_bundle(archive) for archive in parent.files], parent.incomplete) == ([True], False)
