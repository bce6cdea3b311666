"""What follows from the end of an execution: counters, retries and dependent jobs. Start with `endings.py`."""
