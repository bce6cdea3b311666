"""The old schedulers: an `importer` reads the jobs of each, and a `driver` watches and switches them."""
