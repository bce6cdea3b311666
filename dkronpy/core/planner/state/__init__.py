"""The parts of the scheduler state: its runs, their queue, and the snapshot from which it is loaded."""
