"""The shared TLS code, which reads and checks certificate files, and loads renewed ones without a restart."""
