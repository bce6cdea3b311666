"""The dashboard, and the routes that sum up the cluster for it.

`static_routes.py` serves the files in `static/`, which run in the browser and use the public API. The first page reads
`api/overview.py` and `api/period.py`, and `api/events.py` streams the store's changes to keep it current. `store.py`
writes the saved views, which are bookmarks that all users share."""
