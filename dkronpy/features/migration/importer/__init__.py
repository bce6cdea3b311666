"""Holds what all `dkron import` commands share: the converted jobs, and the plan to write them to a server."""
