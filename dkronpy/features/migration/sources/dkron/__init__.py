"""Imports, watches and switches the jobs of Dkron and of other dkronpy clusters."""
