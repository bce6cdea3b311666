"""Authentication, and the routes of roles, tokens, sessions and signed links.

`middleware.py` wraps every handler. `origin.py` checks the host and origin, and `callers.py` finds the token or the
person, whose rights it keeps until a role changes. For a signed link, `link_owners.py` asks the same of its owner, and
`owner_check.py` on the leader asks the identity provider whether people are still there. `base/access.py` compares the
rights with what the route needs, and knows which jobs the caller sees. `base/surroundings.py` does that for channels,
groups and nodes.

Responses leave out the options that are secrets (`core/options/hidden_options.py`), and `jobs/validation.py` puts them
back. Each commit includes an audit entry with the old and new values. For a job it only names the edit, from which
`jobs/job_values.py` reads them."""
