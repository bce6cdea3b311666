"""A history of which each server has a whole copy: its own SQLite file, kept up to date from a log in the store."""
