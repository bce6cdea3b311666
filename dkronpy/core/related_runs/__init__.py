"""Relates the recorded runs to each other, for the API.

- `chain_progress.py` works out how far the steps after a run have come.
- `reruns.py` finds the runs that have repeated a run's work, and builds the trigger of another rerun."""
