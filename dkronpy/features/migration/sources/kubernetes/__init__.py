"""Migrates Kubernetes CronJobs to dkronpy: imports them, reads their runs, and suspends or resumes them."""
