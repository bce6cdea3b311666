"""Which nodes a run goes to."""
