"""Imports, watches and switches the CronJobs of Kubernetes."""
