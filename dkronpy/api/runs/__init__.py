"""The routes of runs, their executions and their output."""
