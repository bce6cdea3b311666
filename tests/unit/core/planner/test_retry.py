"""What follows when a node refuses a run."""

from dkronpy.core.model.job import Job, RetryPolicy, RetryTarget
from dkronpy.core.model.nodes.member import Member
from dkronpy.core.model.runs.execution import Execution, ExecutionState
from dkronpy.core.planner.results.executions import plan_retry


def test_a_refused_run_is_not_retried_on_the_same_node() -> None:
    def node_after(job: Job, *nodes: str, refused: bool) -> str | None:
        members = [Member(name, "127.0.0.1", 1, {}) for name in nodes]
        again = plan_retry(
            job, Execution("job", 5, 1, "n1", ExecutionState.FAILED), members, nodes, 7, 1, refused=refused
        )
        return None if again is None else again.node

    same, anywhere = Job("job", 0, retries=3), Job("job", 0, retries=3, retry=RetryPolicy(on=RetryTarget.ANY))
    assert node_after(same, "n1", "n2", refused=False) == "n1"
    assert node_after(same, "n1", "n2", refused=True) is None
    assert node_after(anywhere, "n1", "n2", refused=True) == "n2"
    assert node_after(anywhere, "n1", refused=False) == "n1"
    assert node_after(anywhere, "n1", refused=True) is None
