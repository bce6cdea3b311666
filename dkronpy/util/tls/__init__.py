"""What all TLS has in common: reading and checking certificate files, and taking renewed ones without a restart."""
