"""Tells people about failing jobs and about faults of the cluster.

When a run fails, the planner tells `routing/observer.py`, which notes an outage in the job's state and on the agenda
(`state/agenda.py`). `routing/batch.py` begins a round with everything that is due, `routing/blocked.py` adds the jobs
that wait for a broken one, and `routing/review.py` decides who is told what. If the leader dies before the cursor ends
the round, the next one repeats it. `state/outbox.py` makes the notifications, and holds them back for quiet times,
limits and common causes. Once one is committed, `notifier.py` sends it: `messages/gathering.py` reads the current
facts, `messages/writing.py` writes the text, and the channel's module in `messages/transports/` delivers it. The outbox
records the result, and gives what can't be delivered to the default channels. `api/explain_told.py` later derives from
these records who was told, and why the others were not. Faults of the cluster enter this route from `watchdog/`."""
