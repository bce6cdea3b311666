"""Lays out past and future runs on a time axis, and finds where they overlap."""
