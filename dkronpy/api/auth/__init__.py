"""Authenticates requests, and serves the routes of roles, tokens, sessions and signed links.

`middleware.py` wraps every handler. `origin.py` checks the host and origin, and `callers.py` identifies the token or
user. `link_owners.py` checks that the owner of a signed link still has access, and asks the identity provider whether
users still exist. `base/access.py` checks the route's permission, and `base/visibility.py` hides other teams' jobs.
`base/context.py` hides channels, groups and nodes.

Responses leave out secret options (`core/options/hidden_options.py`), and `jobs/kept_fields.py` restores them when a
job is written back. Each commit includes an audit event with the old and new values. For a job, the event only names
the job's version, from which `jobs/audit_log.py` reads the values."""
