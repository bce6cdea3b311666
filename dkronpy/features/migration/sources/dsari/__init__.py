"""Imports the jobs and past runs of the scheduler dsari, and observes its runs for comparison."""
