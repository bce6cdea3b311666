"""Imports crontab lines as jobs, reads their runs from cron's log, and stops them when the cluster takes over."""
