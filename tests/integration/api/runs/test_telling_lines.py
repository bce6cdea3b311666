"""Lists of executions have the line that explains a failure, and the one that a search has found."""

from dkronpy.core.model.runs.execution import ExecutionState
from tests.integration.api.runs.test_executions import NOW, create, listed, ran


async def test_lines_far_from_the_end(node, api) -> None:
    await create(api)
    output = b"begin\n\x1b[1mCustomer 4711\x1b[0m\nERROR: locked\n" + b"removed a temporary file\n" * 2000 + b"done\n"
    await node.finish(ran(NOW, ExecutionState.FAILED), output)
    [run] = await listed(api, "/v1/executions?output_size_limit=0&last_line=true&output=customer&ignore_case=true")
    assert (run["last_line"], run["found_line"]) == ("ERROR: locked", "Customer 4711")
