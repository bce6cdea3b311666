"""Traces reach the commands on a node with `allow-commands`."""

from dkronpy.cluster.node.limits import limit_parent_variables, why_forbidden
from dkronpy.core.model.nodes.limits import NodeLimits
from dkronpy.core.model.nodes.messages import Dispatch


def test_every_allowed_command_gets_its_span():
    limits = NodeLimits(commands=("true",))
    dispatch = Dispatch("job", 1, 1, "n1", "shell", {"command": "true"}, chain_env={"TRACEPARENT": "00-ab"})
    assert (why_forbidden(dispatch, limits), limit_parent_variables(dispatch, limits)) == ("", dispatch)
