"""Relates the recorded runs to each other, for the API.

- `chain_progress.py` works out how far the steps after a run have come.
- `recorded_steps.py` shows the steps of a chain as its run has recorded them.
- `chain_reruns.py` chooses the steps that the rerun of a chain keeps.
- `reruns.py` finds the runs that have repeated a run's work, and builds the trigger of another rerun."""
