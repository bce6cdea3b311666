"""Notifies users of failing jobs and of faults of the cluster. A failed run takes this route on the leader:

1. `routing/observer.py` records an *outage* in the job's state, and marks the job as pending (`state/pending.py`).
   The outage lasts until the same work has succeeded (`routing/work.py`, `routing/failed_work.py`).
2. `routing/batch.py` starts a batch with all pending jobs. `routing/blocked.py` adds the jobs that wait for a broken
   job, and `routing/evaluation.py` decides who is notified. A new leader repeats an unfinished batch.
3. `state/outbox.py` creates the notifications, and delays them for quiet hours, rate limits and common causes.
4. `send_queue.py` sends each committed notification: `messages/gathering.py` reads the current facts,
   `messages/writing.py` writes the text, and the channel's module in `messages/transports/` delivers it.
5. The outbox records the result, and forwards undeliverable messages to the default channels.

`watchdog/` adds the faults of the cluster. `api/explain_notifications.py` later explains who was notified, and why."""

COMMANDS = {
    "notifications": {
        "channel": "commands.channels",
        "notification": "commands.notifications",
        "silence": "commands.silences",
    },
}
JOB_COMMANDS = ("commands.silences",)
