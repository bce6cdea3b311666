"""Decides which jobs the leader runs, when and where. It does no I/O and reads no clock. Start with `plan.py`.

A fire is decided once its outcome is committed. A batch is a set of decisions of limited size that the leader commits
at once. A run's `run_id` is its id within the job, derived from its time.

    definitions/  adopts edits of jobs, and purges deleted ones
    timing/       says when jobs are due
    admission/    says whose turn it is, and whether the cluster has room; `turns.py` serves that queue
    starting/     starts runs, on the nodes that `placement/` picks
    results/      ends runs, and triggers dependent jobs
    chains/       relates the runs of dependent jobs
    state/        the parts of `scheduler_state.py`"""
