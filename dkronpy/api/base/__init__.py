"""What all routes share: reading requests, checking access, and writing responses."""
