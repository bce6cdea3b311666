"""What follows when a node refuses a run."""

from dkronpy.core.model.job import Job, RetryPolicy, RetryTarget
from dkronpy.core.model.runs.execution import Execution, ExecutionState
from dkronpy.core.planner.results.executions import plan_retry


def test_a_refused_run_is_not_retried_on_the_same_node() -> None:
    def node_after(job: Job, *stand_ins: str, refused: bool) -> str | None:
        again = plan_retry(job, Execution("job", 5, 1, "n1", ExecutionState.FAILED), stand_ins, 7, 1, refused=refused)
        return None if again is None else again.node

    same, anywhere = Job("job", 0, retries=3), Job("job", 0, retries=3, retry=RetryPolicy(on=RetryTarget.ANY))
    assert node_after(same, refused=False) == "n1"
    assert node_after(same, refused=True) is None
    assert node_after(anywhere, "n2", refused=True) == "n2"
    assert node_after(anywhere, refused=False) == "n1"
    assert node_after(anywhere, refused=True) is None
