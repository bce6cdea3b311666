"""A replay agrees with the decisions about dependent jobs."""

import pytest

from dkronpy.core.model.dependency import Dependency, Parent, ParentMatch, ParentOutcome
from dkronpy.core.model.job import Job
from dkronpy.core.model.job_state import JobState
from dkronpy.core.model.runs.execution import Execution, ExecutionState
from dkronpy.core.values.units import HOUR
from dkronpy.features.replay.findings import DecisionTopic
from dkronpy.features.replay.period import replay
from dkronpy.features.replay.recording import ClusterRecording, RecordedJob, StoredDocuments
from dkronpy.features.replay.rules import check_documents, check_job
from dkronpy.features.replay.scenarios import replay_fires
from tests.conftest import seeds
from tests.simulation.chains.test_drawn_graphs import play
from tests.simulation.chains.test_several_roots import meet_after_different_runs
from tests.simulation.features.test_chain_alerts import Pipeline
from tests.simulation.replay.test_replay import START, replayed


@pytest.mark.slow
@pytest.mark.parametrize("seed", seeds(2, full=30))
def test_drawn_graphs(seed: int) -> None:
    assert replayed(play(seed).world).deviations == []


@pytest.mark.parametrize("match", ParentMatch)
def test_branches_that_have_taken_different_runs_of_a_frequent_job(match: ParentMatch) -> None:
    chain, _ = meet_after_different_runs(match)
    assert replayed(chain).deviations == []


def test_a_chain_with_steps_and_the_jobs_after_it() -> None:
    after_failure = Dependency((Parent("etl", ParentOutcome.FAILURE),))
    world = Pipeline(Job("bill", parent_job="etl"), Job("mend", depends_on=after_failure))
    start = world.now
    for failing in ((), ("load",), ()):
        world.hour(*failing)
    findings = replayed(world, start=start)
    assert findings.deviations == []
    assert findings.checked[DecisionTopic.DEPENDENT] >= 3, "each run that the chain has started"
    assert check_job(world.store.jobs["etl"]) == []


def test_the_fields_that_the_upgrade_moves_to_the_chain_are_not_refused() -> None:
    fields = {"executor": "shell", "executor_config": {"command": "true"}}
    first = Job("etl-a", schedule="@daily", chain="etl", first_step=True, **fields)
    assert check_documents(StoredDocuments([first.to_document()]), ()) == []


def test_the_fires_from_before_the_upgrade_are_found_at_the_first_step() -> None:
    head = Job("etl", START, START, schedule="@every 1h", timezone="UTC", steps=("etl-a",))
    fires = [*replay_fires([head], START, START + 3 * HOUR)]
    runs = [
        Execution("etl-a", at, 1, "n1", ExecutionState.SUCCESS, fire=at, decided=at, finished=at + 1) for at in fires
    ]
    step = RecordedJob([Job("etl-a", chain="etl", first_step=True)], runs, JobState(success_count=len(runs)), fires[-1])
    recording = ClusterRecording("backup", "", {"etl": RecordedJob([head], [], JobState(), fires[-1]), "etl-a": step})
    assert replay(recording, ["etl"], START, fires[-1], "UTC").deviations == []
