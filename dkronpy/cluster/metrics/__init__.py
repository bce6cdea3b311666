"""Exports metrics to Prometheus and statsd."""
