"""The features. A server runs jobs without any of them.

Each has a folder with its records, rules, writers, routes and tasks, and imports only the features before it in
`agent/features.py`. Its `feature.py` connects it to the server."""
