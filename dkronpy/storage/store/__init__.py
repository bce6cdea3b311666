"""The key-value store that holds the cluster's state. `contract` defines its interface. Each backend has a folder."""
