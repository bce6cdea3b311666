"""Supports the schedulers that jobs migrate from. An `importer` converts jobs; a `driver` observes and stops them."""
