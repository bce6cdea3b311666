"""Predicts what a history in the key-value store would not keep of a backup."""

from collections import Counter, defaultdict
from collections.abc import Iterable

from dkronpy.cluster.leader.maintenance import MAX_EVENTS_IN_STORE
from dkronpy.core.model.runs.execution import ExecutionKey
from dkronpy.core.values.units import format_size
from dkronpy.storage.backup.file import BackupExecution, BackupHeader, BackupLine, BackupOutput, BackupValue
from dkronpy.storage.catalog.keys import Keys
from dkronpy.storage.history.contract import History


def predict_restore_losses(lines: Iterable[BackupLine], history: History, keys: Keys) -> list[str]:
    """Describe the runs, output and audit events in a backup that exceed the history's fixed limits."""
    if history.max_runs is None or history.max_output is None:
        return []
    runs = defaultdict[str, set[int]](set)
    sizes = Counter[ExecutionKey]()
    events = 0
    for line in lines:
        match line:
            case BackupHeader() if line.max_runs is not None:
                return []  # It comes from such a history, which would have deleted any surplus within seconds.
            case BackupExecution(execution) if execution.state.may_have_run:
                runs[execution.job].add(execution.run_id)
            case BackupOutput(chunk):
                sizes[chunk.key] += len(chunk.data)
            case BackupValue(key, _):
                events += keys.split(keys.root + key)[0] == keys.audit_event.name
            case _:
                pass
    losses = {
        f"keeps {history.max_runs} runs of a job: deletes": sum(
            max(len(groups) - history.max_runs, 0) for groups in runs.values()
        ),
        f"keeps the last {format_size(history.max_output)} of an output: cuts": sum(
            size > history.max_output for size in sizes.values()
        ),
        f"keeps {MAX_EVENTS_IN_STORE} audit events: deletes": events - MAX_EVENTS_IN_STORE,
    }
    return [f"It {text} {count}." for text, count in losses.items() if count > 0]
