"""Imports the jobs of Dkron or of another dkronpy cluster, observes their runs there, and stops them for a cutover."""
