"""What all connections have in common: addresses of both IP versions, listening, and proxies."""
