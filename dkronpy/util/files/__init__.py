"""Reads the files that users bring (text in any usual encoding, YAML, JSON, TOML, BoltDB), and writes durable files."""
