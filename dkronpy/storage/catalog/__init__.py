"""The catalog: the typed records in the store, with their keys, an in-memory copy (the mirror) and their writers."""
