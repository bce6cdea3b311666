"""The key-value store that holds the cluster's state. `contract` defines what every store offers; each has a folder."""
