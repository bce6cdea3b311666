"""Records, schedules and the planner, without I/O, a clock or any feature."""
