"""The parts of the scheduler state, and the snapshot from which it is loaded."""
