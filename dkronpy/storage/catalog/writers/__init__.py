"""The writers of the records that belong to no feature."""
