"""What `--follow` says about a run on several nodes."""

from unittest.mock import Mock

from dkronpy.cli.runs.progress import ProgressPrinter, warn_of_drained_nodes


def test_absent_nodes_are_told_from_those_that_work_and_drained_ones_are_named():
    context = Mock()
    run = [
        {"attempt": 1, "node_name": "web10", "state": "running", "drained_nodes": ["web4"]},
        {"attempt": 1, "node_name": "web2", "state": "running"},
        {"attempt": 1, "node_name": "web1", "state": "running", "node_is_away": True},
        {"attempt": 1, "node_name": "web3", "state": "dispatched", "node_is_away": True},
    ]
    ProgressPrinter(context, "patch").show(run)
    warn_of_drained_nodes(context, "patch", run)
    assert [call.args[0] for call in context.warn.call_args_list] == [
        "patch: 2 running (web2, web10), 2 away (web1, web3)",
        "patch left out web4: drained",
    ]
