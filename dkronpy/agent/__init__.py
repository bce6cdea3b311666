"""The agent is the main process of a node (`dkron agent`). This package builds, starts and stops its components."""
