"""`dkron whatif`, and its report, which `dkron apply --dry-run` also prints."""
