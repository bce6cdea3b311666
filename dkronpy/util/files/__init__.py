"""Reads the files that users bring: text in any usual encoding, with YAML, JSON or TOML in it, and BoltDB."""
