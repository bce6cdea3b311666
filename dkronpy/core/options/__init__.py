"""Parses the options of a job's executor, which does its work, and of its processors, which handle its output."""
