"""Helpers that know nothing of jobs: threads, tasks, logging, files, sockets and TLS.

An aiohttp session that calls other systems needs `proxy_middleware` (never `trust_env`) and a context from
`tls/outgoing.py`. A loop that can't use `run_periodically` sleeps for `aligned_delay`, to share its wake-ups.
"""
