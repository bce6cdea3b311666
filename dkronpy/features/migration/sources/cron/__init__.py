"""Imports, watches and switches the lines of crontabs."""
