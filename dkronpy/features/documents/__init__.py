"""Reads files of jobs, channels and other objects, for `dkron apply` and the commands of other features.

It has no part in a server, so it is not in `FEATURE_NAMES`."""
