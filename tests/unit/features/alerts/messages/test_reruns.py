"""What messages say about reruns."""

from dkronpy.core.model.runs.chain_record import ChainRecord
from dkronpy.core.model.runs.execution import ChainContext, Execution, ExecutionState, Trigger, TriggerOrigin
from tests.support.features.notifying import DAY, DUE, NOW, World, failed


async def test_a_recovery_names_the_time_that_was_made_up_for() -> None:
    world = World()
    world.job("x")
    said = await world.text(failed("x", ended=NOW, recovery_due=NOW, mended_for=DUE - DAY, count=1))
    assert "has run for Sat 19 Dec" in said.splitlines()[0]
    assert "not repeated" not in said
    assert "Run it " not in said


async def test_a_failed_rerun_of_a_working_job_is_no_recovery() -> None:
    world = World()
    world.job("x")
    origin = TriggerOrigin(chain=ChainContext(DUE - DAY, past_time=DUE - DAY), rerun_of=DUE - DAY)
    rerun = Execution("x", DUE, 1, "db1", ExecutionState.FAILED, trigger=Trigger.MANUAL, fire=DUE, origin=origin)
    await world.history.write([rerun], [])
    said = await world.text(failed("x", ended=NOW), url="")
    assert said.startswith("x failed on db1 for Sat 19 Dec")
    assert "works again" not in said
    assert f"dkron job rerun x {DUE}" in said


async def test_several_missed_runs_are_not_run_for_now() -> None:
    world = World()
    world.job("x")
    await world.history.write([Execution("x", DUE, state=ExecutionState.MISSED, fire=DUE, last=NOW, count=2)], [])
    assert f"?dialog=rerun&run={DUE}" in await world.text(failed("x"))
    assert "dkron job backfill x --from" in await world.text(failed("x"), url="")


async def test_a_message_does_not_offer_to_repeat_a_try_instead_of_the_failed_night() -> None:
    world = World()
    world.job("x")
    await world.history.write([Execution("x", DUE, 1, "db1", ExecutionState.FAILED, trigger=Trigger.MANUAL)], [])
    assert "dkron job rerun x\n" in await world.text(failed("x"), url="")
    assert "?dialog=rerun\n" in await world.text(failed("x"))
    assert f"dkron job rerun x {DUE}" in await world.text(failed("x", by_hand=True), url="")


async def test_a_message_about_a_chain_names_no_node_and_leads_to_its_run() -> None:
    world = World()
    world.job("x")
    run = Execution("x", DUE, 1, "", ExecutionState.FAILED, fire=DUE, error="x-load did not run", steps=ChainRecord(()))
    await world.history.write([run], [])
    said = await world.text(failed("x"))
    assert said.splitlines()[0] == "x failed: x-load did not run"
    assert f"/jobs/x/runs/{DUE}" in said
    assert f"dkron job rerun x {DUE}" in await world.text(failed("x"), url="")
