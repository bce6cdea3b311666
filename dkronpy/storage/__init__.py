"""Where data is kept: stores, histories, the catalog of the store's records, and backups."""
