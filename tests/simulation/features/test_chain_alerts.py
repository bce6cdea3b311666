"""Who hears of a chain's problems: everybody who should, and nobody twice."""

from typing import Any

import pytest
from msgspec.structs import replace

from dkronpy.agent.restore_gap import find_open_runs
from dkronpy.core.model.dependency import StepCondition
from dkronpy.core.model.job import ApprovalPolicy, Concurrency, Job
from dkronpy.core.model.job_state import JobStatus
from dkronpy.core.model.nodes.messages import ExecutionEnded
from dkronpy.core.model.outage import NotifyEvent, NotifySettings, OutageKind, Urgency
from dkronpy.core.model.parameter import Parameter
from dkronpy.core.model.records import ApprovalAnswer
from dkronpy.core.model.runs.execution import ExecutionState, Reason
from dkronpy.core.planner.batch import Batch
from dkronpy.core.values.units import HOUR, MINUTE, SECOND
from dkronpy.features.alerts.model.channel import RoutingRule
from dkronpy.storage.catalog.keys import Keys, encode
from dkronpy.storage.store.contract import Put
from tests.simulation.watched import Watched
from tests.support.storage.memory_store import MemoryStore

FAILED, MISSED, LONG = OutageKind.FAILED, OutageKind.MISSED, OutageKind.LONG
SALES = NotifySettings(to=("sales",))
STEP_FAILED, STEP_WORKS = [("etl-load", FAILED, False)], [("etl-load", FAILED, True)]
CHAIN_FAILED, CHAIN_WORKS = [("etl", FAILED, False)], [("etl", FAILED, True)]


class Pipeline(Watched):
    """The hourly chain `etl`, whose steps are `extract`, `load` and `report`."""

    def __init__(self, *others: Job, every: dict[str, Any] | None = None, **fields: dict[str, Any]) -> None:
        super().__init__()
        self.failing: set[str] = set()
        self.duration, self.fail_rate = 0, 0
        self.channel("sales")
        self.wait(MINUTE)
        steps = (
            Job("etl-extract", chain="etl", first_step=True),
            Job("etl-load", chain="etl", parent_job="etl-extract"),
            Job("etl-report", chain="etl", parent_job="etl-load"),
        )
        jobs = (Job("etl", schedule="@hourly"), *steps)
        self.put_chain(*(replace(job, **(every or {}) | fields.get(job.name.split("-")[-1], {})) for job in jobs))
        for job in others:
            self.put(job)
        self.wait(5 * MINUTE)

    def _report(self, ended: ExecutionEnded) -> None:
        is_failing = ended.key.job in self.failing and ended.state is ExecutionState.SUCCESS
        super()._report(replace(ended, state=ExecutionState.FAILED, exit_code=1) if is_failing else ended)

    def _commit(self, step: Batch) -> None:
        step.handled_requests -= {request for request in step.handled_requests if request[0] == "answers"}
        super()._commit(step)

    def wait(self, duration: int) -> None:
        self.run(duration, MINUTE)

    def hour(self, *failing: str) -> None:
        self.failing = {f"etl-{name}" for name in failing}
        self.wait(HOUR)

    def status(self, name: str = "etl") -> JobStatus:
        return self.store.states[name].status

    def problems(self, channel: str = "ops") -> list[tuple[str, OutageKind, bool]]:
        """Return all that a channel was told, except for requests for approval."""
        return [each for message in self.said(channel) for each in message if each[1] is not OutageKind.UNUSUAL]


@pytest.mark.parametrize("level", Urgency)
def test_a_failure_and_its_recovery_are_told_once(level: Urgency) -> None:
    world = Pipeline(every={"notify": NotifySettings(level=level)})
    world.hour("load")
    assert world.status() is JobStatus.FAILED
    assert world.store.states["etl"].outage.is_broken()
    world.crash()
    world.hour("load")
    world.hour()
    assert world.said() == [STEP_FAILED, STEP_WORKS]
    assert world.status() is JobStatus.SUCCESS


def test_a_channel_that_only_the_chain_has_hears_from_the_chain() -> None:
    world = Pipeline(etl={"notify": NotifySettings(to=("ops", "sales"))}, report={"notify": SALES})
    world.hour("load")
    world.hour()
    assert world.said() == [STEP_FAILED, STEP_WORKS]
    assert world.said("sales") == [CHAIN_FAILED, CHAIN_WORKS]


def test_a_channel_that_only_a_later_step_has_hears_that_it_is_blocked() -> None:
    world = Pipeline(report={"notify": NotifySettings(to=("ops", "sales"))})
    world.hour("load")
    assert (world.said(), world.said("sales")) == ([STEP_FAILED], [[("etl-report", MISSED, False)]])


@pytest.mark.parametrize("rule", [{"jobs": ("etl",)}, {"jobs": ("etl-*",)}, {"metadata": {"team": "data"}}])
def test_a_rule_for_the_chain_or_its_steps_covers_both(rule: dict[str, Any]) -> None:
    world = Pipeline(every={"metadata": {"team": "data"}})
    world.channel("sales", rules=(RoutingRule(**rule),))
    world.hour("load")
    assert (world.said(), world.said("sales")) == ([], [STEP_FAILED])


def test_a_rule_for_the_tags_of_the_first_step_gets_what_only_the_chain_knows() -> None:
    world = Pipeline(etl={"approval": ApprovalPolicy("finance", MINUTE)}, extract={"tags": {"node": "n1"}})
    world.channel("sales", rules=(RoutingRule(tags={"node": "n1"}),))
    world.hour()
    assert world.problems("sales") == [("etl", MISSED, False)]


@pytest.mark.parametrize("pattern", ["etl", "etl-*", "etl-load"])
def test_a_silence_covers_the_step_and_the_chain_until_it_ends(pattern: str) -> None:
    world = Pipeline(etl={"notify": SALES})
    id = world.silence(jobs=(pattern,), until=world.now + 5 * HOUR)
    world.hour("load")
    assert not world.received
    world.unsilence(id)
    world.wait(5 * MINUTE)
    assert (world.said(), world.said("sales")) == ([STEP_FAILED], [CHAIN_FAILED])


def test_acknowledging_the_chain_stops_the_reminders_of_its_step_until_it_works() -> None:
    world = Pipeline(every={"notify": NotifySettings(every=HOUR)})
    world.hour("load")
    world.silence(jobs=("etl",), taken=True, until_success=True, until=world.now + 9 * HOUR)
    world.hour("load")
    world.hour("load")
    assert world.said() == [STEP_FAILED]
    world.hour()
    assert world.said() == [STEP_FAILED, STEP_WORKS]
    assert not world.store.silences


@pytest.mark.parametrize("acknowledged", ["etl", "etl-load"])
@pytest.mark.parametrize("is_late", [False, True])
def test_an_acknowledged_request_lapses_for_the_chain_and_its_step(acknowledged: str, is_late: bool) -> None:
    world = Pipeline(every={"parameters": (Parameter("REGION", default="north"),)})
    world.failing = {"etl-load"}
    world.trigger("etl", env={"REGION": "typo"})
    world.wait(5 * MINUTE)
    if is_late:
        world.hour()
    assert world.status() is world.status("etl-load") is JobStatus.FAILED
    world.silence(jobs=(acknowledged,), taken=True, until_success=True, until=world.now + 9 * HOUR)
    world.hour()
    assert world.status() is world.status("etl-load") is JobStatus.SUCCESS


def test_the_steps_of_an_urgent_chain_are_urgent() -> None:
    world = Pipeline(etl={"notify": NotifySettings(level=Urgency.URGENT)})
    world.hour("load")
    assert [subject.urgent for _, each in world.received for subject in each.subjects] == [True]


def test_a_step_is_only_urgent_for_an_urgent_step_that_needs_it() -> None:
    world = Pipeline(load={"notify": NotifySettings(level=Urgency.URGENT)})
    urgent = [name for name, job in world.store.jobs.items() if world.scheduler.is_urgent(job)]
    assert sorted(urgent) == ["etl", "etl-extract", "etl-load"]


def test_the_chain_tells_of_a_missed_run_although_a_step_is_known_to_fail() -> None:
    world = Pipeline(report={"notify": SALES})
    world.hour("report")
    world.put_chain(replace(world.store.jobs["etl"], approval=ApprovalPolicy("finance", MINUTE), notify=SALES))
    world.hour()
    assert world.problems("sales") == [("etl-report", FAILED, False), ("etl", MISSED, False)]


def test_the_chain_tells_of_a_skipped_step_that_is_silent() -> None:
    world = Pipeline(load={"approval": ApprovalPolicy("finance", 5 * HOUR), "queue_limit": 1})
    world.hour()
    world.hour()
    assert world.problems() == CHAIN_FAILED


def test_no_answer_for_a_step_is_told_once() -> None:
    world = Pipeline(load={"approval": ApprovalPolicy("finance", MINUTE)})
    world.hour()
    assert (world.problems(), world.status()) == ([("etl-load", MISSED, False)], JobStatus.FAILED)


def test_a_rejection_is_no_failure_and_resolves_none() -> None:
    world = Pipeline(etl={"notify": SALES}, report={"approval": ApprovalPolicy("finance", 5 * HOUR)})
    world.hour("load")
    world.hour()
    waiting = next(run.executions[0] for run in world.store.runs.values() if run.executions[0].awaits_approval)
    answer = ApprovalAnswer(False, waiting.approval.revision, world.now, "ann")
    world.scheduler.inbox.answers.append((waiting.job, waiting.run_id, answer))
    world.wait(20 * MINUTE)
    assert [each.reason for key, each in sorted(world.history.items()) if key[0] == "etl"] == ["", Reason.REJECTED]
    assert (world.problems("sales"), world.status()) == (CHAIN_FAILED, JobStatus.FAILED)


def test_expected_is_a_deadline_also_after_a_failure() -> None:
    world = Pipeline(etl={"expected": 10 * MINUTE}, report={"approval": ApprovalPolicy("finance", 5 * HOUR)})
    world.hour("load")
    world.hour()
    world.wait(20 * MINUTE)
    assert world.problems() == [*STEP_FAILED, *STEP_WORKS, ("etl", LONG, False)]


def test_a_chain_has_no_derived_limits() -> None:
    world = Pipeline(etl={"notify": NotifySettings(on=tuple(NotifyEvent))})
    for _ in range(6):
        world.hour()
    world.put_chain(world.store.jobs["etl"], replace(world.store.jobs["etl-load"], approval=ApprovalPolicy("finance")))
    world.hour()
    world.hour()
    assert world.problems() == []


def test_only_the_chain_tells_that_its_runs_keep_being_replaced() -> None:
    world = Pipeline(etl={"concurrency": Concurrency.REPLACE}, every={"notify": NotifySettings(level=Urgency.URGENT)})
    world.duration = 1000 * HOUR
    world.hour()
    world.hour()
    assert world.problems() == [("etl", MISSED, False)]


def test_a_step_that_a_user_kills_alarms_nobody() -> None:
    world = Pipeline()
    world.duration = 1000 * HOUR
    world.hour()
    world.kill(next(iter(world.nodes["n1"].running)), by="ann")
    world.wait(10 * MINUTE)
    assert (world.said(), world.status()) == ([], JobStatus.FAILED)


def test_failures_of_different_steps_add_up() -> None:
    world = Pipeline(every={"notify": NotifySettings(after="2")})
    world.hour("load")
    world.wait(20 * MINUTE)
    assert world.said() == []
    world.hour("extract")
    assert world.said() == [CHAIN_FAILED]


def test_a_job_after_the_chain_is_blocked() -> None:
    world = Pipeline(Job("bill", parent_job="etl", notify=SALES), Job("tidy", parent_job="etl"))
    world.hour("load")
    world.hour()
    assert world.said() == [STEP_FAILED, STEP_WORKS]
    assert world.said("sales") == [[("bill", MISSED, False)], [("bill", MISSED, True)]]


def test_a_step_with_a_channel_of_its_own_hears_that_its_chain_cannot_begin() -> None:
    parent = Job("etl-source", schedule="@hourly")
    world = Pipeline(parent, etl={"schedule": "", "parent_job": parent.name}, report={"notify": SALES})
    world.hour("source")
    assert (world.said(), world.said("sales")) == ([[(parent.name, FAILED, False)]], [[("etl-report", MISSED, False)]])


def test_a_run_of_a_later_step_does_not_resolve_the_failure() -> None:
    world = Pipeline(etl={"notify": SALES})
    world.hour("load")
    world.trigger("etl-report")
    world.wait(20 * MINUTE)
    assert world.status("etl-report") is JobStatus.SUCCESS
    assert (world.said("sales"), world.status()) == ([CHAIN_FAILED], JobStatus.FAILED)


def test_the_failure_of_a_handler_is_over_when_the_chain_works_without_it() -> None:
    world = Pipeline(report={"on": StepCondition.FAILURE})
    world.hour("load", "report")
    world.failing.clear()
    world.trigger("etl")
    world.run(5 * SECOND)
    assert not world.store.states["etl-report"].outage.is_broken(), "without waiting for the next messages"
    world.hour()
    assert sorted(world.problems()) == [
        (f"etl-{name}", FAILED, ended) for name in ("load", "report") for ended in (False, True)
    ]
    assert world.status("etl-report") is JobStatus.SUCCESS


def test_disabling_the_chain_ends_the_outage_of_its_step() -> None:
    world = Pipeline()
    world.hour("load")
    world.put_chain(replace(world.store.jobs["etl"], disabled=True))
    world.wait(5 * MINUTE)
    assert [name for name, state in world.store.states.items() if state.outage] == []


async def test_a_restore_leaves_an_open_run_to_a_person() -> None:
    world = Pipeline()
    world.duration = 1000 * HOUR
    world.hour()
    store, keys = MemoryStore(), Keys("dkron")
    await store.open()
    await store.commit([], [Put(keys.run(*key), encode(run)) for key, run in world.store.runs.items()])
    assert [run["job"] for run in await find_open_runs(store, keys)] == ["etl"]
    world.crash()
    world.store.cursor = replace(world.store.cursor, restored=world.now)
    world.nodes["n1"].running = dict.fromkeys(world.nodes["n1"].running, world.now)
    world.wait(10 * MINUTE)
    assert (world.problems(), world.status()) == (CHAIN_FAILED, JobStatus.FAILED)
