"""The store's records: their keys, an in-memory copy of them, and the writes that every server may do."""
