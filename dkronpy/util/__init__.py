"""Helpers that know nothing of jobs: threads, tasks, logging, files, sockets and TLS."""
